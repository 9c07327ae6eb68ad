#include "objects/read/ancestry.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

// Long parent lists compress well, so a small pack could otherwise fill memory.
constexpr size_t kAncestryEdgesMax = 10'000'000;

}  // namespace

uint32_t Ancestry::PlaceOf(const ObjectId& oid) {
  const auto [found, is_new] = places_.try_emplace(oid, static_cast<uint32_t>(nodes_.size()));
  if (is_new) nodes_.push_back({oid});
  return found->second;
}

absl::Status Ancestry::Load(ObjectSource& source, uint32_t place) {
  if (place >= commits_max_) return absl::OutOfRangeError("the commits are too far apart");
  REPOTXN_ASSIGN_OR_RETURN(const Commit commit,
                           MustExist(LoadCommitInHistory(source, nodes_[place].oid)));
  if (edges_.size() + commit.parents.size() > kAncestryEdgesMax) {
    return absl::OutOfRangeError(absl::StrCat("history is too large to search: expected at most ",
                                              kAncestryEdgesMax, " parent links"));
  }
  nodes_[place].first_edge = static_cast<uint32_t>(edges_.size());
  for (const ObjectId& parent : commit.parents) edges_.push_back(PlaceOf(parent));
  nodes_[place].end_edge = static_cast<uint32_t>(edges_.size());
  nodes_[place].time = commit.committer.time;
  return absl::OkStatus();
}

absl::Status Ancestry::Enqueue(ObjectSource& source, uint32_t place, bool is_excluded) {
  if (nodes_[place].search == 0) REPOTXN_RETURN_IF_ERROR(Load(source, place));
  Node& node = nodes_[place];
  if (std::exchange(node.search, search_) != search_) {
    node.is_queued = false;
    if (!is_excluded) ++candidates_;
  } else if (node.is_excluded || !is_excluded) {
    return absl::OkStatus();
  } else if (node.is_queued) {
    --candidates_;
  }
  node.is_excluded = is_excluded;
  if (!std::exchange(node.is_queued, true)) queue_.emplace(node.time, --rank_, place);
  return absl::OkStatus();
}

// This walks the history of `target` alongside. A commit in that history cannot lead to `target`,
// so the search ends where the two meet. Commit times only order the work: a wrong clock cannot
// change the answer.
absl::StatusOr<bool> Ancestry::Search(ObjectSource& source, uint32_t target, uint32_t start) {
  ++search_;
  queue_ = {};
  candidates_ = 0;
  REPOTXN_RETURN_IF_ERROR(Enqueue(source, start, /*is_excluded=*/false));
  REPOTXN_RETURN_IF_ERROR(Enqueue(source, target, /*is_excluded=*/true));
  while (candidates_ > 0) {
    REPOTXN_DCHECK(!queue_.empty());
    Node& node = nodes_[std::get<uint32_t>(queue_.top())];
    queue_.pop();
    node.is_queued = false;
    // These are copies, because Enqueue() moves the nodes.
    const bool is_excluded = node.is_excluded;
    const uint32_t end = node.end_edge;
    if (!is_excluded) --candidates_;
    for (uint32_t edge = node.first_edge; edge < end; ++edge) {
      const uint32_t parent = edges_[edge];
      if (parent == target) return true;
      REPOTXN_RETURN_IF_ERROR(Enqueue(source, parent, is_excluded));
    }
  }
  return false;
}

absl::Status Ancestry::AddMarks(ObjectSource& source, uint32_t place, uint8_t marks) {
  if (nodes_[place].search == 0) REPOTXN_RETURN_IF_ERROR(Load(source, place));
  Node& node = nodes_[place];
  if (std::exchange(node.search, search_) != search_) {
    node.marks = 0;
    node.is_queued = false;
  }
  if ((node.marks & marks) == marks) return absl::OkStatus();
  if (node.is_queued && node.marks < kBelowCommon) --candidates_;
  node.marks |= marks;
  if (node.marks < kBelowCommon) ++candidates_;
  if (!std::exchange(node.is_queued, true)) queue_.emplace(node.time, --rank_, place);
  return absl::OkStatus();
}

// No commit between a tip and a best ancestor is below a common one, so the walk reaches each best
// one in any order.
absl::StatusOr<std::vector<ObjectId>> Ancestry::CommonAncestors(ObjectSource& source,
                                                                const ObjectId& one,
                                                                const ObjectId& other) {
  ++search_;
  queue_ = {};
  candidates_ = 0;
  REPOTXN_RETURN_IF_ERROR(AddMarks(source, PlaceOf(one), kOfOne));
  REPOTXN_RETURN_IF_ERROR(AddMarks(source, PlaceOf(other), kOfOther));
  while (candidates_ > 0) {
    REPOTXN_DCHECK(!queue_.empty());
    const uint32_t place = std::get<uint32_t>(queue_.top());
    queue_.pop();
    nodes_[place].is_queued = false;
    uint8_t marks = nodes_[place].marks;
    if (marks < kBelowCommon) --candidates_;
    if (marks == kOfBoth) marks |= kBelowCommon;
    for (uint32_t edge = nodes_[place].first_edge; edge < nodes_[place].end_edge; ++edge)
      REPOTXN_RETURN_IF_ERROR(AddMarks(source, edges_[edge], marks));
  }
  std::vector<ObjectId> common;
  for (const Node& node : nodes_) {
    if (node.search == search_ && node.marks == kOfBoth) common.push_back(node.oid);
  }
  return common;
}

absl::StatusOr<bool> Ancestry::IsAncestor(ObjectSource& source, const ObjectId& ancestor,
                                          const ObjectId& descendant) {
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId target, PeelTo(source, ancestor, ObjectType::kCommit));
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId start, PeelTo(source, descendant, ObjectType::kCommit));
  if (start == target) return true;
  return Search(source, PlaceOf(target), PlaceOf(start));
}

}  // namespace repotxn::objects
