#include "txn/packs/evictable_file_system.h"

#include <algorithm>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/format/git_path.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/packs/marker_sync.h"
#include "txn/packs/pack_gate.h"

namespace repotxn::txn {
namespace {

using storage::UnlessNotFound;

constexpr int64_t kMarkerBytesMax = 16 << 10;
constexpr absl::string_view kBundleDirectories[] = {objects::kPackDirectory, "objects/info",
                                                    objects::kCommitGraphs};

storage::StorePath MarkerPath(const RepositoryId& id, absl::string_view stem) {
  return layout::RepositoryDirectory(id) / absl::StrCat(stem, kMarkerSuffix);
}

// The stem for which `name`, a path in a repository, is the marker. Otherwise empty.
std::string StemOfMarker(absl::string_view name) {
  return absl::ConsumeSuffix(&name, kMarkerSuffix) && !FilesOfStem(name).empty() ? std::string(name)
                                                                                 : "";
}

}  // namespace

absl::Status WriteMarker(storage::FileSystem& disk, const storage::StorePath& repository,
                         const Bundle& bundle) {
  const storage::StorePath path = repository / absl::StrCat(bundle.stem(), kMarkerSuffix);
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(disk, path.Parent()));
  return storage::WriteFile(disk, path, Encode(bundle));
}

std::optional<EvictableFileSystem::Place> EvictableFileSystem::PlaceOf(
    const StorePath& path) const {
  if (!is_enabled() || !absl::StrContains(path.text(), ".git/objects/")) return std::nullopt;
  RepositoryFile file = SplitRepositoryFile(path);
  std::string stem = StemOfFile(file.name);
  if (stem.empty()) return std::nullopt;
  return Place{file.id, std::move(file.name), std::move(stem)};
}

template <typename Use>
auto EvictableFileSystem::UseFile(const StorePath& path, Use use) -> decltype(use()) {
  const uint64_t unmarkings = unmarkings_.load();
  auto result = use();
  if (!absl::IsNotFound(result.status())) return result;
  const std::optional<Place> place = PlaceOf(path);
  if (!place) return result;
  REPOTXN_ASSIGN_OR_RETURN(const bool has_marker,
                           storage::Exists(*disk_, MarkerPath(place->id, place->stem)));
  // The file may have returned, and its marker may have gone, since the first attempt.
  if (has_marker || unmarkings != unmarkings_.load()) result = use();
  if (!has_marker || !absl::IsNotFound(result.status())) return result;
  return MarkEvicted(absl::UnavailableError(absl::StrCat(path.text(), " is only in the bucket")));
}

EvictableFileSystem::Readable EvictableFileSystem::OpenForRead(const StorePath& path) {
  return UseFile(path, [&] { return disk_->OpenForRead(path); });
}

absl::Status EvictableFileSystem::Link(const StorePath& from, const StorePath& to) {
  const auto link = [&]() -> absl::StatusOr<bool> {
    REPOTXN_RETURN_IF_ERROR(disk_->Link(from, to));
    return true;
  };
  return UseFile(from, link).status();
}

absl::StatusOr<storage::FileInfo> EvictableFileSystem::Stat(const StorePath& path) {
  auto info = UseFile(path, [&] { return disk_->Stat(path); });
  if (info.ok() || !IsEvicted(info.status())) return info;
  const Place place = *PlaceOf(path);
  const absl::StatusOr<Bundle> marker = ReadMarker(place.id, place.stem);
  // With a damaged marker the file counts as missing, and the scrubber restores both.
  if (absl::IsNotFound(marker.status()) || absl::IsDataLoss(marker.status()))
    return disk_->Stat(path);
  REPOTXN_RETURN_IF_ERROR(marker.status());
  const auto file = std::ranges::find(marker->files, place.name, &BundledFile::name);
  REPOTXN_DCHECK(file != marker->files.end());
  return storage::FileInfo{.kind = storage::FileKind::kRegular,
                           .size = file->content.size,
                           .mode = 0444,
                           .link_count = 1,
                           .modified = marker->modified};
}

absl::Status EvictableFileSystem::SetModified(const StorePath& path, absl::Time time) {
  absl::Status status = disk_->SetModified(path, time);
  // An eviction can meet a commit that adds the same pack again, and must not fail it.
  return absl::IsNotFound(status) && PlaceOf(path) ? Stat(path).status() : status;
}

