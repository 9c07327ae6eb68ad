#include "objects/format/tree_search.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/strip.h"
#include "storage/base/check.h"

namespace repotxn::objects {
namespace {

RawTreeEntry IndexedEntry(absl::string_view tree, ObjectFormat format, uint32_t start) {
  RawTreeEntry entry;
  [[maybe_unused]] const bool is_parsed = ParseRawTreeEntry(tree.substr(start), format, &entry);
  REPOTXN_DCHECK(is_parsed);
  return entry;
}

// Where the first entry begins that does not sort before `wanted`, or else the end of the tree.
size_t LowerBoundInTree(absl::string_view tree, ObjectFormat format,
                        const std::vector<uint32_t>& index, const RawTreeEntry& wanted) {
  const auto found = std::ranges::partition_point(index, [&](uint32_t start) {
    return SortsBefore(IndexedEntry(tree, format, start), wanted);
  });
  return found == index.end() ? tree.size() : *found;
}

// Whether `entry` is `path`, or leads to it. Git also takes "name/" for a submodule.
bool IsOnPath(const RawTreeEntry& entry, absl::string_view path) {
  if (!absl::ConsumePrefix(&path, entry.name)) return false;
  return path.empty() || (path[0] == '/' && entry.is_tree()) || (path == "/" && entry.is_gitlink());
}

}  // namespace

std::shared_ptr<const std::vector<uint32_t>> IndexTree(absl::string_view tree,
                                                       ObjectFormat format) {
  if (tree.size() > UINT32_MAX) return nullptr;
  std::vector<uint32_t> starts;
  RawTreeEntry entry, last;
  for (size_t at = 0; at < tree.size(); at += entry.bytes.size(), last = entry) {
    if (!ParseRawTreeEntry(tree.substr(at), format, &entry) || entry.name.empty() ||
        !SortsBefore(last, entry) ||
        // Git's order is not transitive for such names.
        entry.name.find('/') != absl::string_view::npos)
      return nullptr;
    starts.push_back(static_cast<uint32_t>(at));
  }
  // The copy has no spare capacity.
  return std::make_shared<const std::vector<uint32_t>>(starts);
}

absl::StatusOr<std::optional<RawTreeEntry>> SearchTree(absl::string_view tree, ObjectFormat format,
                                                       const std::vector<uint32_t>* index,
                                                       absl::string_view name) {
  RawTreeEntry entry;
  if (index == nullptr) {
    for (; !tree.empty(); tree.remove_prefix(entry.bytes.size())) {
      if (!ParseRawTreeEntry(tree, format, &entry) || entry.name.empty())
        return absl::DataLossError("tree is malformed");
      if (entry.name == name) return entry;
    }
    return std::nullopt;
  }
  // A directory sorts later than a file of its name would.
  for (const uint32_t mode : {0100644U, 0040000U}) {
    const size_t start = LowerBoundInTree(tree, format, *index, {.name = name, .mode = mode});
    if (ParseRawTreeEntry(tree.substr(start), format, &entry) && entry.name == name) return entry;
  }
  return std::nullopt;
}

PathCursor::PathCursor(absl::string_view tree, ObjectFormat format,
                       const std::vector<uint32_t>* index, absl::string_view path)
    : rest_(tree), format_(format), path_(path) {
  if (index == nullptr || path.empty()) return;
  // In a sorted tree without slashes, only a file and a directory of the first name are on the
  // path.
  const absl::string_view name = path.substr(0, path.find('/'));
  const size_t begin = LowerBoundInTree(tree, format, *index, {.name = name, .mode = 0100644});
  RawTreeEntry directory;
  size_t end = LowerBoundInTree(tree, format, *index, {.name = name, .mode = 0040000});
  if (ParseRawTreeEntry(tree.substr(end), format, &directory)) end += directory.bytes.size();
  rest_ = tree.substr(begin, end - begin);
}

bool PathCursor::Advance(const RawTreeEntry& likely) {
  while (!rest_.empty()) {
    // Most entries are the same in two versions of a tree, and comparing is cheaper than parsing.
    if (!likely.bytes.empty() && absl::StartsWith(rest_, likely.bytes)) {
      entry_ = likely;
    } else if (!ParseRawTreeEntry(rest_, format_, &entry_) || entry_.name.empty()) {
      return false;
    }
    rest_.remove_prefix(entry_.bytes.size());
    if (path_.empty() || IsOnPath(entry_, path_)) return true;
    // Git believes that the tree is sorted, and looks no further than the path.
    const size_t common = std::min(path_.size(), entry_.name.size());
    if (path_.substr(0, common) < entry_.name.substr(0, common)) rest_ = {};
  }
  entry_ = {};
  return true;
}

}  // namespace repotxn::objects
