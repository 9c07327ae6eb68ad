// Merges the trees of commits, with `git merge-tree` unless the merge is simple, and takes the new
// trees and blobs into a batch. Private to txn/. Not thread-safe.
#ifndef REPOTXN_TXN_CALLS_TREE_MERGER_H_
#define REPOTXN_TXN_CALLS_TREE_MERGER_H_

#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "objects/write/object_batch.h"
#include "objects/write/simple_merge.h"
#include "txn/calls/git_runner.h"

namespace repotxn::txn {

class TreeMerger {
 public:
  // `batch` lies over the objects of repository `id`. It and `txn` must outlive the merger.
  TreeMerger(ActiveTransaction& txn, const RepositoryId& id, objects::ObjectBatch* batch)
      : txn_(txn), id_(id), batch_(batch) {}

  // Merges the stored commit `theirs` into `our_tree`, which is stored or comes from this merger.
  // `ours` is the stored commit of that tree, and `bases` are the merge bases of the two. Without
  // any, the base is the empty tree.
  absl::StatusOr<objects::MergedTree> Merge(const ObjectId& ours, const ObjectId& our_tree,
                                            const ObjectId& theirs,
                                            const std::vector<ObjectId>& bases);
  // Makes in `our_tree` the change from the stored commit `before` to `after`. They need not be
  // related, and an empty id stands for the empty tree.
  absl::StatusOr<objects::MergedTree> Apply(const ObjectId& our_tree, const ObjectId& before,
                                            const ObjectId& after);

  // Where Git runs. It is made at the first use, and lasts as long as the merger.
  absl::StatusOr<const ObjectScratch*> Scratch();

 private:
  absl::StatusOr<objects::MergedTree> MergeWithGit(ObjectId ours, const ObjectId& our_tree,
                                                   ObjectId theirs, const ObjectId& their_tree,
                                                   const std::vector<ObjectId>& bases);
  absl::StatusOr<ObjectId> MakeUpCommit(const ObjectId& tree, const std::vector<ObjectId>& parents);
  absl::Status ShowNewObjects(const ObjectId& tree);
  absl::Status ReplaceLargeBlobs(const std::vector<ObjectId>& bases, const ObjectId& our_tree,
                                 const ObjectId& their_tree);
  absl::Status CheckOutAttributes(const storage::StorePath& root, const ObjectId& ours,
                                  const ObjectId& theirs);
  absl::Status TakeNewObjects(const ObjectId& tree);

  ActiveTransaction& txn_;
  const RepositoryId id_;
  objects::ObjectBatch* const batch_;
  std::optional<ObjectScratch> scratch_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CALLS_TREE_MERGER_H_
