// Answers small incremental fetches of protocol version 2 without a subprocess. Private to
// protocol/. Thread-safe.
//
// As in Git, a version 2 client may want any object that the repository or its pools have.
#ifndef REPOTXN_PROTOCOL_SMALL_FETCH_H_
#define REPOTXN_PROTOCOL_SMALL_FETCH_H_

#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "protocol/fetch/fetch_request.h"
#include "protocol/fetch/fetch_walk.h"
#include "storage/base/sync.h"
#include "storage/object_id.h"
#include "txn/transaction.h"

namespace repotxn::protocol {

class SmallFetch {
 public:
  // Returns the whole response: acknowledgments, a pack, or both. Any error means that the request
  // is large, unusual or invalid, and that Git has to answer it.
  absl::StatusOr<std::string> Answer(txn::Transaction& transaction, const RepositoryId& id,
                                     const FetchRequest& request);

 private:
  // Adds the annotated tags below refs/tags/ that point to planned objects.
  absl::Status IncludeTags(txn::Transaction& transaction, const RepositoryId& id,
                           FetchObjectReader& reader, PackPlan* plan) ABSL_LOCKS_EXCLUDED(mutex_);

  CommitMemo commits_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  // What the values of tag refs peel to. That depends only on their ids, so it is never stale.
  absl::flat_hash_map<ObjectId, ObjectId> peeled_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_SMALL_FETCH_H_
