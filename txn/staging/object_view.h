// The objects that one call of a transaction can read. Private to txn/.
//
// These include objects that were pruned or unlinked after the snapshot, so every ref of the
// snapshot stays readable. A commit that relies on such an object is aborted.
//
// Must not outlive the ActiveCall. Not thread-safe.
#ifndef REPOTXN_TXN_STAGING_OBJECT_VIEW_H_
#define REPOTXN_TXN_STAGING_OBJECT_VIEW_H_

#include <memory>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "objects/read/cached_reader.h"
#include "objects/read/object_graph.h"
#include "objects/read/object_links.h"
#include "objects/read/object_lookup.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

// What a read-only transaction keeps of a view between its calls. It holds nothing: the pack is
// closed as soon as the store deletes it, and until then the snapshot may read it anyway.
struct KeptView {
  wal::Lsn snapshot;
  std::vector<RepositoryId> chain;
  std::weak_ptr<const objects::Pack> pack;
};

class ObjectView final : public objects::ObjectSource {
 public:
  ObjectView(ActiveTransaction& txn, StagedRepository* repository)
      : txn_(txn), repository_(repository) {}
  ~ObjectView() override;
  ObjectView(const ObjectView&) = delete;
  ObjectView& operator=(const ObjectView&) = delete;

  // Call first. Declares the repository's links as read.
  absl::Status Open(KeptView* kept = nullptr);
  // Checks that the object exists, and makes the commit check that it still does.
  absl::StatusOr<objects::ObjectInfo> Require(const ObjectId& oid);
  // The same, and returns `<oid>^{type}`.
  absl::StatusOr<ObjectId> RequirePeeled(const ObjectId& oid, objects::ObjectType type);
  // Whether the repository or a pool has lost objects since the transaction began.
  bool HasPruneSinceBegin() const;

  ObjectFormat format() const override { return repository_->format(); }
  absl::StatusOr<objects::ObjectInfo> Info(const ObjectId& oid) override;
  absl::StatusOr<objects::ObjectContent> Read(const ObjectId& oid) override;
  std::optional<objects::CachedObject> Peek(const ObjectId& oid) override {
    return current_->Peek(oid);
  }
  absl::StatusOr<bool> IsShallow(const ObjectId& commit) override;
  absl::StatusOr<std::shared_ptr<objects::CommitGraph>> Graph() override;
  absl::Status CheckLimits() override { return txn_.limit().Check(); }

 private:
  template <typename T, typename Query>
  absl::StatusOr<T> Find(const ObjectId& oid, Query query);
  objects::CachedReader& AtSnapshot();
  absl::Status ReadShallow();

  ActiveTransaction& txn_;
  StagedRepository* const repository_;
  KeptView* kept_ = nullptr;
  std::vector<RepositoryId> chain_;
  std::optional<objects::CachedReader> current_;
  std::optional<objects::CachedReader> at_snapshot_;  // opened at the first miss
  std::optional<objects::ShallowCommits> shallow_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_OBJECT_VIEW_H_
