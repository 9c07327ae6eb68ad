#include "services/repair/index_rebuild.h"

#include <map>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "objects/child/git_errors.h"
#include "objects/child/pack_threads.h"
#include "objects/write/repository_skeleton.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

using objects::PathKind;

// Git works in an empty repository, because the damaged index could stop it in the real one.
absl::Status IndexPackInScratch(storage::FileSystem& fs, const RepositoryState& state,
                                const std::string& pack, const storage::StorePath& scratch,
                                const objects::ReadPacer& pacer) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string directory, fs.AbsolutePath(scratch));
  REPOTXN_ASSIGN_OR_RETURN(
      const std::string source,
      fs.AbsolutePath(state.directory() / objects::PackFilePath(pack, PathKind::kPack)));
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs, scratch / "objects"));
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs, scratch / "refs"));
  REPOTXN_RETURN_IF_ERROR(storage::WriteFile(fs, scratch / "HEAD", "ref: refs/heads/main\n"));
  REPOTXN_ASSIGN_OR_RETURN(const std::string live, fs.AbsolutePath(state.directory()));
  const std::string threads = objects::PackThreadsConfig(objects::OwnPackThreadsIn(live));
  REPOTXN_RETURN_IF_ERROR(storage::WriteFile(fs, scratch / "config",
                                             objects::SkeletonConfig(state.format()) + threads));
  const std::string index =
      absl::StrCat(directory, "/", objects::PackFileName(pack, PathKind::kPackIndex));
  REPOTXN_ASSIGN_OR_RETURN(
      const objects::GitResult result,
      RunGitForScan(directory, {"index-pack", "--rev-index", "-o", index, source}, pacer));
  if (result.exit_code == 0) return absl::OkStatus();
  return objects::LocalGitFailureOr(
      result, "index the pack",
      absl::DataLossError(objects::SanitisedErrors(result.errors, 1, directory)));
}

absl::Status InstallIfRight(RepositoryInspector& inspector, RepositoryState& state,
                            const storage::StorePath& scratch, const std::string& name,
                            const InventoryItem& item) {
  storage::FileSystem& fs = *inspector.state()->file_system();
  const storage::StorePath target = state.directory() / name;
  const storage::StorePath made = scratch / target.Name();
  REPOTXN_ASSIGN_OR_RETURN(const std::string digest, Sha256OfFile(fs, made));
  if (digest != item.sha256()) {
    return absl::DataLossError("Git writes another file than the inventory describes");
  }
  REPOTXN_RETURN_IF_ERROR(fs.SyncFile(made));
  {
    // Packs are unlinked under the latch, so this leaves no index without its pack.
    const storage::MutexLock latch(state.latch());
    REPOTXN_RETURN_IF_ERROR(state.CheckNotPurged());
    const std::string pack = objects::PackFilePath(objects::PackOfFile(name), PathKind::kPack);
    REPOTXN_RETURN_IF_ERROR(fs.Stat(state.directory() / pack).status());
    REPOTXN_RETURN_IF_ERROR(fs.Rename(made, target));
    inspector.state()->packs().Reload(state.id());
  }
  return fs.SyncDirectory(target.Parent());
}

absl::Status RebuildIndexesOfPack(RepositoryInspector& inspector, const RepositoryId& id,
                                  const std::string& pack, const std::vector<std::string>& names,
                                  const objects::ReadPacer& pacer,
                                  std::vector<std::string>* repaired) {
  REPOTXN_ASSIGN_OR_RETURN(const auto state, inspector.Open(id));
  REPOTXN_ASSIGN_OR_RETURN(const auto inventory, state->Inventory());
  const auto is_known = [&](const std::string& name) { return inventory->Find(name) != nullptr; };
  if (!inventory || !absl::c_all_of(names, is_known)) return absl::OkStatus();
  const ScanCopy scratch = inspector.NewCopy();
  REPOTXN_RETURN_IF_ERROR(IndexPackInScratch(*inspector.state()->file_system(), *state, pack,
                                             scratch.directory(), pacer));
  for (const std::string& name : names) {
    REPOTXN_RETURN_IF_ERROR(
        InstallIfRight(inspector, *state, scratch.directory(), name, *inventory->Find(name)));
    repaired->push_back(name);
  }
  return absl::OkStatus();
}

}  // namespace

std::vector<std::string> RebuildPackIndexes(RepositoryInspector& inspector, const RepositoryId& id,
                                            const std::vector<FileDamage>& damage,
                                            const objects::ReadPacer& pacer) {
  std::map<std::string, std::vector<std::string>> by_pack;
  for (const FileDamage& one : damage) {
    if (!IsIndexOfIntactPack(one.file, damage)) continue;
    by_pack[objects::PackOfFile(one.file)].push_back(one.file);
  }
  std::vector<std::string> repaired;
  for (const auto& [pack, names] : by_pack) {
    const absl::Status status = RebuildIndexesOfPack(inspector, id, pack, names, pacer, &repaired);
    if (!pacer(0).ok()) break;
    if (status.ok()) continue;
    storage::LogWarning(absl::StrCat("cannot index ", pack, " of repository ", id.ToHex(),
                                     " again: ", absl::CHexEscape(status.message())));
  }
  return repaired;
}

}  // namespace repotxn::txn
