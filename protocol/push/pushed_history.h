// The commits of a push and of its repository, read in this process. Private to protocol/.
//
// It reads the repository in a transaction of its own. Its reads of refs are therefore not
// declared in the push, which would otherwise conflict with every other push to the repository.
//
// Not thread-safe. The arguments of Open() must outlive it.
#ifndef REPOTXN_PROTOCOL_PUSH_PUSHED_HISTORY_H_
#define REPOTXN_PROTOCOL_PUSH_PUSHED_HISTORY_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "objects/read/ancestry.h"
#include "objects/read/commit_difference.h"
#include "objects/read/object_graph.h"
#include "objects/read/object_links.h"
#include "objects/read/object_lookup.h"
#include "protocol/push/push_request.h"
#include "protocol/push/pushed_objects.h"
#include "txn/activity.h"
#include "txn/store.h"

namespace repotxn::protocol {

class PushedHistory final : private objects::ObjectSource {
 public:
  struct Context {
    txn::Store* store = nullptr;
    const PushRequest* request = nullptr;
    const PushedObjects* pushed = nullptr;
    // Asked before each read. An error ends the call with that error.
    std::function<absl::Status()> check;
    // Its abort takes the snapshot and the packs away, even if a callback never returns.
    const txn::TrackedTransaction* push = nullptr;
  };

  // kNotFound if the repository was deleted.
  static absl::StatusOr<std::unique_ptr<PushedHistory>> Open(Context context);

  // These peel tags. kFailedPrecondition if an argument is missing, kDataLoss for damage, and
  // kOutOfRange beyond 10 million parent links.
  //
  // Whether `descendant` is or reaches `ancestor`. kFailedPrecondition if one is no commit.
  absl::StatusOr<bool> IsAncestor(const ObjectId& ancestor, const ObjectId& descendant);
  // The commits that `tips` reach and no ref of the repository does, parents first. Wrong
  // commit times can add old ones. Later calls reuse the work.
  absl::StatusOr<std::vector<ObjectId>> NewCommits(absl::Span<const ObjectId> tips);

 private:
  // Most pushes build on HEAD or on the refs that they update, so those are tried first.
  enum class Refs : uint8_t { kNone, kLikely, kAll };

  explicit PushedHistory(Context context) : context_(std::move(context)) {}
  absl::Status OpenRepository();

  ObjectFormat format() const override { return context_.request->capabilities.object_format; }
  absl::StatusOr<objects::ObjectInfo> Info(const ObjectId& oid) override;
  absl::StatusOr<objects::ObjectContent> Read(const ObjectId& oid) override;
  absl::StatusOr<bool> IsShallow(const ObjectId& commit) override {
    return shallow_.contains(commit);
  }
  absl::StatusOr<std::shared_ptr<objects::CommitGraph>> Graph() override {
    return shallow_.empty() && stored_ != nullptr ? stored_->Graph() : nullptr;
  }
  absl::Status CheckLimits() override { return context_.check(); }

  // Whether the repository had the commit before the push.
  absl::StatusOr<bool> Has(const ObjectId& commit);
  // The commits that refs lead to. Ask only after Has() was true.
  absl::StatusOr<std::vector<ObjectId>> Tips(Refs which);
  absl::StatusOr<std::vector<ObjectId>> ListNew(absl::Span<const ObjectId> commits);

  const Context context_;
  std::unique_ptr<txn::Transaction> reader_;        // Null for a new repository.
  std::shared_ptr<objects::ObjectLookup> stored_;   // Null for a new one without refs.
  std::shared_ptr<objects::ObjectLookup> objects_;  // The pushed ones, then the stored ones.
  objects::ShallowCommits shallow_;
  objects::Ancestry ancestry_;
  objects::CommitTable commits_;
  std::optional<objects::CommitDifference> difference_;
  Refs had_refs_ = Refs::kNone;  // Those that `difference_` was given.
  std::optional<std::stop_callback<std::function<void()>>> on_abort_;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_PUSH_PUSHED_HISTORY_H_
