#include "objects/read/commit_difference.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::objects {

absl::Status CommitDifference::Add(absl::Span<const ObjectId> tips, uint8_t marks) {
  REPOTXN_DCHECK(!is_outdated());
  for (const ObjectId& tip : tips) REPOTXN_RETURN_IF_ERROR(Meet(commits_.PlaceOf(tip), marks));
  return absl::OkStatus();
}

absl::Status CommitDifference::Want(
    absl::Span<const ObjectId> tips,
    absl::FunctionRef<absl::StatusOr<bool>(const ObjectId&)> may_be_had) {
  REPOTXN_DCHECK(!is_outdated());
  CommitTable::Parents open;
  for (const ObjectId& tip : tips) open.push_back(commits_.PlaceOf(tip));
  while (!open.empty()) {
    const uint32_t place = open.back();
    open.pop_back();
    if (marks_[place] != 0) continue;
    REPOTXN_ASSIGN_OR_RETURN(const bool is_doubtful, may_be_had(commits_.IdAt(place)));
    if (is_doubtful) {
      REPOTXN_RETURN_IF_ERROR(Meet(place, kMet));
      continue;
    }
    REPOTXN_RETURN_IF_ERROR(commits_.LoadExisting(place));
    marks_[place] = kMet | kVisited | kCertain;
    for (const uint32_t parent : commits_.ParentsAt(place)) open.push_back(parent);
  }
  return absl::OkStatus();
}

absl::Status CommitDifference::Meet(uint32_t place, uint8_t marks) {
  if (marks_[place] == 0) {
    if (arrivals_ == limits_.commits_max) {
      return absl::OutOfRangeError(absl::StrCat("history is too large to search: expected at most ",
                                                limits_.commits_max, " commits"));
    }
    REPOTXN_RETURN_IF_ERROR(commits_.Load(place));
    REPOTXN_ASSIGN_OR_RETURN(const uint64_t time, commits_.TimeAt(place));
    queue_.push({time, ++arrivals_, place});
    marks_[place] = kMet;
    ++doubtful_;
    ++doubtful_queued_;
  }
  if ((marks & kHad) != 0) MarkHad(place);
  return absl::OkStatus();
}

// The mark passes at once through all that was visited. If it waited for its turn in the queue, it
// would never catch up with the wanted side in a history whose times are all the same.
void CommitDifference::MarkHad(uint32_t place) {
  for (CommitTable::Parents open = {place}; !open.empty();) {
    const uint32_t next = open.back();
    open.pop_back();
    const uint8_t marks = marks_[next];
    REPOTXN_DCHECK((marks & kMet) != 0);
    if ((marks & kHad) != 0) continue;
    marks_[next] = marks | kHad;
    if ((marks & kCertain) == 0) --doubtful_;
    if ((marks & kVisited) == 0) {
      --doubtful_queued_;
    } else {
      for (const uint32_t parent : commits_.ParentsAt(next)) open.push_back(parent);
    }
  }
  REPOTXN_DCHECK(0 <= doubtful_queued_ && doubtful_queued_ <= doubtful_);
}

absl::Status CommitDifference::Walk(absl::FunctionRef<absl::Status(uint32_t)> on_new) {
  for (int64_t trailing = 0, older = 0; is_in_doubt() && !queue_.empty();) {
    const QueuedCommit next = queue_.top();
    if (doubtful_queued_ == 0) {
      older = next.priority < oldest_doubtful_ ? older + 1 : 0;
      if (older > limits_.older_max || ++trailing > limits_.trailing_max) break;
    }
    queue_.pop();
    const uint8_t marks = marks_[next.place];
    marks_[next.place] = marks | kVisited;
    if ((marks & kHad) == 0) {
      --doubtful_queued_;
      oldest_doubtful_ = std::min(oldest_doubtful_, next.priority);
      REPOTXN_RETURN_IF_ERROR(on_new(next.place));
    }
    for (const uint32_t parent : commits_.ParentsAt(next.place))
      REPOTXN_RETURN_IF_ERROR(Meet(parent, marks));
  }
  REPOTXN_DCHECK(doubtful_queued_ == 0);
  return absl::OkStatus();
}

std::vector<ObjectId> CommitDifference::ListParentsFirst(absl::Span<const ObjectId> tips) {
  REPOTXN_DCHECK(doubtful_queued_ == 0);
  std::vector<ObjectId> listed;
  CommitMarks is_seen(commits_.size());
  // A commit is on the stack twice: to visit its parents, and below them to be listed.
  std::vector<std::pair<uint32_t, bool>> stack;
  for (size_t i = tips.size(); i-- > 0;) stack.emplace_back(commits_.PlaceOf(tips[i]), false);
  while (!stack.empty()) {
    const auto [place, are_parents_listed] = stack.back();
    stack.pop_back();
    if (are_parents_listed) {
      listed.push_back(commits_.IdAt(place));
    } else if (IsNew(place) && std::exchange(is_seen[place], 1) == 0) {
      stack.emplace_back(place, true);
      const CommitTable::Parents parents = commits_.ParentsAt(place);
      for (size_t i = parents.size(); i-- > 0;) stack.emplace_back(parents[i], false);
    }
  }
  return listed;
}

}  // namespace repotxn::objects
