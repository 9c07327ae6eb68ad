#include "objects/read/pack_set.h"

#include <algorithm>
#include <utility>

#include "objects/format/git_path.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"

namespace repotxn::objects {

ListedPack::ListedPack(const storage::StorePath& objects, absl::string_view pack, bool has_times)
    : name(pack),
      stem(objects / ("pack/" + name)),
      file(objects / ("pack/" + PackFileName(pack, PathKind::kPack))),
      is_cruft(has_times) {}

std::vector<std::string> PackSet::Names() const {
  std::vector<std::string> names;
  names.reserve(packs.size());
  for (const auto& pack : packs) names.push_back(pack->name);
  std::ranges::sort(names);
  return names;
}

absl::StatusOr<SharedPackSet> ListPackSet(storage::FileSystem& fs,
                                          const storage::StorePath& objects) {
  auto set = std::make_shared<PackSet>(objects);
  // Loose objects come first, because they may go once they are in a pack. Their directories stay.
  // One that cannot be listed is left to the lookup, which then reports the error.
  const auto has_files = [&](const storage::DirectoryEntry& entry) {
    if (!IsFanOutName(entry.name)) return false;
    const auto files = storage::ListOrEmpty(fs, objects / entry.name);
    return !files.ok() || !files->empty();
  };
  REPOTXN_ASSIGN_OR_RETURN(const auto top, storage::ListOrEmpty(fs, objects));
  set->has_loose_objects = std::ranges::any_of(top, has_files);
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, storage::ListOrEmpty(fs, objects / "pack"));
  for (const storage::DirectoryEntry& entry : entries) {
    const GitPath index = ClassifyInPacks(entry.name);
    const auto has = [&](PathKind kind) {
      return std::ranges::binary_search(entries, PackFileName(index.pack, kind), {},
                                        &storage::DirectoryEntry::name);
    };
    if (index.kind != PathKind::kPackIndex || !has(PathKind::kPack)) continue;
    // The stem of a file such as "..idx" is not a name.
    if (!(objects / "pack").Child(index.pack).ok()) continue;
    set->packs.push_back(
        std::make_shared<const ListedPack>(objects, index.pack, has(PathKind::kCruftTimes)));
  }
  return set;
}

PackLister OrDirectory(storage::FileSystem& fs, PackLister lister) {
  return lister ? std::move(lister) : std::bind_front(ListPackSet, std::ref(fs));
}

PackLister Hiding(PackLister lister, std::function<bool(const ListedPack&)> is_hidden) {
  return [lister = std::move(lister), is_hidden = std::move(is_hidden)](
             const storage::StorePath& objects) -> absl::StatusOr<SharedPackSet> {
    REPOTXN_ASSIGN_OR_RETURN(const SharedPackSet all, lister(objects));
    auto shown = std::make_shared<PackSet>(*all);
    std::erase_if(shown->packs, [&](const auto& pack) { return is_hidden(*pack); });
    return shown;
  };
}

}  // namespace repotxn::objects
