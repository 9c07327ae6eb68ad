#include "locks/footprint.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <optional>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "locks/key_space.h"
#include "storage/base/check.h"
#include "storage/kv/metadata_store.h"

namespace repotxn::locks {
namespace {

// A ref below refs/heads/ has so many prefixes.
constexpr size_t kHashesOfLock = 4;

// "a/b" of "a/b/c", "" of "a" and of "".
absl::string_view ParentOf(absl::string_view path) {
  const size_t slash = path.rfind('/');
  return slash == absl::string_view::npos ? absl::string_view() : path.substr(0, slash);
}

// The first `depth` components.
absl::string_view FirstComponents(absl::string_view path, int depth) {
  size_t end = 0;
  for (int i = 0; i < depth; ++i) {
    const size_t slash = path.find('/', end);
    if (slash == absl::string_view::npos) return path;
    end = slash + 1;
  }
  return path.substr(0, end == 0 ? 0 : end - 1);
}

// For an assertion alone.
[[maybe_unused]] bool CanBeExclusive(KeyKind kind) {
  switch (kind) {
    case KeyKind::kChildren:
    case KeyKind::kPathChildren:
    case KeyKind::kLinksOfMember:
    case KeyKind::kLinksToPool:
      return false;
    default:
      return true;
  }
}

// The keys of `space`, or of the whole partition if that is empty.
LockKey RangeOfSpace(wal::PartitionId partition, absl::string_view space) {
  return LockKey::KeyRange(partition, space, space.empty() ? std::string() : storage::PrefixEnd(space));
}

// An exclusive range has to be one that the history can hold.
void WidenExclusive(Lock* lock) {
  if (lock->mode != LockMode::kExclusive) return;
  if (lock->key.kind == KeyKind::kRefPrefix) {
    const size_t slash = lock->key.bytes.rfind('/');
    lock->key.bytes.resize(slash == std::string::npos ? 0 : slash + 1);
  } else if (lock->key.kind == KeyKind::kKeyRange) {
    lock->key = RangeOfSpace(lock->key.partition, SpaceOfLock(lock->key));
  }
}

bool IsCommuting(Effect effect) {
  return effect == Effect::kEnsure || effect == Effect::kAnnounce;
}

void Merge(const Lock& from, Lock* into) {
  if (!REPOTXN_PLANT("derive.merged_locks")) into->meets = std::max(into->meets, from.meets);
  if (from.mode == LockMode::kShared) return;
  if (into->mode == LockMode::kShared) {
    into->mode = LockMode::kExclusive;
    into->effect = from.effect;
    return;
  }
  if (into->effect == from.effect) return;
  if (IsCommuting(into->effect) && IsCommuting(from.effect)) {
    into->effect = Effect::kEnsure;
    return;
  }
  // Made and removed, or made and changed, in one transaction: a change is what both are at least.
  into->effect = Effect::kChange;
  into->meets = Meets::kAll;
}

void SortAndMerge(std::vector<Lock>* locks) {
  const auto is_out_of_order = [](const Lock& a, const Lock& b) { return !(a.key < b.key); };
  if (std::adjacent_find(locks->begin(), locks->end(), is_out_of_order) == locks->end()) return;
  // Merge() gives the same in every order.
  std::sort(locks->begin(), locks->end(), [](const Lock& a, const Lock& b) { return a.key < b.key; });
  size_t kept = 0;
  for (size_t i = 0; i < locks->size(); ++i) {
    if (kept > 0 && (*locks)[kept - 1].key == (*locks)[i].key) {
      Merge((*locks)[i], &(*locks)[kept - 1]);
      continue;
    }
    if (kept != i) (*locks)[kept] = std::move((*locks)[i]);
    ++kept;
  }
  locks->resize(kept);
}

// S entry(root) of every repository that is named.
void AddRoots(std::vector<Lock>* locks) {
  std::vector<RepositoryId> ids;
  const RepositoryId* last = nullptr;
  for (const Lock& lock : *locks) {
    const LockKey& key = lock.key;
    if (!key.IsOfRepository() || (last != nullptr && *last == key.id)) continue;
    last = &key.id;
    const bool includes_root_lock = key.kind == KeyKind::kEntry && key.bytes.empty() && key.end.empty() &&
                                    key.partition == wal::kNameSpacePartition && lock.meets != Meets::kNothing;
    if (!includes_root_lock) ids.push_back(key.id);
  }
  std::sort(ids.begin(), ids.end());
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  for (const RepositoryId& id : ids) locks->push_back(Lock::Passed(LockKey::Root(id)));
}

// How far up a level of escalation goes: to the directory, to two components, to one, to the whole.
enum class Level { kDirectory, kTwoComponents, kOneComponent, kWhole };

std::string EscalatedDirectory(const std::string& name, Level level) {
  const absl::string_view parent = ParentOf(name);
  switch (level) {
    case Level::kDirectory:
      return std::string(parent.data(), parent.size());
    case Level::kTwoComponents:
    case Level::kOneComponent: {
      const absl::string_view first =
          FirstComponents(parent, level == Level::kOneComponent ? 1 : 2);
      return std::string(first.data(), first.size());
    }
    case Level::kWhole:
      return std::string();
  }
  return std::string();
}

// Whether a level leaves a lock alone: what stands at the top (HEAD, config) would turn into the whole repository, and
// a lock that commutes would cease to.
bool IsSpared(const Lock& lock, Level level) {
  const LockKey& key = lock.key;
  const bool is_entry = key.kind == KeyKind::kEntry;
  if (is_entry && key.bytes.empty()) return true;  // what a deletion is met by
  if (level == Level::kWhole) return false;
  if (lock.meets != Meets::kAll && key.kind != KeyKind::kKey) return true;
  return (is_entry || key.kind == KeyKind::kRef) && key.bytes.find('/') == std::string::npos;
}

// The same lock on the directory that holds its key.
Lock Escalate(Lock lock, Level level) {
  if (IsSpared(lock, level)) return lock;
  LockKey& key = lock.key;
  switch (key.kind) {
    case KeyKind::kRef:
    case KeyKind::kRefPrefix:
      key.kind = KeyKind::kRefPrefix;
      key.bytes = EscalatedDirectory(key.bytes, level);
      if (!key.bytes.empty()) key.bytes.push_back('/');
      break;
    case KeyKind::kEntry:
    case KeyKind::kChildren:
    case KeyKind::kSubtree:
      key.kind = KeyKind::kSubtree;
      key.bytes = EscalatedDirectory(key.bytes, level);
      break;
    case KeyKind::kPathEntry:
    case KeyKind::kPathChildren:
    case KeyKind::kPathSubtree:
      key.kind = KeyKind::kPathSubtree;
      key.bytes = EscalatedDirectory(key.bytes, level);
      break;
    case KeyKind::kKey:
    case KeyKind::kKeyRange:
      key = RangeOfSpace(key.partition, level == Level::kWhole ? absl::string_view() : SpaceOfLock(key));
      // Blind writes depend on nothing, however many they are.
      if (lock.meets == Meets::kNothing) return lock;
      break;
    default:
      return lock;
  }
  lock.meets = Meets::kAll;
  if (lock.mode == LockMode::kExclusive) lock.effect = Effect::kChange;
  return lock;
}

// Divides sorted locks into those that escalate together: the refs of a repository, its files, the blind writes of a key
// space, and the other locks of that space.
std::vector<std::vector<Lock>> EscalationGroups(std::vector<Lock> locks) {
  std::map<std::tuple<KeyKind, std::string, bool>, size_t> places;
  std::vector<std::vector<Lock>> groups;
  for (Lock& lock : locks) {
    const LockKey& key = lock.key;
    const bool is_key = key.kind == KeyKind::kKey || key.kind == KeyKind::kKeyRange;
    const bool is_ref = key.kind == KeyKind::kRef || key.kind == KeyKind::kRefPrefix;
    const auto name = is_key ? std::tuple(KeyKind::kKey, std::string(SpaceOfLock(key)), lock.meets == Meets::kNothing)
                             : std::tuple(is_ref ? KeyKind::kRef : KeyKind::kEntry, std::string(key.id.bytes()), false);
    const auto [place, is_new] = places.try_emplace(name, groups.size());
    if (is_new) groups.emplace_back();
    groups[place->second].push_back(std::move(lock));
  }
  return groups;
}

// Widens the largest group by one level until at most `keys_max` locks are left, so that small groups stay exact.
std::vector<Lock> EscalateLargest(std::vector<Lock> locks, size_t keys_max) {
  size_t count = locks.size();
  std::vector<std::vector<Lock>> groups = EscalationGroups(std::move(locks));
  std::multimap<size_t, std::pair<std::vector<Lock>*, Level>, std::greater<>> by_size;
  for (std::vector<Lock>& group : groups) by_size.insert({group.size(), {&group, Level::kDirectory}});
  while (count > keys_max && !by_size.empty()) {
    const auto [group, level] = by_size.begin()->second;
    by_size.erase(by_size.begin());
    count -= group->size();
    for (Lock& lock : *group) {
      lock = Escalate(std::move(lock), level);
      WidenExclusive(&lock);
    }
    SortAndMerge(group);
    count += group->size();
    if (level != Level::kWhole) by_size.insert({group->size(), {group, static_cast<Level>(static_cast<int>(level) + 1)}});
  }
  std::vector<Lock> widened;
  for (std::vector<Lock>& group : groups) std::move(group.begin(), group.end(), std::back_inserter(widened));
  SortAndMerge(&widened);
  return widened;
}

}  // namespace

Lock Lock::Shared(LockKey key) {
  return Lock{std::move(key), LockMode::kShared, Effect::kNone, Meets::kAll};
}
Lock Lock::Passed(LockKey key) {
  return Lock{std::move(key), LockMode::kShared, Effect::kNone, Meets::kAllButEnsures};
}
Lock Lock::Exclusive(LockKey key, Effect effect) {
  return Lock{std::move(key), LockMode::kExclusive, effect, Meets::kAll};
}
Lock Lock::Ensured(LockKey key) {
  return Lock{std::move(key), LockMode::kExclusive, Effect::kEnsure, Meets::kAllButEnsures};
}
Lock Lock::Blind(LockKey key) {
  return Lock{std::move(key), LockMode::kExclusive, Effect::kChange, Meets::kNothing};
}
Lock Lock::Announced(LockKey key) {
  return Lock{std::move(key), LockMode::kExclusive, Effect::kAnnounce, Meets::kNothing};
}

std::string Lock::ToString() const {
  const bool is_shared = mode == LockMode::kShared;
  const char* qualifier = "";
  if (meets == Meets::kNothing) qualifier = "(blind)";
  if (meets == Meets::kAllButEnsures) qualifier = is_shared ? "(parent)" : "(ensure)";
  return absl::StrCat(is_shared ? "S" : "X", qualifier, " ", key.ToString());
}

Footprint::Footprint(std::vector<Lock> locks) : locks_(std::move(locks)) {
  for (Lock& lock : locks_) {
    REPOTXN_DCHECK(lock.mode == LockMode::kShared || CanBeExclusive(lock.key.kind));
    WidenExclusive(&lock);
  }
  AddRoots(&locks_);
  SortAndMerge(&locks_);
  // The scenario fuzzer lowers the bound, because its transactions are small.
  const size_t keys_max = REPOTXN_PLANT("locks.escalate_early") ? 4 : kKeysMax;
  if (locks_.size() > keys_max) {
    REPOTXN_PROBE("locks.footprint_escalates");
    escalated_ = true;
    locks_ = EscalateLargest(std::move(locks_), keys_max);
  }
  Hash();
}

void Footprint::Hash() {
  spans_.resize(locks_.size());
  hashes_.reserve(kHashesOfLock * locks_.size());
  for (size_t i = 0; i < locks_.size(); ++i) {
    const LockKey& key = locks_[i].key;
    spans_[i].first_hash = static_cast<uint32_t>(hashes_.size());
    ForEachPrefixHash(HashedName{key.kind, key.id, key.bytes},
                      [this](const PrefixHash& hash) { hashes_.push_back(hash); });
    spans_[i].hash_count = static_cast<uint32_t>(hashes_.size()) - spans_[i].first_hash;
    if (locks_[i].mode == LockMode::kExclusive) ++exclusive_count_;
    if (key.kind != KeyKind::kRef || locks_[i].effect != Effect::kCreate) continue;
    // Refs below it would follow it.
    if (i + 1 == locks_.size()) {
      spans_[i].below = Below{static_cast<uint32_t>(i + 1), static_cast<uint32_t>(i + 1)};
      continue;
    }
    LockKey bound = key;
    const auto less = [](const Lock& a, const LockKey& b) { return a.key < b; };
    bound.bytes.push_back('/');
    const auto begin = std::lower_bound(locks_.begin(), locks_.end(), bound, less);
    bound.bytes.back() = '/' + 1;
    const auto end = std::lower_bound(begin, locks_.end(), bound, less);
    spans_[i].below = Below{static_cast<uint32_t>(std::distance(locks_.begin(), begin)),
                            static_cast<uint32_t>(std::distance(locks_.begin(), end))};
  }
}

void GroupByPartition(std::vector<Lock> locks, absl::FunctionRef<wal::PartitionId(const RepositoryId&)> partition_of,
                      absl::FunctionRef<void(wal::PartitionId, std::vector<Lock>)> visit) {
  if (locks.empty()) return;
  // The first repository is usually the only one, and needs no map.
  std::optional<std::pair<RepositoryId, wal::PartitionId>> first;
  absl::btree_map<RepositoryId, wal::PartitionId> others;
  const auto partition_of_key = [&](const LockKey& key) {
    if (!key.IsOfRepository()) return key.partition;
    if (!first) first.emplace(key.id, partition_of(key.id));
    if (first->first == key.id) return first->second;
    const auto [known, is_new] = others.try_emplace(key.id);
    if (is_new) known->second = partition_of(key.id);
    return known->second;
  };
  const wal::PartitionId front = partition_of_key(locks.front().key);
  if (std::all_of(locks.begin() + 1, locks.end(), [&](const Lock& lock) { return partition_of_key(lock.key) == front; })) {
    return visit(front, std::move(locks));
  }
  absl::btree_map<wal::PartitionId, std::vector<Lock>> grouped;
  for (Lock& lock : locks) grouped[partition_of_key(lock.key)].push_back(std::move(lock));
  for (auto& [partition, group] : grouped) visit(partition, std::move(group));
}

}  // namespace repotxn::locks
