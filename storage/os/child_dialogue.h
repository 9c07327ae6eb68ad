// Exchanges data with a child process whose input may depend on its output.
#ifndef REPOTXN_STORAGE_CHILD_DIALOGUE_H_
#define REPOTXN_STORAGE_CHILD_DIALOGUE_H_

#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "storage/child_process.h"
#include "storage/os/descriptor.h"
#include "storage/wait_limit.h"

namespace repotxn::storage {

struct ChildDialogue {
  struct Output {
    // The read end of a pipe that the child writes to. Closed at the end of its data.
    OwnedDescriptor pipe;
    // Takes the data as it comes, and an empty view at the end.
    std::function<void(absl::string_view)> take;
  };

  // The child's standard input. Callbacks may append to it until they clear `expects_more_input`.
  std::string input;
  bool expects_more_input = false;
  std::vector<Output> outputs;
  CancellationToken cancellation;
};

// Feeds `child`, whose standard input must be a pipe, and reads its outputs until it has ended. A
// child need not read its input. If other processes keep an output open, it is read for `linger`
// longer and then left open in `*dialogue`.
//
// kDeadlineExceeded if the child still runs after `timeout`, and kCancelled soon after the
// dialogue's cancellation; it is not killed. Callbacks run on the calling thread.
absl::StatusOr<ExitStatus> Converse(ChildProcess& child, ChildDialogue* dialogue,
                                    absl::Duration timeout, absl::Duration linger);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_CHILD_DIALOGUE_H_
