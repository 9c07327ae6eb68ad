#include "txn/commit/conflict_log.h"

#include <algorithm>
#include <iterator>
#include <limits>

namespace repotxn::txn {
namespace {

constexpr size_t kLoggedConflictsMax = 256;
constexpr absl::Duration kConflictWindow = absl::Minutes(10);
constexpr int kConflictWindows = 6;
constexpr size_t kCountedKeysMax = 256;  // In each window.
constexpr uint64_t kActorSlotBusy = std::numeric_limits<uint64_t>::max();

// Forgets the half with the fewest conflicts. A hot key gains more than one between two calls.
void ForgetColdKeys(ConflictLog::KeyCounts& counts) {
  std::vector<ConflictLog::KeyCounts::iterator> keys;
  keys.reserve(counts.size());
  for (auto key = counts.begin(); key != counts.end(); ++key) keys.push_back(key);
  const auto middle = keys.begin() + std::ssize(keys) / 2;
  std::nth_element(keys.begin(), middle, keys.end(), [](const auto& a, const auto& b) {
    return std::tie(a->second.conflicts, a->second.last_time) <
           std::tie(b->second.conflicts, b->second.last_time);
  });
  for (auto key = keys.begin(); key != middle; ++key) counts.erase(*key);
}

}  // namespace

void ConflictLog::NoteReserved(wal::Lsn lsn, const ShortName& actor) {
  if (actor.empty()) return;
  ActorSlot& slot = actors_[lsn.value() % kActorSlots];
  if (slot.lsn.exchange(kActorSlotBusy, std::memory_order_acquire) == kActorSlotBusy) return;
  for (size_t i = 0; i < slot.actor.size(); ++i) {
    slot.actor[i].store(actor.words()[i], std::memory_order_release);
  }
  slot.lsn.store(lsn.value(), std::memory_order_release);
}

ShortName ConflictLog::ActorOf(wal::Lsn lsn) const {
  const ActorSlot& slot = actors_[lsn.value() % kActorSlots];
  if (slot.lsn.load(std::memory_order_acquire) != lsn.value()) return {};
  ShortName::Words words = {};
  for (size_t i = 0; i < words.size(); ++i) {
    words[i] = slot.actor[i].load(std::memory_order_acquire);
  }
  return slot.lsn.load(std::memory_order_acquire) == lsn.value() ? ShortName(words) : ShortName();
}

bool ConflictLog::AddOnce(Entry* conflict) {
  const locks::CheckResult& result = conflict->result;
  if (conflict->winner_actor.empty() && !result.conflicting_transaction.IsZero())
    conflict->winner_actor = ActorOf(result.conflicting_lsn);
  const storage::MutexLock lock(&mutex_);
  for (size_t age = 0; age < ring_.size(); ++age) {
    Entry& entry = ring_[(added_ - 1 - age) % kLoggedConflictsMax];
    if (entry.loser != conflict->loser || entry.result.snapshot_lsn != result.snapshot_lsn ||
        entry.checked_lsn.value_or(entry.result.conflicting_lsn) !=
            conflict->checked_lsn.value_or(result.conflicting_lsn)) {
      continue;
    }
    conflict->time = entry.time;
    entry = *conflict;
    return false;
  }
  Append(*conflict);
  return true;
}

void ConflictLog::Append(const Entry& conflict) {
  if (ring_.size() < kLoggedConflictsMax) ring_.emplace_back();
  // Assigning to the old entry reuses the memory of its keys.
  ring_[added_++ % kLoggedConflictsMax] = conflict;
  if (conflict.result.verdict == locks::Verdict::kConflict) Count(conflict.key, conflict.time);
}

void ConflictLog::Count(const locks::LockKey& key, absl::Time now) {
  if (windows_.empty() || absl::AbsDuration(now - windows_.back().start) >= kConflictWindow) {
    if (std::ssize(windows_) == kConflictWindows) windows_.pop_front();
    windows_.push_back({now, {}});
  }
  KeyCounts& counts = windows_.back().counts;
  if (counts.size() == kCountedKeysMax && !counts.contains(key)) ForgetColdKeys(counts);
  KeyCount& count = counts[key];
  ++count.conflicts;
  count.last_time = now;
}

std::vector<ConflictLog::Entry> ConflictLog::Recent(size_t limit) const {
  std::vector<Entry> recent;
  const storage::MutexLock lock(&mutex_);
  for (size_t age = 0; age < std::min(limit, ring_.size()); ++age) {
    recent.push_back(ring_[(added_ - 1 - age) % kLoggedConflictsMax]);
  }
  return recent;
}

ConflictLog::KeyCounts ConflictLog::CountsByKey(absl::Time now) const {
  KeyCounts sums;
  const storage::MutexLock lock(&mutex_);
  for (const Window& window : windows_) {
    if (now - window.start > kConflictWindows * kConflictWindow) continue;
    for (const auto& [key, count] : window.counts) {
      KeyCount& sum = sums[key];
      sum.conflicts += count.conflicts;
      sum.last_time = count.last_time;
    }
  }
  return sums;
}

}  // namespace repotxn::txn
