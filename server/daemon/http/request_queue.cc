#include "server/daemon/http/request_queue.h"

#include <utility>

#include "storage/base/check.h"

namespace repotxn::daemon {

RequestQueue::RequestQueue(const std::vector<LaneLimits>& lanes, int running_max, int waiting_max)
    : running_max_(running_max), waiting_max_(static_cast<size_t>(waiting_max)) {
  for (const LaneLimits& limits : lanes) lanes_.push_back({limits});
}

std::optional<RequestQueue::Ticket> RequestQueue::Add(size_t lane, std::function<void()> start) {
  Lane& chosen = lanes_.at(lane);
  const Ticket ticket = next_ticket_++;
  if (HasRoom(chosen)) {
    REPOTXN_DCHECK(chosen.waiting.empty());
    Count(chosen, 1);
    start();
  } else if (chosen.waiting.size() < waiting_max_) {
    chosen.waiting.emplace(ticket, std::move(start));
  } else {
    return std::nullopt;
  }
  return ticket;
}

void RequestQueue::Finish(size_t lane) {
  Count(lanes_.at(lane), -1);
  Lane* oldest = nullptr;
  for (Lane& other : lanes_) {
    if (other.waiting.empty() || !HasRoom(other)) continue;
    if (oldest == nullptr || other.waiting.begin()->first < oldest->waiting.begin()->first) {
      oldest = &other;
    }
  }
  if (oldest == nullptr) return;
  Count(*oldest, 1);
  oldest->waiting.extract(oldest->waiting.begin()).mapped()();
}

int RequestQueue::waiting() const {
  size_t count = 0;
  for (const Lane& lane : lanes_) count += lane.waiting.size();
  return static_cast<int>(count);
}

bool RequestQueue::HasRoom(const Lane& lane) const {
  return lane.running < lane.limits.running_max &&
         (lane.limits.is_reserved || running_ < running_max_);
}

void RequestQueue::Count(Lane& lane, int change) {
  lane.running += change;
  if (!lane.limits.is_reserved) running_ += change;
  REPOTXN_DCHECK(lane.running >= 0 && running_ >= 0);
}

}  // namespace repotxn::daemon
