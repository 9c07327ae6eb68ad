#include "daemon/byte_pipe.h"

#include <algorithm>

#include "absl/cleanup/cleanup.h"
#include "absl/time/clock.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {

absl::Status BytePipe::Wait(absl::Time deadline) {
  const absl::Duration left = deadline - absl::Now();
  if (left <= absl::ZeroDuration()) return absl::DeadlineExceededError("the request timed out");
  changed_.WaitFor(&mutex_, left);
  return absl::OkStatus();
}

absl::Status BytePipe::Write(absl::string_view bytes, absl::Time deadline) {
  storage::MutexLock lock(&mutex_);
  is_writing_ = true;
  const auto end = absl::MakeCleanup([this]() ABSL_NO_THREAD_SAFETY_ANALYSIS { is_writing_ = false; });
  while (!bytes.empty()) {
    if (!broken_.ok()) return broken_;
    const size_t held = buffer_.size() - consumed_;
    if (held >= bytes_max_) {
      REPOTXN_RETURN_IF_ERROR(Wait(deadline));
      continue;
    }
    if (consumed_ > 0) {
      buffer_.erase(0, consumed_);
      consumed_ = 0;
    }
    const absl::string_view piece = bytes.substr(0, bytes_max_ - held);
    buffer_.append(piece.data(), piece.size());
    bytes.remove_prefix(piece.size());
    changed_.SignalAll();
  }
  return broken_;
}

void BytePipe::FillSilence(absl::string_view filler, absl::Duration silence) {
  storage::MutexLock lock(&mutex_);
  filler_ = std::string(filler.data(), filler.size());
  silence_ = silence;
  filled_from_ = absl::Now();
  changed_.SignalAll();
}

absl::StatusOr<size_t> BytePipe::Read(absl::Span<char> out, absl::Time deadline) {
  const absl::Time begun = absl::Now();
  storage::MutexLock lock(&mutex_);
  while (true) {
    if (!broken_.ok()) return broken_;
    const size_t held = buffer_.size() - consumed_;
    if (held > 0) {
      const size_t size = std::min(out.size(), held);
      std::copy_n(buffer_.data() + consumed_, size, out.data());
      consumed_ += size;
      changed_.SignalAll();
      return size;
    }
    if (is_closed_) return size_t{0};
    const bool has_filler = !filler_.empty() && !is_writing_;
    const absl::Time filled_at = has_filler ? std::max(begun, filled_from_) + silence_ : absl::InfiniteFuture();
    if (filled_at <= absl::Now()) {
      buffer_ = filler_;
      consumed_ = 0;
      continue;
    }
    // Not the deadline when the filler comes first: then there is another look.
    if (absl::Status waited = Wait(std::min(deadline, filled_at)); !waited.ok() && deadline <= filled_at) return waited;
  }
}

void BytePipe::Close() {
  storage::MutexLock lock(&mutex_);
  is_closed_ = true;
  changed_.SignalAll();
}

void BytePipe::Break(absl::Status reason) {
  storage::MutexLock lock(&mutex_);
  if (broken_.ok()) broken_ = std::move(reason);
  changed_.SignalAll();
}

}  // namespace repotxn::daemon
