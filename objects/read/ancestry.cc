#include "objects/read/ancestry.h"

#include <algorithm>
#include <array>
#include <functional>
#include <queue>
#include <utility>

namespace repotxn::objects {
namespace {

using Places = std::vector<uint32_t>;

// Passes marks from commits to their parents. A commit is queued again whenever it gains a mark, so
// the order affects only the amount of work.
class MarkSpread {
 public:
  enum Mark : uint8_t { kOfOne = 1, kOfOther = 2, kOfBoth = 3, kBelowCommon = 4 };
  enum class Order : uint8_t {
    kByTime,
    // The commits outside the graph by time, and then the others by level. A commit in the graph
    // thus has all its marks when its turn comes.
    kByLevel,
  };

  MarkSpread(CommitTable* commits, Order order)
      : commits_(*commits), order_(order), marks_(commits->size()), queue_({}, QueueWithRoom()) {}

  absl::Status Add(uint32_t place, uint8_t marks) {
    const uint8_t old = marks_[place];
    if ((old & marks) == marks) return absl::OkStatus();
    marks_[place] = old | marks | kQueued;
    ++queued_[(old | marks) % kQueued];
    if (old >= kQueued) {
      --queued_[old - kQueued];
      return absl::OkStatus();
    }
    REPOTXN_RETURN_IF_ERROR(commits_.Load(place));
    REPOTXN_ASSIGN_OR_RETURN(const uint64_t priority, PriorityOf(place));
    queue_.push({priority, ++arrivals_, place});
    return absl::OkStatus();
  }

  uint32_t Pop() {
    REPOTXN_DCHECK(!queue_.empty());
    const uint32_t place = queue_.top().place;
    queue_.pop();
    marks_[place] -= kQueued;
    --queued_[marks_[place]];
    return place;
  }

  uint8_t MarksOf(uint32_t place) { return marks_[place] % kQueued; }
  // Whether a queued commit has exactly these marks.
  bool HasQueued(Mark marks) const { return queued_[marks] > 0; }

 private:
  static constexpr uint8_t kQueued = 8;

  absl::StatusOr<uint64_t> PriorityOf(uint32_t place) {
    if (order_ == Order::kByTime) return commits_.TimeAt(place);
    if (commits_.IsInGraph(place)) return commits_.LevelAt(place);
    constexpr uint64_t kAboveLevels = uint64_t{1} << 32;
    REPOTXN_ASSIGN_OR_RETURN(const uint64_t time, commits_.TimeAt(place));
    return kAboveLevels + std::min(time, UINT64_MAX - kAboveLevels);
  }

  static std::vector<QueuedCommit> QueueWithRoom() {
    std::vector<QueuedCommit> queue;
    queue.reserve(32);
    return queue;
  }

