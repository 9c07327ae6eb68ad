#include "objects/format/tree_search.h"

#include <algorithm>

#include "storage/base/check.h"

namespace repotxn::objects {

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
  const auto entry_at = [&](uint32_t start) -> const RawTreeEntry& {
    [[maybe_unused]] const bool is_parsed = ParseRawTreeEntry(tree.substr(start), format, &entry);
    REPOTXN_DCHECK(is_parsed);
    return entry;
  };
  // A directory sorts later than a file of its name would.
  for (const uint32_t mode : {0100644U, 0040000U}) {
    const RawTreeEntry wanted{.name = name, .mode = mode};
    const auto found = std::partition_point(index->begin(), index->end(), [&](uint32_t start) {
      return SortsBefore(entry_at(start), wanted);
    });
    if (found != index->end() && entry_at(*found).name == name) return entry;
  }
  return std::nullopt;
}

}  // namespace repotxn::objects
