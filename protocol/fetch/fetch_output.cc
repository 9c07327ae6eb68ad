#include "protocol/fetch/fetch_output.h"

#include "absl/strings/str_cat.h"
#include "protocol/fetch/fetch_relay.h"
#include "storage/base/thread.h"
#include "storage/log.h"
#include "storage/os/descriptor.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

// Any empty pipe takes this much without blocking.
constexpr size_t kUnblockedInputBytes = 4096;

}  // namespace

ChildFetchOutput::~ChildFetchOutput() {
  if (child_ != nullptr) child_->KillGroup();
  if (feeder_.joinable()) feeder_.join();
}

absl::Status ChildFetchOutput::Start() {
  auto started = start_();
  if (!started.ok()) {
    storage::LogWarning(absl::StrCat("upload-pack did not start: ", started.status().message()));
    return absl::InternalError("git upload-pack did not start");
  }
  child_ = *std::move(started);
  const auto feed = [this] {
    if (!input_.empty()) {
      IgnoreBecause(storage::WriteDescriptor(child_->stdin_descriptor(), input_),
                    "a child that ended early says why on its output");
    }
    child_->CloseStdin();
  };
  if (input_.size() <= kUnblockedInputBytes) {
    feed();
  } else {
    // The child may answer before it has read everything, so both directions run at once.
    absl::Status feeding = storage::StartThread(&feeder_, feed);
    if (!feeding.ok()) child_.reset();
    return feeding;
  }
  return absl::OkStatus();
}

absl::StatusOr<size_t> ChildFetchOutput::Read(absl::Span<char> buffer, absl::Time deadline) {
  if (child_ == nullptr) REPOTXN_RETURN_IF_ERROR(Start());
  reader_.LetCollect();
  REPOTXN_RETURN_IF_ERROR(AwaitChild(child_->stdout_descriptor(), deadline));
  REPOTXN_ASSIGN_OR_RETURN(const size_t size, reader_.Read(child_->stdout_descriptor(), buffer));
  mask_.Apply(buffer.first(size));
  if (size > 0) return size;
  // Only the exit status tells a complete response from a partial one.
  REPOTXN_RETURN_IF_ERROR(AwaitChild(child_->exit_descriptor(), deadline));
  REPOTXN_RETURN_IF_ERROR(child_->Wait(absl::Seconds(1)).status());
  REPOTXN_RETURN_IF_ERROR(CheckExit(*child_));
  return 0;
}

}  // namespace repotxn::protocol
