// Answer of a push while it is being worked out: messages as they come, an empty frame when nothing
// has come for a while, the report at the end.
//
// Without side bands only the report is sent. A client that went away is no error: what was asked
// for is done anyway.
//
// Thread-safe.
#ifndef REPOTXN_PROTOCOL_BAND_WRITER_H_
#define REPOTXN_PROTOCOL_BAND_WRITER_H_

#include <optional>

#include "absl/base/thread_annotations.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "protocol/push/push_report.h"
#include "protocol/push/push_request.h"
#include "protocol/stream.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"

namespace repotxn::protocol {

class BandWriter {
 public:
  // `out` must be started and must outlive it.
  BandWriter(Stream& out, const PushCapabilities& capabilities,
             absl::Duration keep_alive_interval);

  // Text for people, as it is.
  void Progress(absl::string_view text) ABSL_LOCKS_EXCLUDED(mutex_);
  // From now on an empty frame goes out after each interval of silence.
  void StartTicking();
  // The end of the answer. Returns the first error of the stream.
  absl::Status Finish(const PushReport& report) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  void Send(absl::string_view bytes) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  Stream& out_;
  const PushCapabilities capabilities_;
  const absl::Duration interval_;
  // Held while a frame is written, so that frames of two threads do not mix. The pipe behind the
  // writer has a mutex of its own.
  storage::Mutex mutex_{storage::MutexRank::kRegistry};
  absl::Status status_ ABSL_GUARDED_BY(mutex_);
  std::optional<storage::Worker> ticker_;  // Only for a stream that sends no keep-alives itself.
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_BAND_WRITER_H_
