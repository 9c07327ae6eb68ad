#include "storage/os/usable_cpus.h"

#include <sched.h>

#include <algorithm>
#include <climits>
#include <cstdint>
#include <thread>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "storage/os/host_file.h"

namespace repotxn::storage {
namespace {

std::string KernelFile(const std::string& path) { return ReadHostFile(path).value_or(""); }

// `text` is "QUOTA PERIOD". No quota is written as "max" or -1.
int CpusIn(absl::string_view text) {
  const std::pair<absl::string_view, absl::string_view> words = absl::StrSplit(text, ' ');
  int64_t quota = 0, period = 0;
  if (!absl::SimpleAtoi(words.first, &quota) || !absl::SimpleAtoi(words.second, &period) ||
      quota <= 0 || period <= 0)
    return INT_MAX;
  return static_cast<int>(std::min<int64_t>((quota - 1) / period + 1, INT_MAX));
}

}  // namespace

int CpusOfQuota(absl::string_view membership,
                absl::FunctionRef<std::string(const std::string&)> read) {
  int cpus = INT_MAX;
  for (const absl::string_view line : absl::StrSplit(membership, '\n')) {
    const std::vector<absl::string_view> fields = absl::StrSplit(line, absl::MaxSplits(':', 2));
    if (fields.size() != 3 || fields[2].substr(0, 1) != "/") continue;
    const bool is_unified = fields[1].empty();
    if (!is_unified && !absl::c_linear_search(absl::StrSplit(fields[1], ','), "cpu")) continue;
    // A container may have its own cgroup mounted as the top, whatever its path says.
    for (absl::string_view group = fields[2];; group = group.substr(0, group.rfind('/'))) {
      const std::string stem = absl::StrCat(is_unified ? "" : "/cpu", group, "/cpu.");
      cpus = std::min(cpus, CpusIn(is_unified ? read(stem + "max")
                                              : absl::StrCat(read(stem + "cfs_quota_us"), " ",
                                                             read(stem + "cfs_period_us"))));
      if (group.empty()) break;
    }
  }
  return cpus;
}

int UsableCpus() {
  static const int cpus = [] {
    cpu_set_t allowed;
    const int visible = sched_getaffinity(0, sizeof(allowed), &allowed) == 0
                            ? CPU_COUNT(&allowed)
                            : static_cast<int>(std::thread::hardware_concurrency());
    const auto read = [](const std::string& path) { return KernelFile("/sys/fs/cgroup" + path); };
    return std::clamp(visible, 1, CpusOfQuota(KernelFile("/proc/self/cgroup"), read));
  }();
  return cpus;
}

}  // namespace repotxn::storage
