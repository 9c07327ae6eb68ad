#include "objects/child/pack_threads.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/config/parsed_config.h"
#include "storage/os/usable_cpus.h"
#include "storage/posix_file_system.h"

namespace repotxn::objects {

int64_t OwnPackThreads(absl::FunctionRef<std::string(absl::string_view name)> read) {
  int64_t threads = 0;
  for (const char* const name : {"config", "config.worktree"}) {
    const std::string text = absl::AsciiStrToLower(read(name));
    // Every child comes here, and few files need to be parsed.
    if (!absl::StrContains(text, "threads") && !absl::StrContains(text, "worktreeconfig")) break;
    const absl::StatusOr<ParsedConfig> config = ParsedConfig::Parse(text);
    if (!config.ok()) break;
    threads = config->Number("pack.threads", threads).value_or(0);
    if (!config->Bool("extensions.worktreeconfig", false).value_or(false)) break;
  }
  return std::max<int64_t>(threads, 0);
}

int64_t OwnPackThreadsIn(const std::string& directory) {
  constexpr int64_t kReadBytesMax = 4 << 20;
  const auto fs = storage::OpenPosixFileSystem(directory);
  if (!fs.ok()) return 0;
  return OwnPackThreads([&](absl::string_view name) {
    return storage::ReadFile(**fs, storage::StorePath::Literal(name), kReadBytesMax).value_or("");
  });
}

std::string PackThreadsSetting(int64_t own) {
  // Git would start one for each CPU of the machine, whatever a container may use.
  const int64_t limit = std::min(storage::UsableCpus(), 4);
  return absl::StrCat("pack.threads=", own > 0 ? std::min(own, limit) : limit);
}

std::string PackThreadsConfig(int64_t own) {
  return own > 0 ? absl::StrCat("[pack]\n\tthreads = ", own, "\n") : "";
}

}  // namespace repotxn::objects
