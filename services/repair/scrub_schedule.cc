#include "services/repair/scrub_schedule.h"

#include <algorithm>

#include "storage/base/check.h"

namespace repotxn::txn {
namespace {

constexpr int kScrubDoublingsMax = 10;  // From one second to 17 minutes.
constexpr int kScrubRetryCostFactor = 10;
constexpr int kFalseAlarmCostFactor = 100;
constexpr int kWaitingDiscount = 5;

// The place of `id` in the id space, in [0, 1).
double FractionOfIdSpace(const RepositoryId& id) {
  double fraction = 0;
  for (size_t i = 6; i-- > 0;) fraction = (fraction + static_cast<uint8_t>(id.bytes()[i])) / 256;
  return fraction;
}

}  // namespace

absl::Duration ScrubCost(absl::Duration elapsed, absl::Duration cpu_time) {
  return std::max(std::min(cpu_time, elapsed), elapsed / kWaitingDiscount);
}

bool ScrubPass::IsInitial(const std::optional<RepositoryId>& next) const {
  return initial_left_ > 0 && (!has_wrapped_ || (next && *next <= first_cursor_));
}

absl::Duration ScrubPass::DueAt(const std::optional<RepositoryId>& next) const {
  REPOTXN_DCHECK(!next || cursor_ < *next);
  if (IsInitial(next)) return reached_at_;
  return reached_at_ +
         interval_ * ((next ? FractionOfIdSpace(*next) : 1) - FractionOfIdSpace(cursor_));
}

void ScrubPass::Advance(const std::optional<RepositoryId>& next) {
  reached_at_ = DueAt(next);
  initial_left_ = IsInitial(next) ? initial_left_ - (next ? 1 : 0) : 0;
  has_wrapped_ = has_wrapped_ || !next;
  cursor_ = next.value_or(RepositoryId());
}

void ScrubQueue::Add(const Task& task, absl::Duration due) {
  if (const auto known = tasks_.find(task.id); known != tasks_.end()) {
    Task& queued = known->second.first;
    // A pending comparison has read no packs, so its backoff is no reason to wait. Neither is a
    // false alarm, once there is proof of damage.
    const bool is_urgent = queued.reason == Reason::kUncompared || task.reason == Reason::kDamaged;
    if (!is_urgent || task.reason <= queued.reason) {
      queued.reason = std::max(queued.reason, task.reason);
      return;
    }
    order_.erase({known->second.second, task.id});
    tasks_.erase(known);
  }
  // Comparisons pile up while other nodes are down. They leave room for suspicions.
  const size_t bound = task.reason == Reason::kUncompared ? kEntriesMax / 2 : kEntriesMax;
  if (tasks_.size() >= bound && task.reason != Reason::kDamaged) return;
  tasks_.emplace(task.id, std::pair(task, due));
  order_.emplace(due, task.id);
  REPOTXN_DCHECK(tasks_.size() == order_.size());
}

void ScrubQueue::Postpone(const Task& task, absl::Duration due) {
  Task merged = task;
  if (const auto known = tasks_.extract(task.id)) {
    merged.reason = std::max(task.reason, known.mapped().first.reason);
    order_.erase({known.mapped().second, task.id});
  }
  Add(merged, due);
}

void ScrubQueue::Retry(Task task, absl::Duration now, absl::Duration cost) {
  if (task.attempts == kScrubDoublingsMax && task.reason != Reason::kDamaged) return;
  const absl::Duration backoff = absl::Seconds(1 << task.attempts);
  task.attempts = std::min(task.attempts + 1, kScrubDoublingsMax);
  Postpone(task, now + std::max(backoff, kScrubRetryCostFactor * cost));
}

void ScrubQueue::CoolDown(const RepositoryId& id, absl::Duration now, absl::Duration cost) {
  Postpone({id, Reason::kCoolingDown},
           now + std::max(absl::Seconds(1), kFalseAlarmCostFactor * cost));
}

absl::Duration ScrubQueue::NextDue() const {
  return order_.empty() ? absl::InfiniteDuration() : order_.begin()->first;
}

std::optional<ScrubQueue::Task> ScrubQueue::TakeDue(absl::Duration now) {
  while (NextDue() <= now) {
    const Task task = tasks_.extract(order_.begin()->second).mapped().first;
    order_.erase(order_.begin());
    if (task.reason != Reason::kCoolingDown) return task;
  }
  return std::nullopt;
}

}  // namespace repotxn::txn
