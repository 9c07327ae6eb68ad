// Decides when requests may run. Each lane has its own concurrency limit and a bounded FIFO queue,
// so that a burst of clones does not delay pushes or health checks. Thread-compatible.
#ifndef REPOTXN_DAEMON_REQUEST_QUEUE_H_
#define REPOTXN_DAEMON_REQUEST_QUEUE_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <vector>

namespace repotxn::daemon {

struct LaneLimits {
  int running_max = 0;
  // Whether the lane may run when the limit on all requests is reached.
  bool is_reserved = false;
};

class RequestQueue {
 public:
  using Ticket = uint64_t;

  // `running_max` applies to all lanes that are not reserved, and `waiting_max` to each lane.
  RequestQueue(const std::vector<LaneLimits>& lanes, int running_max, int waiting_max);

  // Calls `start` now, or from a later Finish(). Returns nothing if the lane's queue is full.
  std::optional<Ticket> Add(size_t lane, std::function<void()> start);
  bool IsWaiting(size_t lane, Ticket ticket) const {
    return lanes_.at(lane).waiting.contains(ticket);
  }
  // Removes a request if it still waits.
  void Cancel(size_t lane, Ticket ticket) { lanes_.at(lane).waiting.erase(ticket); }
  // Reports the end of a started request, and starts the oldest one that now fits.
  void Finish(size_t lane);

  int waiting() const;

 private:
  struct Lane {
    LaneLimits limits;
    int running = 0;
    std::map<Ticket, std::function<void()>> waiting = {};
  };

  bool HasRoom(const Lane& lane) const;
  void Count(Lane& lane, int change);

  const int running_max_;
  const size_t waiting_max_;
  std::vector<Lane> lanes_;
  int running_ = 0;
  Ticket next_ticket_ = 0;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_REQUEST_QUEUE_H_
