#include "storage/s3/s3_session.h"

#include <algorithm>
#include <stop_token>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/bucket/bucket_rules.h"
#include "storage/clock.h"
#include "storage/random.h"
#include "storage/status_macros.h"

namespace repotxn::storage {
namespace {

// This bounds the delay of a cancellation if libcurl had no descriptors for its wake-up.
constexpr absl::Duration kS3PollMax = absl::Milliseconds(500);

// AccessDenied is not among them, since a policy may deny single objects.
constexpr absl::string_view kS3CredentialErrors[] = {
    "ExpiredToken",         "InvalidAccessKeyId",    "InvalidToken",
    "RequestTimeTooSkewed", "SignatureDoesNotMatch", "TokenRefreshRequired"};

// Doubles from 25 ms to 1.6 s. Up to half is taken off at random, to spread the retries of nodes.
absl::Duration S3Backoff(int earlier_failures) {
  const absl::Duration full = absl::Milliseconds(25 << std::min(earlier_failures, 6));
  return full - full * static_cast<int64_t>(NextUint64(*SystemRandom()) % 500) / 1000;
}

}  // namespace

S3Session::S3Session(S3Client& client, CancellationToken cancel, absl::Duration patience)
    : client_(client),
      cancel_(std::move(cancel)),
      patience_(patience),
      connections_(client.TakeConnections()) {}

S3Session::~S3Session() {
  queue_.clear();
  client_.ReturnConnections(std::move(connections_));
}

void S3Session::Add(S3Request request, std::string buffer) {
  REPOTXN_DCHECK(queue_.size() < kS3ConnectionsPerCall);
  Exchange& exchange = queue_.emplace_back();
  buffer.clear();
  buffer.reserve(static_cast<size_t>(request.size));
  exchange.reply.body = std::move(buffer);
  exchange.request = std::move(request);
  exchange.due = exchange.progressed = now_;
}

absl::Status S3Session::Step() {
  if (cancel_.stop_requested()) LongCommand::NoteRequest(/*was_answered=*/false);
  REPOTXN_RETURN_IF_ERROR(CheckNotCancelled(cancel_));
  absl::Duration wait = kS3PollMax;
  for (Exchange& exchange : queue_) {
    if (exchange.is_done) continue;
    if (exchange.attempt == nullptr && exchange.due <= now_) BeginAttempt(exchange);
    wait = std::clamp(exchange.due - now_, absl::ZeroDuration(), wait);
  }

  CURLM* const multi = connections_.get();
  const std::stop_callback waker(cancel_, [multi] { curl_multi_wakeup(multi); });
  const absl::Duration began = MonotonicNow();
  const int milliseconds = static_cast<int>(absl::ToInt64Milliseconds(wait)) + 1;
  CURLMcode result = curl_multi_poll(multi, nullptr, 0, milliseconds, nullptr);
  int running = 0;
  if (result == CURLM_OK) result = curl_multi_perform(multi, &running);
  now_ += MonotonicNow() - began;
  if (result != CURLM_OK) {
    return client_.Located("", absl::UnavailableError(curl_multi_strerror(result)));
  }

  S3Attempt::CollectResults(multi);
  for (Exchange& exchange : queue_) {
    if (exchange.attempt != nullptr) REPOTXN_RETURN_IF_ERROR(WatchAttempt(exchange));
  }
  return absl::OkStatus();
}

// A firewall may have dropped the connection, so a silent request is soon repeated on a new one.
// The bucket may also be slow, so later attempts get the full time, unless they can resume.
absl::Duration S3Session::StallLimit(const Exchange& exchange) const {
  if (exchange.request.is_slow) return patience_;
  const absl::Duration full = std::min(patience_, client_.patience());
  return exchange.was_silent && !exchange.request.is_download() ? full : full / 2;
}

void S3Session::BeginAttempt(Exchange& exchange) {
  exchange.attempt = std::make_unique<S3Attempt>(&client_, connections_.get(), &exchange.request,
                                                 &exchange.reply, exchange.needs_new_connection);
  exchange.position = exchange.attempt->position();
  exchange.due = std::min(now_ + StallLimit(exchange), exchange.progressed + patience_);
}

absl::Status S3Session::WatchAttempt(Exchange& exchange) {
  const int64_t position = exchange.attempt->position();
  if (std::exchange(exchange.position, position) != position) {
    exchange.due = now_ + StallLimit(exchange);
  }
  if (position > exchange.furthest) {
    exchange.furthest = position;
    exchange.progressed = now_;
    exchange.failures = 0;
    exchange.last_error = absl::OkStatus();
  }

  S3Outcome outcome;
  if (exchange.attempt->has_ended()) {
    outcome = exchange.attempt->Conclude();
  } else if (now_ < exchange.due) {
    return absl::OkStatus();
  } else if (!exchange.request.is_download() || position < exchange.request.size) {
    // The last attempt may have had almost no time, so an earlier error says more.
    outcome = {exchange.last_error, true};
    outcome.status.Update(
        absl::UnavailableError(absl::StrCat("no answer for ", absl::FormatDuration(patience_))));
    outcome.needs_new_connection = true;
    // What cannot resume starts over, and so does its patience, but only once.
    if (!std::exchange(exchange.was_silent, true) && !exchange.request.is_download() &&
        exchange.failures == 0) {
      exchange.progressed = now_;
    }
  }
  exchange.attempt.reset();
  exchange.is_done = outcome.status.ok();
  if (exchange.is_done) {
    LongCommand::NoteRequest(/*was_answered=*/true);
    return absl::OkStatus();
  }

  exchange.needs_new_connection = outcome.needs_new_connection;
  exchange.last_error = outcome.status;
  exchange.due = now_ + S3Backoff(exchange.failures++);
  if (outcome.is_transient && exchange.due < exchange.progressed + patience_) {
    return absl::OkStatus();
  }
  LongCommand::NoteRequest(/*was_answered=*/!outcome.is_transient);
  error_code_ = outcome.code;
  const absl::Status error = client_.Located(exchange.request.name, outcome.status);
  return std::ranges::count(kS3CredentialErrors, error_code_) > 0 ? BlameCredentials(error) : error;
}

absl::StatusOr<S3Reply> S3Session::TakeOldest() {
  REPOTXN_DCHECK(!queue_.empty());
  while (!is_oldest_done()) REPOTXN_RETURN_IF_ERROR(Step());
  S3Reply reply = std::move(queue_.front().reply);
  queue_.pop_front();
  return reply;
}

absl::StatusOr<S3Reply> S3Session::Send(S3Request request) {
  REPOTXN_DCHECK(queue_.empty());
  Add(std::move(request));
  return TakeOldest();
}

}  // namespace repotxn::storage
