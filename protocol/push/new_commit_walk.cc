#include "protocol/push/new_commit_walk.h"

#include <algorithm>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

// Long parent lists compress well, so a small pack could otherwise fill memory.
constexpr size_t kNewCommitEdgesMax = 10'000'000;
// How many commits the walk of the refs goes on after their times say that it is over.
constexpr int kCommitsPastTheEnd = 100;

}  // namespace

absl::StatusOr<std::vector<ObjectId>> NewCommitWalk::From(absl::Span<const ObjectId> tips) {
  REPOTXN_RETURN_IF_ERROR(status_);
  absl::StatusOr<std::vector<ObjectId>> commits = Walk(tips);
  status_ = commits.status();
  return commits;
}

absl::StatusOr<std::vector<ObjectId>> NewCommitWalk::Walk(absl::Span<const ObjectId> tips) {
  REPOTXN_RETURN_IF_ERROR(FindStored(tips));
  if (doubtful_ > 0) REPOTXN_RETURN_IF_ERROR(MarkOldFrom(Refs::kLikely, &has_likely_refs_));
  if (doubtful_ > 0) REPOTXN_RETURN_IF_ERROR(MarkOldFrom(Refs::kAll, &has_all_refs_));
  return List(tips);
}

absl::StatusOr<NewCommitWalk::Node*> NewCommitWalk::Load(const ObjectId& oid) {
  if (const auto known = nodes_.find(oid); known != nodes_.end()) return &known->second;
  REPOTXN_ASSIGN_OR_RETURN(objects::Commit commit,
                           objects::MustExist(objects::LoadCommitInHistory(*source_, oid)));
  edges_ += commit.parents.size();
  if (edges_ > kNewCommitEdgesMax) {
    return absl::OutOfRangeError(absl::StrCat("history is too large to search: expected at most ",
                                              kNewCommitEdgesMax, " parent links"));
  }
  return &nodes_.emplace(oid, Node{std::move(commit.parents), commit.committer.time}).first->second;
}

absl::Status NewCommitWalk::FindStored(absl::Span<const ObjectId> tips) {
  std::vector<ObjectId> open(tips.begin(), tips.end());
  while (!open.empty()) {
    const ObjectId oid = open.back();
    open.pop_back();
    REPOTXN_ASSIGN_OR_RETURN(Node* const node, Load(oid));
    if (node->age != Age::kUnknown) continue;
    REPOTXN_ASSIGN_OR_RETURN(const bool is_stored, repository_->Has(oid));
    if (is_stored) {
      Mark(node, Age::kDoubtful);
    } else {
      node->age = Age::kNew;
      open.insert(open.end(), node->parents.begin(), node->parents.end());
    }
  }
  return absl::OkStatus();
}

void NewCommitWalk::Mark(Node* node, Age age) {
  REPOTXN_DCHECK(age == Age::kDoubtful || age == Age::kOld);
  if (node->age >= age) return;
  if (age == Age::kDoubtful) {
    ++doubtful_;
    ++doubtful_queued_;
    oldest_doubtful_ = std::min(oldest_doubtful_, node->time);
  } else if (node->age == Age::kDoubtful) {
    --doubtful_;
    if (node->is_queued) --doubtful_queued_;
  }
  node->age = age;
  if (!std::exchange(node->is_queued, true)) queue_.push({{node->time, -++arrivals_}, node});
}

absl::Status NewCommitWalk::MarkOldFrom(Refs which, bool* has_marked) {
  if (!std::exchange(*has_marked, true)) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> tips, repository_->Tips(which));
    for (const ObjectId& tip : tips) {
      REPOTXN_ASSIGN_OR_RETURN(Node* const node, Load(tip));
      Mark(node, Age::kOld);
    }
  }
  for (int extra = kCommitsPastTheEnd; doubtful_ > 0 && !queue_.empty();) {
    Node* const node = queue_.top().second;
    // With correct times, a commit cannot reach a younger one.
    if (doubtful_queued_ == 0 && node->time < oldest_doubtful_ && extra-- == 0) break;
    queue_.pop();
    node->is_queued = false;
    const Age age = node->age;
    if (age == Age::kDoubtful) --doubtful_queued_;
    for (const ObjectId& oid : node->parents) {
      REPOTXN_ASSIGN_OR_RETURN(Node* const parent, Load(oid));
      Mark(parent, age);
    }
  }
  REPOTXN_DCHECK(doubtful_queued_ == 0);
  return absl::OkStatus();
}

std::vector<ObjectId> NewCommitWalk::List(absl::Span<const ObjectId> tips) const {
  std::vector<ObjectId> commits;
  absl::flat_hash_set<const Node*> seen;
  // A commit is on the stack twice: to visit its parents, and below them to be listed.
  std::vector<std::pair<ObjectId, bool>> stack;
  const auto visit = [&stack](absl::Span<const ObjectId> oids) {
    for (size_t i = oids.size(); i-- > 0;) stack.emplace_back(oids[i], false);
  };
  visit(tips);
  while (!stack.empty()) {
    const auto [oid, are_parents_listed] = stack.back();
    stack.pop_back();
    const Node& node = nodes_.at(oid);
    REPOTXN_DCHECK(node.age != Age::kUnknown);
    if (are_parents_listed) {
      commits.push_back(oid);
    } else if (node.age != Age::kOld && seen.insert(&node).second) {
      stack.emplace_back(oid, true);
      visit(node.parents);
    }
  }
  return commits;
}

}  // namespace repotxn::protocol
