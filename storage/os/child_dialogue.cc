#include "storage/os/child_dialogue.h"

#include <fcntl.h>
#include <poll.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstdint>

#include "storage/base/errno_status.h"
#include "storage/clock.h"
#include "storage/status_macros.h"

namespace repotxn::storage {
namespace {

constexpr absl::Duration kDialogueCancelPoll = absl::Milliseconds(100);

class DialogueLoop {
 public:
  DialogueLoop(ChildProcess& child, ChildDialogue* dialogue) : child_(child), dialogue_(dialogue) {}

  // Waits up to `wait` for the child or a pipe, and serves those that are ready.
  absl::Status Step(absl::Duration wait) {
    const bool has_input = sent_ < dialogue_->input.size();
    if (has_ended_ || (!has_input && !dialogue_->expects_more_input)) child_.CloseStdin();
    // poll() skips negative descriptors.
    std::vector<pollfd> items = {{has_ended_ ? -1 : child_.exit_descriptor(), POLLIN, 0},
                                 {has_input ? child_.stdin_descriptor() : -1, POLLOUT, 0}};
    for (const ChildDialogue::Output& output : dialogue_->outputs) {
      items.push_back({output.pipe.get(), POLLIN, 0});
    }
    const int64_t wait_ms = std::clamp<int64_t>(absl::ToInt64Milliseconds(wait), 1, INT_MAX);
    if (poll(items.data(), items.size(), static_cast<int>(wait_ms)) < 0 && errno != EINTR) {
      return ErrnoStatus(errno, "poll child");
    }
    has_ended_ |= items[0].revents != 0;
    if (items[1].revents != 0) Send();
    for (size_t i = 0; i < dialogue_->outputs.size(); ++i) {
      if (items[i + 2].revents != 0) REPOTXN_RETURN_IF_ERROR(Receive(dialogue_->outputs[i]));
    }
    return absl::OkStatus();
  }

  bool has_ended() const { return has_ended_; }
  bool has_open_output() const {
    return std::any_of(dialogue_->outputs.begin(), dialogue_->outputs.end(),
                       [](const ChildDialogue::Output& output) { return output.pipe.is_open(); });
  }

 private:
  void Send() {
    const absl::StatusOr<size_t> size = WriteSomeDescriptor(
        child_.stdin_descriptor(), absl::string_view(dialogue_->input).substr(sent_));
    if (size.ok()) {
      sent_ += *size;
    } else {
      child_.CloseStdin();  // The child has stopped reading.
    }
  }

  absl::Status Receive(ChildDialogue::Output& output) {
    REPOTXN_ASSIGN_OR_RETURN(const size_t size,
                             ReadDescriptor(output.pipe.get(), absl::MakeSpan(buffer_)));
    if (size == 0) output.pipe.Reset();
    output.take(absl::string_view(buffer_.data(), size));
    return absl::OkStatus();
  }

  ChildProcess& child_;
  ChildDialogue* const dialogue_;
  // The capacity of a pipe, so that one read takes all that an ended child has left.
  std::vector<char> buffer_ = std::vector<char>(DefaultPipeBytes());
  size_t sent_ = 0;
  bool has_ended_ = false;
};

}  // namespace

absl::StatusOr<ExitStatus> Converse(ChildProcess& child, ChildDialogue* dialogue,
                                    absl::Duration timeout, absl::Duration linger) {
  if (fcntl(child.stdin_descriptor(), F_SETFL, O_NONBLOCK) != 0) {
    return ErrnoStatus(errno, "prepare a child's input");
  }
  Clock* const clock = Clock::System();
  DialogueLoop loop(child, dialogue);
  absl::Duration end = clock->Monotonic() + timeout;
  while (!loop.has_ended()) {
    const absl::Duration left = end - clock->Monotonic();
    if (left <= absl::ZeroDuration()) return absl::DeadlineExceededError("child process timed out");
    if (dialogue->cancellation.stop_requested()) return absl::CancelledError("cancelled");
    REPOTXN_RETURN_IF_ERROR(loop.Step(
        dialogue->cancellation.stop_possible() ? std::min(left, kDialogueCancelPoll) : left));
  }
  end = clock->Monotonic() + linger;
  for (absl::Duration left = linger; loop.has_open_output() && left >= absl::ZeroDuration();
       left = end - clock->Monotonic()) {
    REPOTXN_RETURN_IF_ERROR(loop.Step(left));
  }
  return child.Wait(absl::ZeroDuration());
}

}  // namespace repotxn::storage
