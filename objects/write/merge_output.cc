#include "objects/write/merge_output.h"

#include <set>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"

namespace repotxn::objects {

absl::StatusOr<MergeOutput> ParseMergeOutput(absl::string_view output, ObjectFormat format) {
  const std::vector<absl::string_view> fields = absl::StrSplit(output, absl::ByChar('\0'));
  // What follows the last NUL is no field. Git may print advice about submodules there.
  const size_t count = fields.empty() ? 0 : fields.size() - 1;
  const auto tree = ObjectId::FromHex(count == 0 ? "" : fields[0], format);
  if (!tree.ok()) return absl::InternalError("git merge-tree did not print a tree");

  std::set<absl::string_view> paths;
  size_t at = 1;
  for (; at < count && !fields[at].empty(); ++at) paths.insert(fields[at]);
  const bool names_files = !paths.empty();
  for (++at; !names_files && at < count;) {
    size_t named = 0;
    if (!absl::SimpleAtoi(fields[at], &named) || named > count || at + named + 2 >= count)
      return absl::InternalError("git merge-tree printed a malformed message");
    // Git also reports a file in the way of a directory if the merge then removes that file. Where
    // the file stays, it is among the paths above.
    const absl::string_view type = fields[at + named + 1];
    if (absl::StartsWith(type, "CONFLICT") && type != "CONFLICT (file/directory)") {
      for (size_t i = 1; i <= named; ++i) paths.insert(fields[at + i]);
    }
    at += named + 3;
  }
  MergeOutput parsed{*tree, {}};
  for (const absl::string_view path : paths) parsed.conflicts.emplace_back(path);
  return parsed;
}

}  // namespace repotxn::objects