  CommitTable& commits_;
  const Order order_;
  CommitMarks marks_;
  std::priority_queue<QueuedCommit> queue_;
  std::array<int64_t, kQueued> queued_{};
  uint32_t arrivals_ = 0;
};

// Only a commit of a higher level can lead to a target in the graph. Any order may have to visit
// all of those, so this takes the cheapest: depth first, with the first parent first.
absl::StatusOr<bool> ReachesInGraph(CommitTable& commits, uint32_t target, Places open) {
  const uint32_t level = commits.LevelAt(target);
  CommitMarks is_seen(commits.size());
  while (!open.empty()) {
    const uint32_t place = open.back();
    open.pop_back();
    REPOTXN_RETURN_IF_ERROR(commits.Load(place));
    if (commits.IsInGraph(place) && commits.LevelAt(place) <= level) continue;
    const CommitTable::Parents parents = commits.ParentsAt(place);
    for (auto parent = parents.rbegin(); parent != parents.rend(); ++parent) {
      if (*parent == target) return true;
      if (std::exchange(is_seen[*parent], 1) == 0) open.push_back(*parent);
    }
  }
  return false;
}

// No commit in the graph leads to a target outside it, and neither does one in the target's own
// history. So this walks that history alongside, and ends where the two walks meet.
absl::StatusOr<bool> ReachesOutsideGraph(CommitTable& commits, uint32_t target,
                                         const Places& starts) {
  MarkSpread spread(&commits, MarkSpread::Order::kByTime);
  const auto add = [&](uint32_t place, uint8_t marks) {
    return commits.IsInGraph(place) ? absl::OkStatus() : spread.Add(place, marks);
  };
  for (const uint32_t start : starts) REPOTXN_RETURN_IF_ERROR(add(start, MarkSpread::kOfOther));
  REPOTXN_RETURN_IF_ERROR(add(target, MarkSpread::kOfBoth));
  while (spread.HasQueued(MarkSpread::kOfOther)) {
    const uint32_t place = spread.Pop();
    for (const uint32_t parent : commits.ParentsAt(place)) {
      if (parent == target) return true;
      REPOTXN_RETURN_IF_ERROR(add(parent, spread.MarksOf(place)));
    }
  }
  return false;
}

absl::StatusOr<bool> IsReachedFrom(CommitTable& commits, uint32_t target, Places starts) {
  if (std::ranges::find(starts, target) != starts.end()) return true;
  return commits.IsInGraph(target) ? ReachesInGraph(commits, target, std::move(starts))
                                   : ReachesOutsideGraph(commits, target, starts);
}

// Returns common ancestors in the order in which they are met. No commit between a tip and a best
// ancestor is below a common one, so all the best are among them.
// It is flattened because GCC may not inline the steps of its loop in a large unity build.
[[gnu::flatten]] absl::StatusOr<Places> FindCommon(CommitTable& commits, uint32_t one,
                                                   uint32_t other, MarkSpread::Order order) {
  using enum MarkSpread::Mark;
  MarkSpread spread(&commits, order);
  REPOTXN_RETURN_IF_ERROR(spread.Add(one, kOfOne));
  REPOTXN_RETURN_IF_ERROR(spread.Add(other, kOfOther));
  Places common;
  while (spread.HasQueued(kOfOne) || spread.HasQueued(kOfOther) || spread.HasQueued(kOfBoth)) {
    const uint32_t place = spread.Pop();
    uint8_t marks = spread.MarksOf(place);
    if (marks == kOfBoth) {
      common.push_back(place);
      marks |= kBelowCommon;
    }
    for (const uint32_t parent : commits.ParentsAt(place))
      REPOTXN_RETURN_IF_ERROR(spread.Add(parent, marks));
  }
  std::erase_if(common, [&](uint32_t place) { return spread.MarksOf(place) != kOfBoth; });
  return common;
}

absl::StatusOr<Places> FindBestCommon(CommitTable& commits, uint32_t one, uint32_t other) {
  REPOTXN_ASSIGN_OR_RETURN(Places common,
                           FindCommon(commits, one, other, MarkSpread::Order::kByLevel));
  if (common.size() <= 1) return common;
  Places best;
  absl::flat_hash_map<uint32_t, uint64_t> times;
  for (const uint32_t place : common) {
    // Outside the graph, a wrong clock can bring up a commit before one that descends from it.
    if (!commits.IsInGraph(place)) {
      Places others = common;
      std::erase(others, place);
      REPOTXN_ASSIGN_OR_RETURN(const bool is_below, ReachesOutsideGraph(commits, place, others));
      if (is_below) continue;
    }
    best.push_back(place);
    REPOTXN_ASSIGN_OR_RETURN(times[place], commits.TimeAt(place));
  }
  const auto time_of = [&](uint32_t place) { return times.at(place); };
  std::ranges::sort(best, std::greater(), time_of);
  if (std::ranges::adjacent_find(best, {}, time_of) == best.end()) return best;

  // Git lists bases of the same time as its walk by time meets them. The order must not change when
  // a graph is written.
  REPOTXN_ASSIGN_OR_RETURN(Places met, FindCommon(commits, one, other, MarkSpread::Order::kByTime));
  std::ranges::sort(best);
  std::erase_if(met, [&](uint32_t place) { return !std::ranges::binary_search(best, place); });
  std::ranges::stable_sort(met, std::greater(), time_of);
  return met;
}

}  // namespace

absl::StatusOr<bool> Ancestry::IsAncestor(ObjectSource& source, const ObjectId& ancestor,
                                          const ObjectId& descendant) {
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId target, PeelTo(source, ancestor, ObjectType::kCommit));
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId start, PeelTo(source, descendant, ObjectType::kCommit));
  if (start == target) return true;
  return commits_.Run(source, [&] {
    return IsReachedFrom(commits_, commits_.PlaceOf(target), {commits_.PlaceOf(start)});
  });
}

absl::StatusOr<bool> Ancestry::IsReached(ObjectSource& source, const ObjectId& commit,
                                         absl::Span<const ObjectId> tips) {
  return commits_.Run(source, [&]() -> absl::StatusOr<bool> {
    const uint32_t target = commits_.PlaceOf(commit);
    Places starts;
    for (const ObjectId& tip : tips) {
      REPOTXN_ASSIGN_OR_RETURN(const std::optional<uint32_t> start, commits_.PlaceOfTip(tip));
      if (start) starts.push_back(*start);
    }
    return IsReachedFrom(commits_, target, std::move(starts));
  });
}

absl::StatusOr<std::vector<ObjectId>> Ancestry::MergeBases(ObjectSource& source,
                                                           const ObjectId& one,
                                                           const ObjectId& other) {
  return commits_.Run(source, [&]() -> absl::StatusOr<std::vector<ObjectId>> {
    const uint32_t first = commits_.PlaceOf(one), second = commits_.PlaceOf(other);
    REPOTXN_ASSIGN_OR_RETURN(const Places best, FindBestCommon(commits_, first, second));
    std::vector<ObjectId> bases;
    bases.reserve(best.size());
    for (const uint32_t place : best) bases.push_back(commits_.IdAt(place));
    return bases;
  });
}

}  // namespace repotxn::objects
