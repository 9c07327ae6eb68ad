// Answers whether one commit descends from another, where two meet, and what lies between. Commit
// times only order the work, so a wrong clock cannot change an answer.
//
// It reads each commit at most once, however many questions are asked, so the shallow commits must
// not change during its life. Errors: those of commit_table.h.
// Private to the library. Not thread-safe.
#ifndef REPOTXN_OBJECTS_READ_ANCESTRY_H_
#define REPOTXN_OBJECTS_READ_ANCESTRY_H_

#include <vector>

#include "absl/types/span.h"
#include "objects/read/commit_table.h"

namespace repotxn::objects {

class Ancestry {
 public:
  // Whether `descendant` is or reaches `ancestor`. Both are peeled to commits.
  absl::StatusOr<bool> IsAncestor(ObjectSource& source, const ObjectId& ancestor,
                                  const ObjectId& descendant);

  // These take commits that the caller has found in the repository.
  //
  // Whether one of `tips` is or reaches `commit`. They may be any objects that the repository has.
  absl::StatusOr<bool> IsReached(ObjectSource& source, const ObjectId& commit,
                                 absl::Span<const ObjectId> tips);
  // The common ancestors that no other one descends from, in the order of `git merge-base --all`.
  absl::StatusOr<std::vector<ObjectId>> MergeBases(ObjectSource& source, const ObjectId& one,
                                                   const ObjectId& other);
  // Each count is at most `limit`.
  absl::StatusOr<AheadBehind> CountAheadBehind(ObjectSource& source, const ObjectId& tip,
                                               const ObjectId& base, int64_t limit);

 private:
  CommitTable commits_;
};

// The places of the commits that `tip` reaches and none of `excluded` does, in no particular order.
// Call it inside Run() of `commits`.
absl::StatusOr<std::vector<uint32_t>> FindRange(CommitTable& commits, uint32_t tip,
                                                absl::Span<const uint32_t> excluded);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_READ_ANCESTRY_H_
