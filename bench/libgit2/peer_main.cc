// libgit2's side of libgit2_bench. It is a separate program because repotxn links the system's
// libgit2, whose version and global options must stay as they are.
//
// It answers each command on its standard input with one line:
//
//   version                           the version of libgit2
//   open "DIRECTORY" SETUP WORKLOAD   nothing; the other two commands need this one first
//   answers COUNT                     the digests of the next COUNT requests of each thread
//   run NANOSECONDS                   the requests done, and the elapsed and CPU nanoseconds
#include <git2.h>

#include <ctime>
#include <iomanip>
#include <iostream>
#include <memory>
#include <string>

#include "absl/strings/str_join.h"
#include "bench/libgit2/peer_host.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

absl::Status ObeyCommands() {
  std::unique_ptr<Host> host;
  for (std::string command; std::cin >> command; std::cout << std::endl) {
    std::string directory;
    Workload workload;
    int64_t number = 0;
    if (command == "version") {
      int major = 0, minor = 0, patch = 0;
      git_libgit2_version(&major, &minor, &patch);
      std::cout << major << '.' << minor << '.' << patch;
    } else if (command == "open" && std::cin >> std::quoted(directory) >> number >> workload) {
      host = NewLibgit2Host(workload, static_cast<Libgit2Setup>(number), directory);
    } else if (command == "answers" && host && std::cin >> number) {
      REPOTXN_ASSIGN_OR_RETURN(const AnswerDigests digests, host->Answers(number));
      std::cout << absl::StrJoin(digests, " ");
    } else if (command == "run" && host && std::cin >> number) {
      const std::clock_t before = std::clock();
      const LoadResult result = host->Run(absl::Nanoseconds(number));
      const absl::Duration cpu = absl::Seconds(std::clock() - before) / CLOCKS_PER_SEC;
      REPOTXN_RETURN_IF_ERROR(result.status);
      std::cout << result.done << ' ' << absl::ToInt64Nanoseconds(result.elapsed) << ' '
                << absl::ToInt64Nanoseconds(cpu);
    } else {
      return absl::InvalidArgumentError("unexpected command: " + command);
    }
  }
  return absl::OkStatus();
}

}  // namespace
}  // namespace repotxn::bench

int main() {
  const absl::Status status = repotxn::bench::ObeyCommands();
  if (!status.ok()) std::cerr << "libgit2_peer: " << status << '\n';
  return status.ok() ? 0 : 1;
}
