#include "objects/write/quarantine.h"

#include <map>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/format/git_path.h"
#include "objects/read/alternates.h"
#include "objects/write/repository_skeleton.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

using storage::StorePath;

// `shallow` of a repository is a list of commits; this is some 800,000 of them.
constexpr int64_t kShallowCopyBytesMax = 32 << 20;

absl::Status WriteShallow(storage::FileSystem& fs, const StorePath& directory,
                          const ObjectSnapshotOptions& options) {
  if (options.shallow) {
    if (options.shallow->empty()) return absl::OkStatus();
    return storage::WriteFile(fs, directory / "shallow", *options.shallow);
  }
  if (!options.live_repository) return absl::OkStatus();
  const auto text = storage::ReadFile(fs, *options.live_repository / "shallow", kShallowCopyBytesMax);
  if (absl::IsNotFound(text.status())) return absl::OkStatus();
  if (!text.ok()) return text.status();
  return storage::WriteFile(fs, directory / "shallow", *text);
}

}  // namespace

absl::Status MakeObjectSnapshot(storage::FileSystem& fs, const StorePath& directory,
                                const ObjectSnapshotOptions& options) {
  if (options.has_packs) {
    REPOTXN_RETURN_IF_ERROR(FillUpSkeleton(fs, directory, options.format));
  } else {
    REPOTXN_RETURN_IF_ERROR(WriteSkeleton(fs, directory, options.format));
  }
  REPOTXN_RETURN_IF_ERROR(WriteShallow(fs, directory, options));
  if (!options.live_repository) return absl::OkStatus();
  return BorrowFrom(fs, directory, {*options.live_repository / "objects"});
}

absl::Status BorrowFrom(storage::FileSystem& fs, const StorePath& directory, const std::vector<StorePath>& borrowed) {
  std::string lines;
  for (const StorePath& objects : borrowed) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string absolute, fs.AbsolutePath(objects));
    lines += AbsoluteAlternateLine(absolute);
  }
  return storage::WriteFile(fs, directory / "objects/info/alternates", lines);
}

absl::StatusOr<std::vector<StagedPack>> ListStagedPacks(storage::FileSystem& fs,
                                                        const StorePath& directory) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<storage::DirectoryEntry> entries,
                           fs.List(directory / kPackDirectory));
  std::map<absl::string_view, std::set<PathKind>> kinds;  // by stem
  for (const storage::DirectoryEntry& entry : entries) {
    const GitPath file = ClassifyInPacks(entry.name);
    if (entry.kind == storage::FileKind::kRegular && absl::StartsWith(file.pack, "pack-")) {
      kinds[file.pack].insert(file.kind);
    }
  }
  std::vector<StagedPack> packs;
  for (auto& [stem, found] : kinds) {
    if (!found.contains(PathKind::kPack) || found.erase(PathKind::kPackIndex) == 0) continue;
    StagedPack pack;
    pack.name = std::string(stem);
    for (const PathKind kind : found) pack.files.push_back(directory / PackFilePath(stem, kind));
    pack.files.push_back(directory / PackFilePath(stem, PathKind::kPackIndex));
    packs.push_back(std::move(pack));
  }
  return packs;
}

absl::StatusOr<std::vector<std::string>> ListStagedLooseObjects(storage::FileSystem& fs,
                                                                const StorePath& directory) {
  const StorePath objects = directory / "objects";
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<storage::DirectoryEntry> entries, fs.List(objects));
  std::vector<std::string> names;
  for (const storage::DirectoryEntry& entry : entries) {
    if (entry.kind != storage::FileKind::kDirectory || !IsFanOutName(entry.name)) continue;
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<storage::DirectoryEntry> files,
                             fs.List(objects / entry.name));
    for (const storage::DirectoryEntry& file : files) {
      std::string name = absl::StrCat(entry.name, "/", file.name);
      const bool is_object = ClassifyInObjects(name).kind == PathKind::kLooseObject;
      if (is_object && file.kind == storage::FileKind::kRegular) names.push_back(std::move(name));
    }
  }
  return names;
}

}  // namespace repotxn::objects
