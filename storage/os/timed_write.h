// Writing with a timeout to a descriptor whose flags belong to somebody else.
#ifndef REPOTXN_STORAGE_TIMED_WRITE_H_
#define REPOTXN_STORAGE_TIMED_WRITE_H_

#include <cstddef>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace repotxn::storage {

// Writes a prefix of `data` to a socket, pipe or file, blocking or not, and returns its length: 0
// if there was no room within `timeout`. Raises no SIGPIPE. `fd` must have no other writer.
absl::StatusOr<size_t> WriteSomeWithin(int fd, absl::string_view data, absl::Duration timeout);

// Writes all of `data` unless that takes longer than `timeout`. It never fills more than half of a
// pipe, so that more important output still fits when nobody reads. Returns whether it succeeded.
bool WriteLeavingRoom(int fd, absl::string_view data, absl::Duration timeout);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_TIMED_WRITE_H_
