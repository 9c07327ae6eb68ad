// Owned descriptors and the few calls on pipes and sockets that the code above needs, so that it
// includes no system header.
//
// Thread-safety: functions are Thread-safe; OwnedDescriptor is Externally synchronised by its
// owner.
#ifndef REPOTXN_STORAGE_DESCRIPTOR_H_
#define REPOTXN_STORAGE_DESCRIPTOR_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "storage/owned_descriptor.h"

namespace repotxn::storage {

struct Pipe {
  OwnedDescriptor reader;
  OwnedDescriptor writer;
};
// Descriptors that the process may have; its children inherit the limit.
int64_t DescriptorsMax();
// Raises that as far as the system allows, to 65,536 at most: there are programs, hooks among them, that close every number up to
// it when they start. For a server's main().
void RaiseDescriptorsMax();

// Both ends are close-on-exec. kResourceExhausted when descriptors ran out.
absl::StatusOr<Pipe> MakePipe();
// The capacity of a new pipe, which grows with the size of a page.
size_t DefaultPipeBytes();
// A null device opened for reading and writing.
absl::StatusOr<OwnedDescriptor> OpenNullDevice();

// Reads at least one byte, at most out.size(); waits for it also on a non-blocking descriptor. 0 is
// the end.
absl::StatusOr<size_t> ReadDescriptor(int fd, absl::Span<char> out);
// Writes all of `data`; waits also on a non-blocking descriptor. A reader that is gone gives
// kUnavailable (EPIPE); no SIGPIPE reaches the process.
absl::Status WriteDescriptor(int fd, absl::string_view data);
// Writes what a non-blocking descriptor takes now; 0 when it takes nothing. Errors as above.
absl::StatusOr<size_t> WriteSomeDescriptor(int fd, absl::string_view data);
// Whether a read would not block (data or the end) before `timeout` has passed.
absl::StatusOr<bool> WaitReadable(int fd, absl::Duration timeout);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_DESCRIPTOR_H_