EvictableFileSystem::Entries EvictableFileSystem::ListDisk(const RepositoryId& id,
                                                           const StorePath& path) {
  while (true) {
    const uint64_t swaps = StripeOf(id).swaps.load();
    auto entries = disk_->List(path);
    if (swaps == StripeOf(id).swaps.load()) return entries;
  }
}

EvictableFileSystem::Entries EvictableFileSystem::List(const StorePath& path) {
  const RepositoryFile directory = is_enabled() ? SplitRepositoryFile(path) : RepositoryFile();
  if (std::ranges::count(kBundleDirectories, directory.name) == 0) return disk_->List(path);
  REPOTXN_ASSIGN_OR_RETURN(std::vector<storage::DirectoryEntry> entries,
                           ListDisk(directory.id, path));
  std::vector<std::string> marked;
  std::erase_if(entries, [&](const storage::DirectoryEntry& entry) {
    if (!absl::EndsWith(entry.name, kMarkerSuffix)) return false;
    const auto names = FilesOfStem(StemOfMarker(absl::StrCat(directory.name, "/", entry.name)));
    marked.insert(marked.end(), names.begin(), names.end());
    return !names.empty();
  });
  if (REPOTXN_PLANT("cache.evicted_is_absent")) return entries;
  for (std::string& name : marked) {
    name.erase(0, directory.name.size() + 1);
    const auto place = std::ranges::lower_bound(entries, name, {}, &storage::DirectoryEntry::name);
    if (place == entries.end() || place->name != name)
      entries.insert(place, {std::move(name), storage::FileKind::kRegular});
  }
  return entries;
}

absl::Status EvictableFileSystem::Remove(const StorePath& path) {
  const std::optional<Place> place = PlaceOf(path);
  if (!place) return disk_->Remove(path);
  const StorePath marker = MarkerPath(place->id, place->stem);
  if (place->name != place->stem &&
      objects::ClassifyPath(place->name).kind != objects::PathKind::kPack) {
    // A listing has shown the indexes of an evicted pack, whose marker may have gone since.
    return UnlessNotFound(disk_->Remove(path));
  }
  const storage::MutexLock lock(&StripeOf(place->id).mutex);
  const absl::Status unmarked = disk_->Remove(marker);
  REPOTXN_RETURN_IF_ERROR(UnlessNotFound(unmarked));
  absl::Status removed = disk_->Remove(path);
  return unmarked.ok() ? UnlessNotFound(removed) : removed;
}

absl::Status EvictableFileSystem::Rename(const StorePath& from, const StorePath& to) {
  const std::optional<Place> place = PlaceOf(to);
  if (!place || place->name != place->stem) return disk_->Rename(from, to);
  const storage::MutexLock lock(&StripeOf(place->id).mutex);
  REPOTXN_RETURN_IF_ERROR(disk_->Rename(from, to));
  ++StripeOf(place->id).swaps;
  ++unmarkings_;
  return UnlessNotFound(disk_->Remove(MarkerPath(place->id, place->stem)));
}

absl::StatusOr<LocalBundles> EvictableFileSystem::ListBundles(const RepositoryId& id) {
  const StorePath repository = layout::RepositoryDirectory(id);
  LocalBundles bundles;
  for (const absl::string_view directory : kBundleDirectories) {
    const auto entries = ListDisk(id, repository / directory);
    if (storage::HasVanished(entries.status())) continue;
    REPOTXN_RETURN_IF_ERROR(entries.status());
    for (const storage::DirectoryEntry& entry : *entries) {
      const std::string name = absl::StrCat(directory, "/", entry.name);
      bundles[StemOfMarker(name)].has_marker = true;
      bundles.try_emplace(StemOfFile(name));
    }
  }
  bundles.erase("");
  for (auto& [stem, local] : bundles) {
    for (const std::string& name : FilesOfStem(stem)) {
      const absl::StatusOr<storage::FileInfo> info = disk_->Stat(repository / name);
      if (storage::HasVanished(info.status())) {
        local.is_evicted = local.has_marker;
        continue;
      }
      REPOTXN_RETURN_IF_ERROR(info.status());
      local.bytes += info->size;
      if (name == stem || objects::ClassifyPath(name).kind == objects::PathKind::kPack)
        local.info = *info;
    }
  }
  std::erase_if(bundles, [](const auto& each) {
    return !each.second.has_marker && !IsPackStem(each.first) &&
           each.second.bytes < kBundledDerivedBytesMin;
  });
  return bundles;
}

