#include "objects/write/pack_walk.h"

#include <algorithm>
#include <cstring>
#include <deque>
#include <future>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "objects/format/raw_commit.h"
#include "objects/format/raw_tree_entry.h"
#include "objects/read/tree_depth.h"
#include "storage/base/check.h"
#include "storage/base/thread.h"
#include "storage/os/usable_cpus.h"

namespace repotxn::objects {
namespace {

constexpr uint32_t kNoDelta = UINT32_MAX;
constexpr size_t kHeldBasesBytesMax = 64 << 20;
constexpr size_t kRememberedLinksMax = 200'000;
constexpr uint32_t kObjectsPerWalkMin = 5000;
constexpr uint32_t kWalksMax = 4;
// Many tiny deltas of a huge tree must not cost much more here than it cost to hash them.
constexpr int64_t kParsedPerTreeByte = 16;
// Each level costs a pass over the changes, so deeper trees are left to TreeDepthCheck.
constexpr int kCountedLevelsMax = 64;
static_assert(kCountedLevelsMax <= kTreeDepthMax);

size_t CommonPrefixBytes(absl::string_view a, absl::string_view b) {
  constexpr size_t kStep = 128;
  const size_t size = std::min(a.size(), b.size());
  size_t same = 0;
  while (same + kStep <= size && std::memcmp(&a[same], &b[same], kStep) == 0) same += kStep;
  while (same < size && a[same] == b[same]) ++same;
  return same;
}

// For each base, a linked list of its deltas.
struct DeltaLists {
  std::vector<uint32_t> first;
  std::vector<uint32_t> next = first;
};

// One thread's share of a pack. Each step returns false if the links are in doubt. The pack has no
// duplicates, so an object has the number of its entry.
class PackWalk {
 public:
  PackWalk(const PackTable& pack, const DeltaLists& deltas, ObjectLookup* stored,
           const ShallowCommits& shallow)
      : pack_(pack), deltas_(deltas), stored_(stored), shallow_(shallow) {}

  // Visits the whole objects among `first`, `first + step` and so on, with all their deltas. The
  // proof does not cover the depth of trees yet.
  PackProof Run(uint32_t first, uint32_t step);
  // For each visited tree, counts the subdirectories whose value in `marks` is positive. Returns
  // the highest count.
  int CountSubtrees(const std::vector<int>& marks, std::vector<int>& counts) const;

 private:
  struct Version {
    uint32_t object = 0;
    int deltas = 0;  // Between this object and a whole one.
    std::string content = {};
    std::vector<uint32_t> starts = {0};  // Of each entry of a tree, and then its size.
    uint32_t next_delta = kNoDelta;
    size_t held_bytes = 0;  // With the bases that wait below it.
  };
  // A subdirectory that `tree` has (1) or lacks (-1), unlike its delta base.
  struct Change {
    uint32_t tree = 0;
    uint32_t subtree = 0;
    int sign = 0;
  };

  bool VisitWithDeltas(uint32_t whole);
  bool Visit(const Version& base, Version* version);
  bool CompareTrees(const Version& base, Version* tree);
  bool CheckLink(absl::string_view id, ObjectType type);
  void NoteChange(uint32_t tree, const RawTreeEntry& entry, int sign);

