// The input is a list of cgroups, a "|", and the content of each of their files. Any leaves one
// CPU.
#include <string>
#include <utility>

#include "absl/strings/str_split.h"
#include "storage/base/check.h"
#include "storage/os/usable_cpus.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::pair<std::string, std::string> parts =
      absl::StrSplit(absl::string_view(reinterpret_cast<const char*>(data), size), '|');
  const auto read = [&parts](const std::string&) { return parts.second; };
  REPOTXN_DCHECK(repotxn::storage::CpusOfQuota(parts.first, read) >= 1);
  return 0;
}
