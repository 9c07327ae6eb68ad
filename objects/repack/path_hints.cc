#include "objects/repack/path_hints.h"

#include <algorithm>

#include "objects/read/reachability.h"
#include "storage/status_macros.h"

namespace repotxn::objects {

std::string PathHint(absl::string_view path, const ObjectPackingOptions& options) {
  // Git's hash of a path depends only on its end.
  const size_t bytes = options.has_attributes ? 1024 : 32;
  path = path.substr(0, path.find('\n'));
  std::string hint(path.substr(path.size() - std::min(path.size(), bytes)));
  // Git would take the end of the line for part of the path, which then matches no pattern.
  if (options.has_attributes) hint += '\0';
  return hint;
}

absl::Status ListWithPaths(storage::FileSystem& fs, const PacksInDirectory& packs,
                           const std::vector<ObjectId>& ids, const ObjectPackingOptions& options,
                           IdFile* list) {
  std::vector<bool> is_listed(ids.size());
  absl::Status appended;
  const auto append = [&](size_t at, absl::string_view path) {
    if (!is_listed[at] && appended.ok()) appended = list->Append(ids[at], PathHint(path, options));
    is_listed[at] = true;
  };
  const auto walk = [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(
        const auto table,
        PackTable::Open(fs, packs.directory, packs.names, options.format, options.cancellation));
    const auto visit = [&](uint32_t object, absl::string_view path) {
      const auto [found, end] = std::equal_range(ids.begin(), ids.end(), table->IdOf(object));
      if (found != end) append(static_cast<size_t>(found - ids.begin()), path);
    };
    std::vector<ObjectId> commits;
    for (uint32_t object = 0; object < table->count(); ++object) {
      if (table->TypeOf(object) == ObjectType::kCommit) commits.push_back(table->IdOf(object));
    }
    ReachabilityWalk partial(table.get(), visit);
    partial.EndAt([](const ObjectId&, ObjectType) { return true; });
    return partial.VisitAll(commits);
  };
  if (options.searches_deltas) {
    if (absl::Status walked = walk(); absl::IsCancelled(walked)) return walked;
  }
  for (size_t at = 0; at < ids.size(); ++at) append(at, "");
  return appended;
}

}  // namespace repotxn::objects
