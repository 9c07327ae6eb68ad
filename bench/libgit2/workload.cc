#include "bench/libgit2/workload.h"

#include <iomanip>
#include <istream>
#include <ostream>

#include "absl/strings/str_cat.h"

namespace repotxn::bench {

int64_t Workload::RequestsToCompare() const {
  if (!writes()) return std::ssize(requests);
  return std::max(32 / threads, 2 * repositories_a_thread());
}

int Workload::RepositoryOf(int thread, int64_t number) const {
  const int each = repositories_a_thread();
  return (thread * each + static_cast<int>(number % each)) % repositories;
}

const HostRequest& Workload::RequestAt(int64_t number) const {
  return requests[static_cast<size_t>(number / repositories_a_thread()) % requests.size()];
}

std::ostream& operator<<(std::ostream& out, const Workload& workload) {
  out << static_cast<int>(workload.call) << ' ' << workload.threads << ' ' << workload.repositories
      << ' ' << workload.cache_bytes << ' ' << workload.requests.size() << '\n';
  for (const HostRequest& request : workload.requests) {
    out << std::quoted(request.commit) << ' ' << std::quoted(request.name) << '\n';
  }
  return out;
}

std::istream& operator>>(std::istream& in, Workload& workload) {
  int call = 0;
  size_t count = 0;
  in >> call >> workload.threads >> workload.repositories >> workload.cache_bytes >> count;
  workload.call = static_cast<HostCall>(call);
  workload.requests.resize(count);
  for (HostRequest& request : workload.requests) {
    in >> std::quoted(request.commit) >> std::quoted(request.name);
  }
  return in;
}

std::string BranchOfThread(int thread) { return absl::StrCat("refs/heads/t", thread); }

std::string NewRepositoryName(int thread, int64_t number) {
  return absl::StrCat("new-", thread, "-", number);
}

std::string NewFileContent(int thread, int64_t number) {
  std::string text;
  for (int line = 0; text.size() < 1000; ++line) {
    absl::StrAppend(&text, "This is line ", line, " of change ", number, " by thread ", thread,
                    ".\n");
  }
  return text;
}

}  // namespace repotxn::bench
