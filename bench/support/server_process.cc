#include "bench/support/server_process.h"

#include <unistd.h>

#include <csignal>
#include <fstream>

#include "absl/strings/numbers.h"
#include "storage/status_macros.h"

// Linters parse this file without the flags of the benchmarks.
#ifndef REPOTXND_PATH
#define REPOTXND_PATH "repotxnd"
#endif

namespace repotxn::bench {

absl::StatusOr<ServerProcess> ServerProcess::Start(const std::string& store,
                                                   const std::vector<std::string>& flags) {
  storage::ChildOptions options;
  options.argv = {REPOTXND_PATH, "serve", "--store", store, "--listen", "127.0.0.1:0"};
  options.argv.insert(options.argv.end(), flags.begin(), flags.end());
  options.environment = {"PATH=/usr/local/bin:/usr/bin:/bin"};
  options.stdout_stream = storage::ChildStream::NewPipe();
  options.stderr_stream = storage::ChildStream::To(STDERR_FILENO);
  ServerProcess server;
  REPOTXN_ASSIGN_OR_RETURN(server.child_, storage::ChildProcess::Start(options));
  const auto line = storage::DescriptorReader(server.child_->stdout_descriptor()).ReadLine(1000);
  if (!line.ok() || !absl::SimpleAtoi(line->substr(line->rfind(':') + 1), &server.port_)) {
    return absl::UnavailableError("repotxnd did not start");
  }
  return server;
}

absl::Status ServerProcess::Stop() {
  kill(pid(), SIGTERM);
  REPOTXN_ASSIGN_OR_RETURN(const storage::ExitStatus ended, child_->Wait(absl::Minutes(1)));
  return ended.ok() ? absl::OkStatus()
                    : absl::UnknownError("repotxnd ended with " + ended.ToString());
}

double ProcessStatus(int pid, const std::string& field) {
  std::ifstream status("/proc/" + std::to_string(pid) + "/status");
  for (std::string line; std::getline(status, line);) {
    if (line.starts_with(field + ":")) return std::stod(line.substr(field.size() + 1));
  }
  return 0;
}

}  // namespace repotxn::bench
