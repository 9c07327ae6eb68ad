// Finds the commits that some wanted commits reach and some had commits do not, as
// `git rev-list WANTED --not HAD` does. It walks from both, newest commit first, until they meet.
//
// Commit times only order the walk. As in Git, wrong ones can end it too early, so that a commit
// seems new although it is had. But a commit counts as had only if a had one reaches it, so no new
// one is ever missed. The answers are the same with and without a commit-graph.
//
// More commits may be added after a walk, and the next one reuses its work.
//
// Errors: those of commit_table.h and of the callbacks; kOutOfRange beyond `commits_max`. After an
// error the object can only be destroyed. Private to the library. Not thread-safe.
#ifndef REPOTXN_OBJECTS_READ_COMMIT_DIFFERENCE_H_
#define REPOTXN_OBJECTS_READ_COMMIT_DIFFERENCE_H_

#include <cstdint>
#include <queue>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "objects/read/commit_table.h"

namespace repotxn::objects {

class CommitDifference {
 public:
  struct Limits {
    uint32_t commits_max = UINT32_MAX;
    // When only had commits are left to visit, one of them may still reach a commit that seems new.
    // The walk goes on for so many in all, and for so many in a row that are older than all new
    // ones, and so could reach none if the times were right.
    int64_t trailing_max = INT64_MAX;
    int older_max = 0;
  };

  // Construct and use it only inside Run() of `commits`, which must outlive it.
  CommitDifference(CommitTable* commits, const Limits& limits)
      : commits_(*commits), limits_(limits), marks_(commits->size()) {}
  // Whether the table has given up its graph since then, which has changed all places.
  bool is_outdated() const { return uses_graph_ != commits_.uses_graph(); }

  // The source must have these commits. Of those with the same time, the first is visited first.
  absl::Status Want(absl::Span<const ObjectId> tips) { return Add(tips, kMet); }
  absl::Status Have(absl::Span<const ObjectId> tips) { return Add(tips, kMet | kHad); }
  // Like Want(), but a commit for which `may_be_had` is false is new without any walk.
  absl::Status Want(absl::Span<const ObjectId> tips,
                    absl::FunctionRef<absl::StatusOr<bool>(const ObjectId&)> may_be_had);

  // Whether a walk, or more had commits, could change the answer.
  bool is_in_doubt() const { return doubtful_ > 0; }
  // Passes on the place of each commit that seems new when it is visited, from new to old.
  absl::Status Walk(absl::FunctionRef<absl::Status(uint32_t)> on_new);

  // These need a walk since the last Want(), unless nothing is in doubt.
  bool IsNew(uint32_t place) { return (marks_[place] & (kVisited | kHad)) == kVisited; }
  // The new commits that the wanted `tips` reach, each after its parents.
  std::vector<ObjectId> ListParentsFirst(absl::Span<const ObjectId> tips);

 private:
  // A commit that is met is in the queue until it is visited, and then its parents are met.
  static constexpr uint8_t kMet = 1, kVisited = 2, kHad = 4, kCertain = 8;

  absl::Status Add(absl::Span<const ObjectId> tips, uint8_t marks);
  absl::Status Meet(uint32_t place, uint8_t marks);
  void MarkHad(uint32_t place);

  CommitTable& commits_;
  const bool uses_graph_ = commits_.uses_graph();
  const Limits limits_;
  CommitMarks marks_;
  std::priority_queue<QueuedCommit> queue_;
  uint32_t arrivals_ = 0;
  // The commits that are met and neither had nor certain, and those of them in the queue.
  int64_t doubtful_ = 0, doubtful_queued_ = 0;
  uint64_t oldest_doubtful_ = UINT64_MAX;  // The time, among those that were visited.
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_READ_COMMIT_DIFFERENCE_H_
