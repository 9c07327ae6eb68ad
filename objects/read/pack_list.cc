#include "objects/read/pack_list.h"

#include <algorithm>
#include <utility>

#include "objects/format/git_path.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

constexpr int kReadingsMax = 100;

struct Listed {
  std::string name;
  bool is_condemned = false;

  friend bool operator==(const Listed&, const Listed&) = default;
};

// Whether the readings differ at most by new packs that are not condemned, and by condemned ones that are gone.
bool AgreeOnEarlierPacks(const std::vector<Listed>& before, const std::vector<Listed>& after) {
  auto old = before.begin();
  for (const Listed& pack : after) {
    while (old != before.end() && old->is_condemned && old->name < pack.name) ++old;
    const bool was_condemned = old != before.end() && old->name == pack.name && (old++)->is_condemned;
    if (pack.is_condemned != was_condemned) return false;
  }
  return std::all_of(old, before.end(), [](const Listed& pack) { return pack.is_condemned; });
}

absl::StatusOr<std::vector<Listed>> ReadOnce(storage::FileSystem& fs, const storage::StorePath& directory,
                                             absl::FunctionRef<bool(absl::string_view)> is_condemned) {
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, storage::ListOrEmpty(fs, directory));
  std::vector<Listed> listed;
  std::vector<absl::string_view> packs, indexes;
  for (const storage::DirectoryEntry& entry : entries) {
    const GitPath file = ClassifyInPacks(entry.name);
    if (file.kind == PathKind::kPack) packs.push_back(file.pack);
    if (file.kind == PathKind::kPackIndex) indexes.push_back(file.pack);
  }
  std::sort(packs.begin(), packs.end());
  std::sort(indexes.begin(), indexes.end());
  for (const absl::string_view name : indexes) {
    // The index comes last, so a pack without one is not finished; an index alone is a leftover.
    if (!std::binary_search(packs.begin(), packs.end(), name)) continue;
    listed.push_back({std::string(name.data(), name.size()), is_condemned(name)});
  }
  return listed;
}

}  // namespace

absl::StatusOr<std::vector<std::string>> ListPackNames(storage::FileSystem& fs, const storage::StorePath& directory,
                                                       absl::FunctionRef<bool(absl::string_view name)> is_condemned,
                                                       LaterPacks later) {
  REPOTXN_ASSIGN_OR_RETURN(std::vector<Listed> before, ReadOnce(fs, directory, is_condemned));
  for (int reading = 0; reading < kReadingsMax; ++reading) {
    REPOTXN_ASSIGN_OR_RETURN(std::vector<Listed> listed, ReadOnce(fs, directory, is_condemned));
    if (later == LaterPacks::kIgnored ? AgreeOnEarlierPacks(before, listed) : listed == before) {
      std::vector<std::string> names;
      for (Listed& pack : listed) {
        if (!pack.is_condemned) names.push_back(std::move(pack.name));
      }
      return names;
    }
    before = std::move(listed);
  }
  return absl::UnavailableError("cannot list the repository's packs: they keep changing");
}

}  // namespace repotxn::objects
