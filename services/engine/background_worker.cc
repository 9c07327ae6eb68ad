#include "services/engine/background_worker.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/log.h"

namespace repotxn::txn {
namespace {

constexpr absl::Duration kFailureLogInterval = absl::Seconds(10);
// A round costs about the same however often the same refs changed before it, so a busy store saves
// work by running fewer. The pause is this multiple of the last round's duration, between one
// interval and this many.
constexpr int kBusyPauseFactor = 4;

}  // namespace

void BackgroundWorker::Start(std::function<absl::Status()> round) {
  worker_.StartAtOpening([this, round = std::move(round)] { Loop(round); });
}

void BackgroundWorker::Loop(const std::function<absl::Status()>& round) {
  absl::Duration log_at;
  absl::Duration pause = interval_;
  while (worker_.Wait(pause)) {
    const absl::Duration begun = clock_->Monotonic();
    const absl::Status status = round();
    pause =
        std::max(interval_, kBusyPauseFactor * std::min(clock_->Monotonic() - begun, interval_));
    if (!status.ok() && clock_->Monotonic() >= log_at) {
      log_at = clock_->Monotonic() + kFailureLogInterval;
      storage::LogError(absl::StrCat("background work failed: ", status.message()));
    }
  }
}

absl::Status BackgroundWorker::failure() const {
  const storage::MutexLock lock(&mutex_);
  return failure_;
}

void BackgroundWorker::set_failure(absl::Status failure) {
  const storage::MutexLock lock(&mutex_);
  failure_ = std::move(failure);
}

}  // namespace repotxn::txn