absl::StatusOr<Bundle> EvictableFileSystem::ReadMarker(const RepositoryId& id,
                                                       absl::string_view stem) {
  const auto bytes = storage::ReadFile(*disk_, MarkerPath(id, stem), kMarkerBytesMax);
  if (!absl::IsOutOfRange(bytes.status())) REPOTXN_RETURN_IF_ERROR(bytes.status());
  absl::StatusOr<Bundle> bundle = DecodeBundle(bytes.value_or(""));
  if (bundle.ok() && bundle->stem() == stem) return bundle;
  return absl::DataLossError(absl::StrCat(MarkerPath(id, stem).text(), " is damaged"));
}

absl::Status EvictableFileSystem::Mark(const RepositoryId& id, const Bundle& bundle,
                                       const storage::FileInfo* seen) {
  REPOTXN_DCHECK(is_enabled());
  const std::string stem = bundle.stem();
  const StorePath marker = MarkerPath(id, stem);
  if (const auto old = ReadMarker(id, stem); !old.ok() || *old != bundle) {
    const StorePath temporary = layout::Staging() / absl::StrCat("marker-", temporaries_++);
    const absl::Cleanup remove = [&] { RemoveTemporary(*disk_, temporary, leftovers_); };
    REPOTXN_RETURN_IF_ERROR(REPOTXN_PLANT("cache.unsynced_marker")
                                ? storage::WriteFile(*disk_, temporary, Encode(bundle))
                                : storage::WriteFileSynced(*disk_, temporary, Encode(bundle)));
    const storage::MutexLock lock(&StripeOf(id).mutex);
    if (seen != nullptr && !IsPackStem(stem)) {
      const auto now = disk_->Stat(layout::RepositoryDirectory(id) / stem);
      if (!now.ok() || !IsSameFile(*now, *seen)) return absl::AbortedError("the file was replaced");
    }
    REPOTXN_RETURN_IF_ERROR(disk_->Rename(temporary, marker));
  }
  // An equal marker may be from a process that died before this sync.
  return AsMarkerSync(disk_->SyncDirectory(marker.Parent()));
}

absl::Status EvictableFileSystem::Evict(const RepositoryId& id, const Bundle& bundle) {
  const storage::MutexLock lock(&StripeOf(id).mutex);
  REPOTXN_ASSIGN_OR_RETURN(const bool has_marker,
                           storage::Exists(*disk_, MarkerPath(id, bundle.stem())));
  if (!has_marker) return absl::OkStatus();
  ++StripeOf(id).swaps;
  for (const BundledFile& file : bundle.files)
    REPOTXN_RETURN_IF_ERROR(
        UnlessNotFound(disk_->Remove(layout::RepositoryDirectory(id) / file.name)));
  return absl::OkStatus();
}

absl::Status EvictableFileSystem::Install(const RepositoryId& id, const Bundle& bundle,
                                          const StorePath& from, bool replaces) {
  const storage::MutexLock lock(&StripeOf(id).mutex);
  REPOTXN_ASSIGN_OR_RETURN(const bool has_marker,
                           storage::Exists(*disk_, MarkerPath(id, bundle.stem())));
  if (!has_marker) return absl::OkStatus();
  // The index comes last, because Git takes a pack for complete when it sees one.
  for (auto file = bundle.files.rbegin(); file != bundle.files.rend(); ++file) {
    const StorePath target = layout::RepositoryDirectory(id) / file->name;
    REPOTXN_ASSIGN_OR_RETURN(const bool is_here, storage::Exists(*disk_, target));
    if (replaces || !is_here) REPOTXN_RETURN_IF_ERROR(disk_->Rename(from / target.Name(), target));
  }
  return absl::OkStatus();
}

absl::Status EvictableFileSystem::Unmark(const RepositoryId& id, absl::string_view stem) {
  const StorePath marker = MarkerPath(id, stem);
  // Install() has left it to the marker to stand in for names that a crash loses.
  REPOTXN_RETURN_IF_ERROR(UnlessNotFound(AsMarkerSync(disk_->SyncDirectory(marker.Parent()))));
  ++StripeOf(id).swaps;
  ++unmarkings_;
  REPOTXN_RETURN_IF_ERROR(UnlessNotFound(disk_->Remove(marker)));
  return UnlessNotFound(AsMarkerSync(disk_->SyncDirectory(marker.Parent())));
}

}  // namespace repotxn::txn