  const PackTable& pack_;
  const DeltaLists& deltas_;
  ObjectLookup* const stored_;
  const ShallowCommits& shallow_;
  absl::flat_hash_set<std::pair<ObjectId, ObjectType>> stored_links_;
  int64_t work_left_ = 0;  // In bytes of parsed entries.
  bool can_prove_limits_ = true;
  // Both are in the order of the visits.
  std::vector<uint32_t> trees_;
  std::deque<Change> changes_;
};

PackProof PackWalk::Run(uint32_t first, uint32_t step) {
  for (uint32_t object = first; object < pack_.count(); object += step) {
    if (!pack_.entries()[object].is_delta && !VisitWithDeltas(object)) return PackProof::kNothing;
  }
  return can_prove_limits_ ? PackProof::kLinksAndLimits : PackProof::kLinks;
}

bool PackWalk::VisitWithDeltas(uint32_t whole) {
  std::vector<Version> bases;
  Version version{whole};
  if (!Visit({}, &version)) return false;
  for (;;) {
    version.next_delta = deltas_.first[version.object];
    if (version.next_delta != kNoDelta) {
      version.held_bytes = version.content.size() + (bases.empty() ? 0 : bases.back().held_bytes);
      if (version.held_bytes > kHeldBasesBytesMax) return false;
      bases.push_back(std::move(version));
    }
    if (bases.empty()) return true;
    uint32_t& waiting = bases.back().next_delta;
    version = {waiting, bases.back().deltas + 1};
    waiting = deltas_.next[waiting];
    if (!Visit(bases.back(), &version)) return false;
    if (waiting == kNoDelta) bases.pop_back();
  }
}

bool PackWalk::Visit(const Version& base, Version* version) {
  if (version->deltas >= kDeltaDepthMax) can_prove_limits_ = false;
  const ObjectType type = pack_.TypeOf(version->object);
  if (type == ObjectType::kBlob) return true;
  absl::StatusOr<std::string> content = pack_.ReadWithBase(version->object, base.content);
  if (!content.ok()) return false;
  version->content = *std::move(content);
  if (type == ObjectType::kTree) return CompareTrees(base, version);
  if (type == ObjectType::kTag) {
    const auto target = ParseTagTarget(version->content, pack_.format());
    return target.ok() && IsCompleteTag(version->content, pack_.format()) &&
           CheckLink(target->oid.bytes(), target->type);
  }
  const bool is_shallow = shallow_.contains(pack_.IdOf(version->object));
  bool has_parents = true;
  const auto on_parent = [&](const ObjectId& parent) {
    has_parents = has_parents && (is_shallow || CheckLink(parent.bytes(), ObjectType::kCommit));
  };
  RawCommit commit;
  // Git cannot parse a commit that ends with its last link.
  return ParseRawCommit(version->content, pack_.format(), &commit, on_parent).ok() && has_parents &&
         !commit.rest.empty() && CheckLink(commit.tree.bytes(), ObjectType::kTree);
}

// Every entry of either tree is paired with an equal one or is a change. Unsorted trees only have
// fewer pairs.
bool PackWalk::CompareTrees(const Version& base, Version* tree) {
  work_left_ += kParsedPerTreeByte * std::ssize(tree->content);
  trees_.push_back(tree->object);
  std::vector<uint32_t>& starts = tree->starts;
  starts.reserve(base.starts.size() + 1);
  auto old_start = base.starts.begin();
  const auto rest = [&] { return absl::string_view(tree->content).substr(starts.back()); };
  const auto old_rest = [&] { return absl::string_view(base.content).substr(*old_start); };
  for (;;) {
    // Entries delimit themselves, so equal bytes after a boundary are equal entries.
    const size_t same_end = *old_start + CommonPrefixBytes(rest(), old_rest());
    const uint32_t shift = starts.back() - *old_start;
    while (old_start + 1 != base.starts.end() && old_start[1] <= same_end)
      starts.push_back(*++old_start + shift);
    if (rest().empty() && old_rest().empty()) return true;

    RawTreeEntry entry;
    RawTreeEntry old;
    const bool has_entry = ParseRawTreeEntry(rest(), pack_.format(), &entry) && !entry.name.empty();
    const bool has_old = ParseRawTreeEntry(old_rest(), pack_.format(), &old);
    REPOTXN_DCHECK(has_old != old_rest().empty());
    work_left_ -= std::ssize(entry.bytes) + std::ssize(old.bytes);
    if (work_left_ < 0 || (!has_entry && !rest().empty())) return false;
    if (has_old && (!has_entry || !SortsBefore(entry, old))) {
      NoteChange(tree->object, old, -1);
      ++old_start;
      continue;
    }
    const ObjectType type = entry.is_tree() ? ObjectType::kTree : ObjectType::kBlob;
    if (!entry.is_gitlink() && !CheckLink(entry.id, type)) return false;
    NoteChange(tree->object, entry, 1);
    starts.push_back(starts.back() + static_cast<uint32_t>(entry.bytes.size()));
  }
}

bool PackWalk::CheckLink(absl::string_view id, ObjectType type) {
  if (const auto packed = pack_.Find(id)) return pack_.entries()[*packed].type == type;
  if (type == ObjectType::kTree) can_prove_limits_ = false;
  if (stored_ == nullptr) return false;
  if (stored_links_.size() == kRememberedLinksMax) stored_links_.clear();
  const auto [link, is_new] = stored_links_.emplace(*ObjectId::FromBytes(id), type);
  if (!is_new) return true;
  const absl::StatusOr<ObjectType> found = stored_->Type(link->first);
  return found.ok() && *found == type;
}

void PackWalk::NoteChange(uint32_t tree, const RawTreeEntry& entry, int sign) {
  if (changes_.size() >= 1'000'000 + size_t{2} * pack_.count()) can_prove_limits_ = false;
  if (!can_prove_limits_ || !entry.is_tree()) return;
  const std::optional<uint32_t> subtree = pack_.Find(entry.id);
  REPOTXN_DCHECK(subtree.has_value());
  changes_.push_back({tree, subtree.value_or(0), sign});
}

// A count follows from that of the delta base and the changes, so no tree's whole list is kept.
int PackWalk::CountSubtrees(const std::vector<int>& marks, std::vector<int>& counts) const {
  int most = 0;
  auto change = changes_.begin();
  for (const uint32_t tree : trees_) {
    const PackTable::Entry& entry = pack_.entries()[tree];
    int count = entry.is_delta ? counts[entry.base] : 0;
    for (; change != changes_.end() && change->tree == tree; ++change)
      count += marks[change->subtree] > 0 ? change->sign : 0;
    REPOTXN_DCHECK(count >= 0);
    counts[tree] = count;
    most = std::max(most, count);
  }
  return most;
}

// Round n marks the trees that have at least n levels below them, which are those with a
// subdirectory that the round before has marked.
bool HasFewLevels(const std::vector<PackWalk>& walks, uint32_t objects) {
  std::vector<int> marks(objects, 1);
  std::vector<int> counts(objects);
  for (int level = 1; level <= kCountedLevelsMax; ++level) {
    int most = 0;
    for (const PackWalk& walk : walks) most = std::max(most, walk.CountSubtrees(marks, counts));
    if (most == 0) return true;
    if (static_cast<size_t>(most) * kCountedLevelsMax > kWaitingSubtreesMax) return false;
    marks.swap(counts);
  }
  return false;
}

}  // namespace

PackProof WalkPack(const PackTable& pack, ObjectLookup* stored, const ShallowCommits& shallow) {
  if (pack.count() != pack.entries().size()) return PackProof::kNothing;
  // The table has proved that every delta leads to a whole object, so these lists reach them all.
  DeltaLists deltas{std::vector<uint32_t>(pack.count(), kNoDelta)};
  for (const PackTable::Entry& entry : pack.entries()) {
    if (entry.is_delta)
      deltas.next[entry.object] = std::exchange(deltas.first[entry.base], entry.object);
  }
  const uint32_t count =
      std::clamp(pack.count() / kObjectsPerWalkMin, 1U,
                 std::min(kWalksMax, static_cast<uint32_t>(storage::UsableCpus())));
  std::vector<PackWalk> walks(count, PackWalk(pack, deltas, stored, shallow));
  std::vector<std::future<PackProof>> others;
  for (uint32_t i = 1; i < count; ++i)
    others.push_back(storage::StartOrDefer([&walks, i, count] { return walks[i].Run(i, count); }));
  PackProof proof = walks[0].Run(0, count);
  for (std::future<PackProof>& other : others) proof = std::min(proof, other.get());
  if (proof != PackProof::kLinksAndLimits) return proof;
  return HasFewLevels(walks, pack.count()) ? proof : PackProof::kLinks;
}

}  // namespace repotxn::objects
