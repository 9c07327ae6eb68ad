#include "server/daemon/http/byte_pipe.h"

#include <algorithm>

#include "absl/cleanup/cleanup.h"
#include "absl/time/clock.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

// A reader of 20 MB/s or more is waited for: a file would cost more than the wait.
constexpr absl::Duration kWaitPerByte = absl::Nanoseconds(50);
constexpr absl::Duration kPatienceMax = absl::Milliseconds(250);

}  // namespace

absl::Status BytePipe::Wait(absl::Time deadline) {
  const absl::Duration left = deadline - absl::Now();
  if (left <= absl::ZeroDuration()) return absl::DeadlineExceededError("the request timed out");
  changed_.WaitFor(&mutex_, left);
  return absl::OkStatus();
}

void BytePipe::NoteChange() {
  changed_.SignalAll();
  if (std::exchange(needs_wake_, false) && wake_) wake_();
}

absl::Status BytePipe::Write(absl::string_view bytes, absl::Time deadline) {
  storage::MutexLock lock(&mutex_);
  is_writing_ = true;
  const auto end = absl::MakeCleanup([this]() ABSL_NO_THREAD_SAFETY_ANALYSIS { is_writing_ = false; });
  while (!bytes.empty() && broken_.ok()) {
    const bool may_use_file = patience_ <= absl::ZeroDuration();
    if (const size_t size = buffer_.Put(bytes, may_use_file); size > 0) {
      bytes.remove_prefix(size);
      if (!may_use_file) patience_ = std::min(patience_ + kWaitPerByte * size, kPatienceMax);
      NoteChange();
      continue;
    }
    const absl::Time begun = absl::Now();
    if (may_use_file || deadline <= begun + patience_) {
      is_writer_blocked_ = true;
      if (wake_) wake_();
      const absl::Status waited = Wait(deadline);
      is_writer_blocked_ = false;
      REPOTXN_RETURN_IF_ERROR(waited);
    } else {
      changed_.WaitFor(&mutex_, patience_);
    }
    patience_ -= absl::Now() - begun;
  }
  return broken_;
}

absl::StatusOr<size_t> BytePipe::TryWrite(absl::string_view bytes) {
  storage::MutexLock lock(&mutex_);
  if (!broken_.ok()) return broken_;
  size_t written = 0;
  while (const size_t size = buffer_.Put(bytes.substr(written), /*may_use_file=*/true)) written += size;
  changed_.SignalAll();
  needs_wake_ = written < bytes.size();
  return written;
}

bool BytePipe::IsWriterBlocked() {
  storage::MutexLock lock(&mutex_);
  return is_writer_blocked_;
}

void BytePipe::FillSilence(absl::string_view filler, absl::Duration silence) {
  storage::MutexLock lock(&mutex_);
  filler_ = std::string(filler.data(), filler.size());
  silence_ = silence;
  silent_since_ = absl::Now();
  NoteChange();
}

absl::StatusOr<BytePipe::Piece> BytePipe::Take(absl::Span<char> out) {
  if (!broken_.ok()) return broken_;
  Piece piece;
  const absl::Time now = absl::Now();
  if (unread_filler_.empty() && buffer_.empty() && !is_closed_ && !is_writing_ && !filler_.empty()) {
    piece.retry_after = silent_since_ + silence_ - now;
    if (piece.retry_after <= absl::ZeroDuration()) unread_filler_ = filler_;
  }
  if (unread_filler_.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(piece.size, buffer_.Take(out));
  } else {
    piece.size = unread_filler_.copy(out.data(), out.size());
    unread_filler_.erase(0, piece.size);
  }
  piece.is_last = is_closed_ && buffer_.empty() && unread_filler_.empty();
  if (piece.size > 0) {
    silent_since_ = now;
    NoteChange();
  }
  return piece;
}

absl::StatusOr<size_t> BytePipe::Read(absl::Span<char> out, absl::Time deadline) {
  storage::MutexLock lock(&mutex_);
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const Piece piece, Take(out));
    if (piece.size > 0 || piece.is_last) return piece.size;
    const absl::Time filled_at = absl::Now() + piece.retry_after;
    // Not the deadline when the filler comes first: then there is another look.
    if (absl::Status waited = Wait(std::min(deadline, filled_at)); !waited.ok() && deadline <= filled_at) return waited;
  }
}

absl::StatusOr<BytePipe::Piece> BytePipe::TryRead(absl::Span<char> out) {
  storage::MutexLock lock(&mutex_);
  needs_wake_ = false;
  absl::StatusOr<Piece> piece = Take(out);
  needs_wake_ = piece.ok() && piece->size == 0 && !piece->is_last;
  return piece;
}

void BytePipe::Close() {
  storage::MutexLock lock(&mutex_);
  is_closed_ = true;
  NoteChange();
}

void BytePipe::Break(absl::Status reason) {
  storage::MutexLock lock(&mutex_);
  if (broken_.ok()) broken_ = std::move(reason);
  NoteChange();
}

}  // namespace repotxn::daemon
