#include "txn/state/file_listing.h"

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace repotxn::txn {
namespace {

// What belongs to refs, objects or Git itself and is no file of the API.
bool IsHiddenFromListing(absl::string_view directory, absl::string_view name) {
  return directory.empty() && !CheckWritablePath(name).ok();
}

}  // namespace

std::vector<std::string> ListingAt(wal::Lsn at, absl::string_view path, std::set<std::string> names,
                                   const VersionTable<FileState>& files,
                                   const RepositoryInventory* inventory) {
  const std::string prefix = path.empty() ? "" : absl::StrCat(path, "/");
  std::set<std::string> present, absent;
  const auto& chains = files.chains();
  // A file that the disk has lost stays listed, so that its reader fails and does not go on without
  // it.
  if (inventory != nullptr) {
    for (auto it = inventory->items().lower_bound(prefix);
         it != inventory->items().end() && absl::StartsWith(it->first, prefix); ++it) {
      if (chains.contains(it->first)) continue;
      names.insert(
          it->first.substr(prefix.size(), it->first.find('/', prefix.size()) - prefix.size()));
    }
  }
  for (auto it = chains.lower_bound(prefix);
       it != chains.end() && absl::StartsWith(it->first, prefix); ++it) {
    const auto* version = VersionTable<FileState>::NewestAt(it->second, at);
    if (version == nullptr) continue;
    const std::string rest = it->first.substr(prefix.size());
    const size_t slash = rest.find('/');
    if (version->state.kind != FileState::Kind::kAbsent) {
      present.insert(rest.substr(0, slash));
    } else if (slash == std::string::npos) {
      absent.insert(rest);
    }
  }
  for (const std::string& name : absent) names.erase(name);
  names.insert(present.begin(), present.end());
  std::vector<std::string> result;
  for (const std::string& name : names) {
    if (!IsHiddenFromListing(path, name)) result.push_back(name);
  }
  return result;
}

}  // namespace repotxn::txn
