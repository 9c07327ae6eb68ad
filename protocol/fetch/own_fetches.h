// Answers fetches without a subprocess. Private to protocol/. Thread-safe.
//
// It sends any object that the repository or its pools have, so the caller decides what a client
// may want. Any error means that the request is too large, unusual or invalid, and that Git has to
// answer it.
#ifndef REPOTXN_PROTOCOL_FETCH_OWN_FETCHES_H_
#define REPOTXN_PROTOCOL_FETCH_OWN_FETCHES_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "protocol/fetch/bitmap_memo.h"
#include "protocol/fetch/fetch_memos.h"
#include "protocol/fetch/fetch_output.h"
#include "protocol/fetch/fetch_request.h"
#include "protocol/fetch/fetch_walk.h"
#include "protocol/fetch/object_selection.h"
#include "storage/base/sync.h"
#include "storage/object_id.h"
#include "txn/pack_deltas.h"
#include "txn/transaction.h"

namespace repotxn::protocol {

// A plain request with all that its answer depends on, apart from the configuration. It needs no
// transaction, but its user must keep the repository's files.
struct ResolvedFetch {
  // Fails if the request is not plain, a want is missing, or the repository is shallow or has
  // grafts or attributes.
  static absl::StatusOr<ResolvedFetch> Of(txn::Transaction& transaction, const RepositoryId& id,
                                          const FetchRequest& request);
  // Equal requests with equal digests have the same answer, because an id names a whole history.
  std::string Digest() const;

  // Without the haves and shallow commits that the repository lacks.
  FetchRequest request;
  // All the haves, in their order.
  std::vector<ObjectId> offered;
  // The values of refs/tags/, if the request includes tags.
  std::vector<ObjectId> tags;
  std::shared_ptr<objects::ObjectLookup> lookup;
  // What the user keeps the files with. A table is loaded in the background only with a share of
  // it.
  std::weak_ptr<const void> files = {};
  // Needed only by OwnFetches::Stream().
  std::vector<txn::PackDeltas> packs = {};
};

class OwnFetches {
 public:
  // Returns the whole response: a round of the negotiation, a small pack, or both.
  absl::StatusOr<std::string> Answer(const ResolvedFetch& fetch);
  // For the others. The output holds its packs open, and depends on nothing else.
  absl::StatusOr<std::unique_ptr<FetchOutput>> Stream(const ResolvedFetch& fetch);
  // Git has taken so long for a fetch that Stream() had declined.
  void Charge(const ResolvedFetch& fetch, absl::Duration cost);
  // Forgets the content of all objects.
  void Clear() { entries_.Clear(); }

 private:
  // Plans `request` with an ObjectSelection.
  absl::StatusOr<PackPlan> Select(const ResolvedFetch& fetch, const FetchRequest& request,
                                  FetchObjectReader& reader, const objects::BitmappedPacks* packs,
                                  const ShallowUpdate& shallows, bool finds_versions);
  // Answers a small fetch without the objects that the client has at other paths or, given a
  // bitmap, in older commits.
  absl::StatusOr<std::string> AnswerExactly(
      const ResolvedFetch& fetch, const FetchWalk& walk,
      const std::shared_ptr<const objects::BitmappedPacks>& packs, std::string head);
  // Adds the annotated tags that point to objects that are sent.
  absl::Status IncludeTags(const ResolvedFetch& fetch, FetchObjectReader& reader,
                           absl::FunctionRef<bool(const ObjectId&)> is_sent, PackPlan* plan)
      ABSL_LOCKS_EXCLUDED(mutex_);

  CommitMemo commits_;
  EntryMemo entries_;
  BitmapMemo bitmaps_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  // What the values of tag refs peel to. That depends only on their ids, so it is never stale.
  absl::flat_hash_map<ObjectId, ObjectId> peeled_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_OWN_FETCHES_H_
