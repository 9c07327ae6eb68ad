// Any bytes given as the output of `git merge-tree`: refused, or a tree and sorted paths that occur
// in them.
#include <algorithm>
#include <cstdint>
#include <string>

#include "absl/strings/match.h"
#include "objects/write/merge_output.h"
#include "storage/base/check.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const absl::string_view text(reinterpret_cast<const char*>(data), size);
  const auto parsed = repotxn::objects::ParseMergeOutput(text, repotxn::ObjectFormat::kSha1);
  if (!parsed.ok()) return 0;
  REPOTXN_DCHECK(absl::StartsWithIgnoreCase(text, parsed->tree.ToHex()));
  REPOTXN_DCHECK(std::is_sorted(parsed->conflicts.begin(), parsed->conflicts.end()));
  for (const std::string& path : parsed->conflicts)
    REPOTXN_DCHECK(absl::StrContains(text, '\0' + path + '\0'));
  return 0;
}
