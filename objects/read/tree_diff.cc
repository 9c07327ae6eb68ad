#include "objects/read/tree_diff.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/read/tree_zip.h"

namespace repotxn::objects {
namespace {

bool IsAtOrBelow(absl::string_view path, absl::string_view top) {
  return top.empty() ||
         (absl::StartsWith(path, top) && (path.size() == top.size() || path[top.size()] == '/'));
}

}  // namespace

absl::Status TreeDiff::Run(const std::array<ObjectId, 2>& roots, absl::string_view within,
                           Visit visit) {
  struct Directory {
    std::array<ObjectId, 2> trees;
    size_t name_at = 0;     // The length of the path above it.
    std::string name = {};  // With a final slash, or empty for the root.
  };
  std::vector<Directory> open;
  if (roots[0] != roots[1]) open.push_back({roots});
  // The walk is depth-first, so this starts with the path above each open directory.
  std::string path;
  while (!open.empty()) {
    REPOTXN_RETURN_IF_ERROR(source_.CheckLimits());
    const Directory directory = std::move(open.back());
    open.pop_back();
    path.resize(directory.name_at);
    path += directory.name;
    const size_t name_at = path.size();
    const auto compare = [&](const Pair& pair) -> absl::StatusOr<bool> {
      bytes_ += std::ssize(pair[0].bytes) + std::ssize(pair[1].bytes);
      if (IsSameEntry(pair[0], pair[1])) return true;
      const RawTreeEntry& entry = pair[pair[0].name.empty() ? 1 : 0];
      path.resize(name_at);
      path.append(entry.name.data(), entry.name.size());
      const bool is_within = IsAtOrBelow(path, within);
      if (!is_within && !(entry.is_tree() && IsAtOrBelow(within, path))) return true;
      ++entries_;
      REPOTXN_RETURN_IF_ERROR(CountBytes(0));
      if (is_within) REPOTXN_RETURN_IF_ERROR(visit(path, pair));
      if (entry.is_tree())
        open.push_back(
            {{IdOfEntry(pair[0]), IdOfEntry(pair[1])}, name_at, absl::StrCat(entry.name, "/")});
      return true;
    };
    REPOTXN_RETURN_IF_ERROR(ZipTrees(source_, directory.trees, compare).status());
    REPOTXN_RETURN_IF_ERROR(CountBytes(0));
  }
  return absl::OkStatus();
}

absl::Status TreeDiff::CountBytes(int64_t bytes) {
  // A damaged pack may state any size.
  bytes_ += std::min(bytes, limits_.bytes + 1);
  if (entries_ <= limits_.entries && bytes_ <= limits_.bytes) return absl::OkStatus();
  return absl::OutOfRangeError(absl::StrCat(
      "the ", limits_.what, " is too large: expected at most ", limits_.entries,
      " files and directories of ", limits_.bytes >> 20, " MiB; ask for a path, or clone"));
}

absl::StatusOr<int64_t> TreeDiff::CountBlob(const ObjectId& blob) {
  REPOTXN_ASSIGN_OR_RETURN(const ObjectInfo info, MustExist(source_.Info(blob)));
  REPOTXN_RETURN_IF_ERROR(CountBytes(info.size));
  return info.size;
}

}  // namespace repotxn::objects
