#include "storage/os/timed_write.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <climits>

#include "absl/time/clock.h"
#include "storage/base/errno_status.h"
#include "storage/clock.h"
#include "storage/os/descriptor.h"

namespace repotxn::storage {

absl::StatusOr<size_t> WriteSomeWithin(int fd, absl::string_view data, absl::Duration timeout) {
  const absl::Duration end = Clock::System()->Monotonic() + timeout;
  while (true) {
    const ssize_t sent = send(fd, data.data(), data.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
    if (sent >= 0) return static_cast<size_t>(sent);
    const bool is_socket = errno != ENOTSOCK;
    if (is_socket && errno != EAGAIN && errno != EINTR) return ErrnoStatus(errno, "send");

    const absl::Duration left =
        absl::Ceil(end - Clock::System()->Monotonic(), absl::Milliseconds(1));
    const int64_t wait_ms = std::clamp<int64_t>(absl::ToInt64Milliseconds(left), 0, INT_MAX);
    pollfd item = {fd, POLLOUT, 0};
    const int ready = poll(&item, 1, static_cast<int>(wait_ms));
    if (ready < 0 && errno != EINTR) return ErrnoStatus(errno, "poll");
    // A writable pipe has room for PIPE_BUF bytes; a longer write could block.
    if (ready > 0 && !is_socket) return WriteSomeDescriptor(fd, data.substr(0, PIPE_BUF));
    if (ready == 0 && wait_ms < INT_MAX) return 0;
  }
}

bool WriteLeavingRoom(int fd, absl::string_view data, absl::Duration timeout) {
  const absl::Duration end = Clock::System()->Monotonic() + timeout;
  const int capacity = fcntl(fd, F_GETPIPE_SZ);
  for (int unread = 0;
       capacity > 0 && ioctl(fd, FIONREAD, &unread) == 0 && unread > capacity / 2;) {
    if (Clock::System()->Monotonic() >= end) return false;
    absl::SleepFor(absl::Milliseconds(1));
  }
  while (!data.empty()) {
    const size_t size = WriteSomeWithin(fd, data, end - Clock::System()->Monotonic()).value_or(0);
    if (size == 0) return false;
    data.remove_prefix(size);
  }
  return true;
}

}  // namespace repotxn::storage
