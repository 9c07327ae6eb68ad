// Has `git merge-tree` merge commits, and takes the new trees and blobs into a batch. Private to
// txn/. Not thread-safe.
#ifndef REPOTXN_TXN_CALLS_TREE_MERGER_H_
#define REPOTXN_TXN_CALLS_TREE_MERGER_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "objects/write/object_batch.h"
#include "txn/calls/git_runner.h"

namespace repotxn::txn {

struct MergedTree {
  ObjectId tree;  // empty after a conflict
  std::vector<std::string> conflicts = {};
};

class TreeMerger {
 public:
  // `batch` lies over the objects that `scratch` shows. The arguments must outlive the merger.
  TreeMerger(storage::FileSystem* fs, const ObjectScratch* scratch, objects::ObjectBatch* batch)
      : fs_(fs), scratch_(scratch), batch_(batch), made_(scratch->Lookup()) {}

  // Merges two stored commits with these merge bases, from the empty tree if they have none.
  absl::StatusOr<MergedTree> MergeCommits(const ObjectId& ours, const ObjectId& theirs,
                                          const std::vector<ObjectId>& bases);
  // Applies the change that the stored commit `pick` made to `tree`, which is stored or comes from
  // this merger. `parent` is that of `pick`, or empty for a root.
  absl::StatusOr<MergedTree> Pick(const ObjectId& tree, const ObjectId& pick,
                                  const ObjectId& parent);

 private:
  absl::StatusOr<MergedTree> MergeWithGit(const ObjectId& ours, const ObjectId& our_tree,
                                          const ObjectId& theirs,
                                          const std::vector<ObjectId>& bases);
  absl::Status ReplaceLargeBlobs(const std::vector<ObjectId>& bases, const ObjectId& our_tree,
                                 const ObjectId& their_tree);
  absl::Status CheckOutAttributes(const storage::StorePath& root, const ObjectId& ours,
                                  const ObjectId& theirs);
  absl::Status TakeNewObjects(const ObjectId& tree);

  storage::FileSystem* const fs_;
  const ObjectScratch* const scratch_;
  objects::ObjectBatch* const batch_;
  const std::shared_ptr<objects::ObjectLookup> made_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CALLS_TREE_MERGER_H_
