#include "txn/commit/slow_writers.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstring>
#include <optional>
#include <utility>

#include "storage/base/check.h"

namespace repotxn::txn {
namespace {

// A shorter attempt loses little by a retry, and others should not wait for a longer one.
constexpr absl::Duration kSlowAttemptMin = absl::Milliseconds(100);
constexpr absl::Duration kSlowAttemptMax = absl::Seconds(30);
// The next attempt may take longer than the last one.
constexpr int kSlowAllowanceFactor = 2;
// This bounds the delay that a writer which hangs can cause.
constexpr absl::Duration kSlowWritersWaitMax = absl::Minutes(1);

// The queue lets writers pass only the root of a repository, so a line for ranges is the root of an
// id that is made up. If a repository had that id, some writers would wait without need.
std::optional<locks::LockKey> RangeLineOver(const locks::LockKey& key) {
  std::array<uint8_t, RepositoryId::kBytes> id = {};
  if (key.kind == locks::KeyKind::kKey || key.kind == locks::KeyKind::kKeyRange) {
    id.back() = 1;
    std::memcpy(id.data(), &key.partition, sizeof(key.partition));
  } else if (key.IsOfNameSpace() && key.kind != locks::KeyKind::kRequest) {
    id.back() = 2;
  } else {
    return std::nullopt;
  }
  return locks::LockKey::Root(RepositoryId(id));
}

}  // namespace

bool IsSlowAttempt(absl::Duration length) {
  return length >= kSlowAttemptMin && length <= kSlowAttemptMax;
}

void AddSlowWritersLine(const locks::LockKey& key, Claims* claims) {
  using enum locks::KeyKind;
  if (auto line = locks::IntentQueue::LineFor(key)) {
    claims->push_back(*std::move(line));
  } else if (key.kind == kKeyRange || key.kind == kPathChildren || key.kind == kLinksToPool) {
    claims->push_back({*RangeLineOver(key)});
  }
}

locks::Footprint RangeLinesPassedBy(const locks::Footprint& footprint) {
  std::vector<locks::Lock> passed;
  for (const locks::Lock& lock : footprint.locks()) {
    if (lock.mode != locks::LockMode::kExclusive) continue;
    if (auto line = RangeLineOver(lock.key)) passed.push_back(locks::Lock::Passed(*line));
  }
  return locks::Footprint(std::move(passed));
}

SlowWriters::Notice::Notice(SlowWriters* writers, const Claims& claims, absl::Duration length)
    : writers_(writers), allowance_(kSlowAllowanceFactor * length) {
  REPOTXN_DCHECK(IsSlowAttempt(length));
  for (const locks::IntentQueue::Claim& claim : claims) keys_.push_back(claim.key);
  std::sort(keys_.begin(), keys_.end());
  keys_.erase(std::unique(keys_.begin(), keys_.end()), keys_.end());
  const storage::MutexLock lock(&writers_->mutex_);
  for (const locks::LockKey& key : keys_) writers_->needed_[key] += allowance_;
  writers_->count_.fetch_add(1);
}

SlowWriters::Notice::~Notice() {
  const storage::MutexLock lock(&writers_->mutex_);
  for (const locks::LockKey& key : keys_) {
    const auto found = writers_->needed_.find(key);
    REPOTXN_DCHECK(found != writers_->needed_.end() && found->second >= allowance_);
    found->second -= allowance_;
    if (found->second == absl::ZeroDuration()) writers_->needed_.erase(found);
  }
  writers_->count_.fetch_sub(1);
}

absl::Duration SlowWriters::TimeNeededIn(const Claims& claims) const {
  absl::Duration longest;
  if (empty()) return longest;
  const storage::MutexLock lock(&mutex_);
  for (const locks::IntentQueue::Claim& claim : claims) {
    const auto found = needed_.find(claim.key);
    if (found != needed_.end()) longest = std::max(longest, found->second);
  }
  return std::min(longest, kSlowWritersWaitMax);
}

}  // namespace repotxn::txn
