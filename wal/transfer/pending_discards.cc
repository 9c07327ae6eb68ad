#include "wal/transfer/pending_discards.h"

#include <algorithm>

#include "storage/base/check.h"

namespace repotxn::wal {
namespace {

// Bounds memory while a node is down. Far more than the transactions that can await a retry.
constexpr size_t kPendingDiscardsMax = 1 << 17;
// Leaves most of a node's queue to the payload of new commits.
constexpr int kRepeatsPerNodeMax = 32;

}  // namespace

PendingDiscards::Call PendingDiscards::Begin(const Key& key) {
  const storage::MutexLock lock(&mutex_);
  if (owed_.size() >= kPendingDiscardsMax) owed_.erase(owed_.begin());
  owed_[key] = {.serial = ++last_serial_, .is_running = true};
  return {key, last_serial_};
}

void PendingDiscards::End(const Call& call, Result result) {
  const storage::MutexLock lock(&mutex_);
  if (result == Result::kUnanswered) NoteMayStillRun(call.key);
  const auto owed = owed_.find(call.key);
  if (owed == owed_.end() || owed->second.serial != call.serial) return;
  REPOTXN_DCHECK(owed->second.is_running);
  owed->second.is_running = false;
  if (result == Result::kAnswered) owed_.erase(owed);
}

std::vector<PendingDiscards::Call> PendingDiscards::TakeRepeats(uint64_t epoch,
                                                                absl::Span<const NodeName> nodes) {
  const storage::MutexLock lock(&mutex_);
  std::erase_if(owed_, [&](const auto& owed) {
    return owed.first.epoch != epoch || std::ranges::find(nodes, owed.first.node) == nodes.end();
  });
  std::map<NodeName, int> taken;
  for (const auto& [key, owed] : owed_) {
    if (owed.is_running && owed.is_repeat) taken[key.node] = kRepeatsPerNodeMax;
  }
  std::vector<Call> calls;
  for (auto& [key, owed] : owed_) {
    if (owed.is_running || taken[key.node]++ >= kRepeatsPerNodeMax) continue;
    owed.is_running = owed.is_repeat = true;
    // A retry may be staged before this call is queued, and the call would then run after it.
    NoteMayStillRun(key);
    calls.push_back({key, owed.serial});
  }
  return calls;
}

void PendingDiscards::Cancel(const Key& key) {
  const storage::MutexLock lock(&mutex_);
  owed_.erase(key);
}

bool PendingDiscards::MayStillRun(const Key& key) const {
  const storage::MutexLock lock(&mutex_);
  return unanswered_.contains(key);
}

void PendingDiscards::NoteMayStillRun(const Key& key) {
  if (unanswered_.insert(key).second) unanswered_order_.push_back(key);
  if (unanswered_order_.size() <= kPendingDiscardsMax) return;
  unanswered_.erase(unanswered_order_.front());
  unanswered_order_.pop_front();
}

}  // namespace repotxn::wal
