#include "bench/support/server_process.h"

#include <fcntl.h>
#include <unistd.h>

#include <csignal>
#include <fstream>
#include <sstream>
#include <utility>

#include "absl/strings/numbers.h"
#include "bench/support/logged_errors.h"
#include "storage/os/descriptor.h"
#include "storage/status_macros.h"
#include "tests/support/descriptor_reader.h"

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
  ServerProcess server;
  server.log_path_ = store + ".log";
  const int log = open(server.log_path_.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
  if (log < 0) return absl::UnavailableError("cannot create " + server.log_path_);
  options.stderr_stream = storage::ChildStream::To(log);
  auto child = storage::ChildProcess::Start(options);
  close(log);
  REPOTXN_ASSIGN_OR_RETURN(server.child_, std::move(child));
  const auto line = testing::DescriptorReader(server.child_->stdout_descriptor()).ReadLine(1000);
  if (!line.ok() || !absl::SimpleAtoi(line->substr(line->rfind(':') + 1), &server.port_)) {
    return absl::UnavailableError("repotxnd did not start: " + server.ReadLog());
  }
  return server;
}

absl::Status ServerProcess::Stop() {
  kill(pid(), SIGTERM);
  REPOTXN_ASSIGN_OR_RETURN(const storage::ExitStatus ended, child_->Wait(absl::Minutes(1)));
  REPOTXN_RETURN_IF_ERROR(CheckLogOfChild(ReadLog()));
  return ended.ok() ? absl::OkStatus()
                    : absl::UnknownError("repotxnd ended with " + ended.ToString());
}

std::string ServerProcess::ReadLog() const {
  std::ostringstream text;
  text << std::ifstream(log_path_).rdbuf();
  return text.str();
}

double ProcessStatus(int pid, const std::string& field) {
  std::ifstream status("/proc/" + std::to_string(pid) + "/status");
  for (std::string line; std::getline(status, line);) {
    if (line.starts_with(field + ":")) return std::stod(line.substr(field.size() + 1));
  }
  return 0;
}

}  // namespace repotxn::bench
