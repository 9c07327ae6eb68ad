// Writes one JSON line for each HTTP request. docs/server/running.md lists the fields.
//
// A thread of its own does the writing, so a slow destination never delays a request; lines that do
// not fit in its queue are dropped and counted. Thread-safe.
#ifndef REPOTXN_DAEMON_ACCESS_LOG_H_
#define REPOTXN_DAEMON_ACCESS_LOG_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/daemon/http/http_server.h"

namespace repotxn::daemon {

// Returns the line without a newline. It is printable ASCII, whatever the client sent.
std::string AccessLogLine(const FinishedRequest& finished, absl::Time now);

class AccessLog {
 public:
  // `destination` is a file to append to, or "-" for standard error. Returns kUnavailable if the
  // file cannot be opened.
  static absl::StatusOr<std::unique_ptr<AccessLog>> Open(const std::string& destination);
  // Writes the lines that are queued.
  ~AccessLog();

  void Write(const FinishedRequest& finished);
  // Opens the file again, for log rotation. After an error the previous file stays in use.
  absl::Status Reopen();
  int64_t dropped_lines() const;

 private:
  struct State;
  AccessLog();

  const std::unique_ptr<State> state_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_ACCESS_LOG_H_
