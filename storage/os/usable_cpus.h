// How much of the machine's processors this process may use. Thread-safe.
#ifndef REPOTXN_STORAGE_OS_USABLE_CPUS_H_
#define REPOTXN_STORAGE_OS_USABLE_CPUS_H_

#include <string>

#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"

namespace repotxn::storage {

// The CPUs that the affinity and the quotas of the process's cgroups allow; at least 1. They are
// read once.
int UsableCpus();

// The smallest quota, rounded up to whole CPUs, of the cgroups that `membership` names and of those
// above them; INT_MAX without any. `membership` is /proc/self/cgroup. `read` gives a file below
// /sys/fs/cgroup, or nothing.
int CpusOfQuota(absl::string_view membership,
                absl::FunctionRef<std::string(const std::string&)> read);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_OS_USABLE_CPUS_H_
