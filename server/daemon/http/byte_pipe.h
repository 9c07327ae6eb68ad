// A bounded pipe of bytes between two threads of this process.
//
// Carries a body from the thread that reads the connection to the thread that runs the handler, and
// the answer back; the bound is what keeps a slow end from filling the memory.
//
// With a Spool, the pipe overflows into a file, so that the faster end need not wait. One end may use
// the Try calls, which never wait for the other.
//
// Thread-safe: one writer and one reader; Close and Break from anywhere.
#ifndef REPOTXN_DAEMON_BYTE_PIPE_H_
#define REPOTXN_DAEMON_BYTE_PIPE_H_

#include <cstddef>
#include <functional>
#include <string>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "server/daemon/http/spool.h"
#include "storage/base/sync.h"

namespace repotxn::daemon {

class BytePipe {
 public:
  // Holds at most `bytes_max` bytes, at least one.
  explicit BytePipe(size_t bytes_max) : BytePipe(bytes_max, nullptr, nullptr) {}
  // `spool` may be null and must outlive the pipe. After a Try call has come up short, `wake` is
  // called once when it is worth repeating; it must not call the pipe.
  BytePipe(size_t bytes_max, Spool* spool, std::function<void()> wake)
      : wake_(std::move(wake)), buffer_(bytes_max, spool) {}

  // Hands over all of `bytes`, waiting for room. kDeadlineExceeded when that takes beyond
  // `deadline`; the reason of Break() when it was called.
  absl::Status Write(absl::string_view bytes, absl::Time deadline) ABSL_LOCKS_EXCLUDED(mutex_);
  // Waits for at least one byte. 0: closed and empty.
  absl::StatusOr<size_t> Read(absl::Span<char> out, absl::Time deadline)
      ABSL_LOCKS_EXCLUDED(mutex_);

  // Returns how much of `bytes` there was room for.
  absl::StatusOr<size_t> TryWrite(absl::string_view bytes) ABSL_LOCKS_EXCLUDED(mutex_);
  struct Piece {
    size_t size = 0;
    bool is_last = false;  // The pipe is now closed and empty.
    // With no bytes: when the filler is due.
    absl::Duration retry_after = absl::InfiniteDuration();
  };
  absl::StatusOr<Piece> TryRead(absl::Span<char> out) ABSL_LOCKS_EXCLUDED(mutex_);

  // Whether a Write() can only continue once something is read. `wake` is called when that begins.
  bool IsWriterBlocked() ABSL_LOCKS_EXCLUDED(mutex_);

  // From now on a reader that has waited for `silence` gets `filler` instead, though never within what one Write() hands over.
  // Empty: no more of it.
  void FillSilence(absl::string_view filler, absl::Duration silence) ABSL_LOCKS_EXCLUDED(mutex_);

  // The writer has finished; what is inside can still be read. Idempotent.
  void Close() ABSL_LOCKS_EXCLUDED(mutex_);
  // Both ends fail with `reason` from now on, also those that wait. The first reason stays.
  void Break(absl::Status reason) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  // Waits for a change; kDeadlineExceeded when `deadline` has passed.
  absl::Status Wait(absl::Time deadline) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::StatusOr<Piece> Take(absl::Span<char> out) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void NoteChange() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::function<void()> wake_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar changed_;
  SpoolBuffer buffer_ ABSL_GUARDED_BY(mutex_);
  // How long Write() may still wait for the reader before it uses a file.
  absl::Duration patience_ ABSL_GUARDED_BY(mutex_) = absl::Milliseconds(50);
  bool is_writer_blocked_ ABSL_GUARDED_BY(mutex_) = false;
  bool needs_wake_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_closed_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_writing_ ABSL_GUARDED_BY(mutex_) = false;
  std::string filler_ ABSL_GUARDED_BY(mutex_);
  absl::Duration silence_ ABSL_GUARDED_BY(mutex_);
  std::string unread_filler_ ABSL_GUARDED_BY(mutex_);
  absl::Time silent_since_ ABSL_GUARDED_BY(mutex_);
  absl::Status broken_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_BYTE_PIPE_H_
