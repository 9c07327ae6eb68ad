// Runs the requests of one call side by side on the calling thread, and retries them.
//
// Thread-compatible. The client must outlive the session.
#ifndef REPOTXN_STORAGE_S3_S3_SESSION_H_
#define REPOTXN_STORAGE_S3_S3_SESSION_H_

#include <deque>
#include <memory>
#include <string>

#include "storage/bucket/long_command.h"
#include "storage/s3/s3_attempt.h"
#include "storage/s3/s3_client.h"

namespace repotxn::storage {

class S3Session {
 public:
  S3Session(S3Client& client, const CancellationToken& cancel)
      : S3Session(client, cancel, LongCommand::Patience(client.patience())) {}
  S3Session(S3Client& client, CancellationToken cancel, absl::Duration patience);
  // Drops the unfinished requests.
  ~S3Session();

  // Queues a request, whose views must stay valid until it is taken. Its reply reuses the memory of
  // `buffer`.
  void Add(S3Request request, std::string buffer = "");
  size_t size() const { return queue_.size(); }

  // Waits until something happens to any request. An error is final, and ends the session's use.
  absl::Status Step();
  // S3's name for that error, or "".
  const std::string& error_code() const { return error_code_; }

  // What has arrived of the oldest request, if that is a download.
  absl::string_view oldest_content() const { return queue_.front().reply.body; }
  bool is_oldest_done() const { return queue_.front().is_done; }
  // Steps until the oldest request has succeeded, and removes it.
  absl::StatusOr<S3Reply> TakeOldest();

  // Add() and TakeOldest() for a single request.
  absl::StatusOr<S3Reply> Send(S3Request request);

 private:
  // A request with its attempts. All times are readings of `now_`.
  struct Exchange {
    S3Request request;
    S3Reply reply;
    std::unique_ptr<S3Attempt> attempt;  // Null during a backoff.
    bool is_done = false;
    absl::Duration due;  // The end of the backoff, or when the attempt counts as stalled.
    int64_t position = 0;
    // Progress means getting further than any earlier attempt did.
    int64_t furthest = 0;
    absl::Duration progressed;
    int failures = 0;  // Since then.
    absl::Status last_error;
    bool was_silent = false;  // An attempt has ended without an answer.
    bool needs_new_connection = false;
  };

  absl::Duration StallLimit(const Exchange& exchange) const;
  void BeginAttempt(Exchange& exchange);
  absl::Status WatchAttempt(Exchange& exchange);

  S3Client& client_;
  const CancellationToken cancel_;
  const absl::Duration patience_;
  S3Client::Connections connections_;
  std::deque<Exchange> queue_;
  // This clock runs only while we wait, so that a slow caller is not mistaken for a slow bucket.
  absl::Duration now_;
  std::string error_code_;
};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_S3_S3_SESSION_H_
