// repotxnd as a child process, for measurements of its own memory and CPU time.
#ifndef REPOTXN_BENCH_SERVER_PROCESS_H_
#define REPOTXN_BENCH_SERVER_PROCESS_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "storage/child_process.h"

namespace repotxn::bench {

class ServerProcess {
 public:
  // Serves `store` on a free loopback port, and returns once it listens.
  static absl::StatusOr<ServerProcess> Start(const std::string& store,
                                             const std::vector<std::string>& flags);

  int pid() const { return child_->pid(); }
  int port() const { return port_; }
  // Sends SIGTERM and expects a clean exit, with no error in the log.
  absl::Status Stop();

 private:
  std::string ReadLog() const;

  std::string log_path_;
  std::unique_ptr<storage::ChildProcess> child_;
  int port_ = 0;
};

// Returns a number from /proc/PID/status, such as "Threads" or "VmRSS" (in KiB).
double ProcessStatus(int pid, const std::string& field);

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_SERVER_PROCESS_H_
