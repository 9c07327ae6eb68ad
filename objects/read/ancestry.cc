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
  // With kByLevel, the marks of every commit that has been popped are final once this is false.
  bool HasQueuedOutsideGraph() const {
    return !queue_.empty() && !commits_.IsInGraph(queue_.top().place);
  }
  Places Queued() const {
    Places places;
    for (auto rest = queue_; !rest.empty(); rest.pop()) places.push_back(rest.top().place);
    return places;
  }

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

// Finds the commits that only one side reaches, and those that only the other does.
class SideWalk {
 public:
  // It looks for at least `wanted` commits of each side, and so for none if that is zero.
  SideWalk(CommitTable* commits, const AheadBehind& wanted)
      : commits_(*commits), wanted_(wanted), spread_(commits, MarkSpread::Order::kByLevel) {}

  absl::Status Run(uint32_t one, absl::Span<const uint32_t> others) {
    REPOTXN_RETURN_IF_ERROR(spread_.Add(one, kOfOne));
    for (const uint32_t other : others) REPOTXN_RETURN_IF_ERROR(spread_.Add(other, kOfOther));
    while (spread_.HasQueuedOutsideGraph() && (Lacks(kOfOne, 0) || Lacks(kOfOther, 0)))
      REPOTXN_RETURN_IF_ERROR(Step());
    REPOTXN_ASSIGN_OR_RETURN(const bool is_settled, IsSettled());
    if (is_settled) return absl::OkStatus();
    while (spread_.HasQueuedOutsideGraph()) REPOTXN_RETURN_IF_ERROR(Step());
    DropShared();
    while (Lacks(kOfOne, std::ssize(of_one_)) || Lacks(kOfOther, std::ssize(of_other_)))
      REPOTXN_RETURN_IF_ERROR(Step());
    return absl::OkStatus();
  }

  Places& of_one() { return of_one_; }
  Places& of_other() { return of_other_; }

 private:
  using enum MarkSpread::Mark;

  bool Lacks(MarkSpread::Mark side, int64_t found) const {
    return spread_.HasQueued(side) && found < (side == kOfOne ? wanted_.ahead : wanted_.behind);
  }

  [[gnu::flatten]] absl::Status Step() {
    const uint32_t place = spread_.Pop();
    const uint8_t marks = spread_.MarksOf(place);
    if (marks == kOfOne) of_one_.push_back(place);
    if (marks == kOfOther && wanted_.behind > 0) of_other_.push_back(place);
    for (const uint32_t parent : commits_.ParentsAt(place))
      REPOTXN_RETURN_IF_ERROR(spread_.Add(parent, marks));
    return absl::OkStatus();
  }

  // Outside the graph, a commit can gain its second mark after its first turn.
  void DropShared() {
    for (Places* const side : {&of_one_, &of_other_})
      std::erase_if(*side, [this](uint32_t place) { return spread_.MarksOf(place) == kOfBoth; });
  }

  // Whether the walk can end outside the graph. With a wrong clock, a commit in the queue may still
  // lead to one that was found, and would then lead to one of the lowest of its side too.
  absl::StatusOr<bool> IsSettled() {
    // Each proof may walk all that was found, so reading on to the graph is cheaper than many.
    constexpr int kProofsMax = 16;
    if (!spread_.HasQueuedOutsideGraph()) return false;
    DropShared();
    const Places queued = spread_.Queued();
    int proofs = 0;
    for (const Places* const side : {&of_one_, &of_other_}) {
      for (const uint32_t place : *side) {
        const auto is_of_side = [&, marks = spread_.MarksOf(place)](uint32_t parent) {
          return spread_.MarksOf(parent) == marks;
        };
        if (std::ranges::any_of(commits_.ParentsAt(place), is_of_side)) continue;
        if (++proofs > kProofsMax) return false;
        REPOTXN_ASSIGN_OR_RETURN(const bool is_below, ReachesOutsideGraph(commits_, place, queued));
        if (is_below) return false;
      }
    }
    return true;
  }

  CommitTable& commits_;
  const AheadBehind wanted_;
  MarkSpread spread_;
  Places of_one_, of_other_;
};

}  // namespace

absl::StatusOr<std::vector<uint32_t>> FindRange(CommitTable& commits, uint32_t tip,
                                                absl::Span<const uint32_t> excluded) {
  SideWalk walk(&commits, {.ahead = INT64_MAX, .behind = 0});
  REPOTXN_RETURN_IF_ERROR(walk.Run(tip, excluded));
  return std::move(walk.of_one());
}

absl::StatusOr<AheadBehind> Ancestry::CountAheadBehind(ObjectSource& source, const ObjectId& tip,
                                                       const ObjectId& base, int64_t limit) {
  if (limit < 0) return absl::InvalidArgumentError("invalid limit: expected zero or more");
  return commits_.Run(source, [&]() -> absl::StatusOr<AheadBehind> {
    const uint32_t one = commits_.PlaceOf(tip), other = commits_.PlaceOf(base);
    SideWalk walk(&commits_, {limit, limit});
    REPOTXN_RETURN_IF_ERROR(walk.Run(one, {other}));
    return AheadBehind{std::min<int64_t>(limit, std::ssize(walk.of_one())),
                       std::min<int64_t>(limit, std::ssize(walk.of_other()))};
  });
}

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
