// A cluster file gives valid options, or an error that names a line.
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <string>

#include "absl/strings/match.h"
#include "cluster/node_options.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const auto options =
      repotxn::cluster::ParseNodeOptions(std::string(reinterpret_cast<const char*>(data), size));
  if (options.ok() ? !repotxn::cluster::CheckNodeOptions(*options).ok()
                   : !absl::StartsWith(options.status().message(), "node configuration, line ")) {
    std::abort();
  }
  return 0;
}
