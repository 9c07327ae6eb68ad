// A cluster file gives valid options, or an error that names a line. As an operand of
// `cluster init`, the same text gives only a host that needs no quoting in any file.
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <string>

#include "absl/strings/match.h"
#include "cluster/node_options.h"
#include "server/cli/verbs/cluster_files.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string text(reinterpret_cast<const char*>(data), size);
  const auto node = repotxn::cli::ParsePlannedNode(text);
  if (node.ok() && node->host.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-.:") !=
                       std::string::npos) {
    std::abort();
  }
  const auto options = repotxn::cluster::ParseNodeOptions(text);
  if (options.ok() ? !repotxn::cluster::CheckNodeOptions(*options).ok()
                   : !absl::StartsWith(options.status().message(), "node configuration, line ")) {
    std::abort();
  }
  return 0;
}
