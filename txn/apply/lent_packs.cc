#include "txn/apply/lent_packs.h"

#include <string>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "objects/read/object_reader.h"
#include "objects/read/object_set.h"
#include "objects/read/pack_set.h"
#include "objects/write/quarantine.h"
#include "storage/status_macros.h"
#include "txn/apply/private_files.h"
#include "txn/bucket_options.h"
#include "txn/format/layout.h"

namespace repotxn::txn {
namespace {

absl::Status LendFile(storage::FileSystem& fs, const storage::StorePath& from,
                      const storage::StorePath& to) {
  absl::Status linked = fs.Link(from, to);
  // Git would not find a missing or evicted file in its own directory either, and a fork may have
  // the same pack as its pool.
  if (absl::IsNotFound(linked) || IsEvicted(linked) || absl::IsAlreadyExists(linked))
    return absl::OkStatus();
  // A pack that very many forks share may have all the links that a file can have.
  if (absl::IsResourceExhausted(linked)) return CopyTree(fs, from, to);
  return linked;
}

absl::Status LendDirectory(CommittedState& committed, const storage::StorePath& directory,
                           const PackLoan& loan) {
  storage::FileSystem& fs = *committed.file_system();
  // Loose objects come first: one that is gone by its turn is in a pack that is listed below.
  REPOTXN_ASSIGN_OR_RETURN(const auto loose, objects::ListLooseObjects(fs, directory, loan.format));
  for (const ObjectId& oid : loose) {
    const std::string name = objects::LooseObjectName(oid);
    const storage::StorePath link = loan.copy / "objects" / name;
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs, link.Parent()));
    REPOTXN_RETURN_IF_ERROR(LendFile(fs, directory / name, link));
  }
  const storage::StorePath packs = directory / "pack";
  // The refs of the copy may need a pack that was removed later.
  REPOTXN_ASSIGN_OR_RETURN(const auto set, committed.packs().Lister(loan.at)(directory));
  for (const auto& listed : set->packs) {
    if (absl::c_linear_search(loan.left_packs, listed->file)) continue;
    const std::string& pack = listed->name;
    for (const objects::PathKind kind : objects::kCruftPackFiles) {
      const std::string name = objects::PackFileName(pack, kind);
      REPOTXN_RETURN_IF_ERROR(
          LendFile(fs, packs / name, loan.copy / absl::StrCat(kLentPackPrefix, name)));
    }
    // Git would otherwise repack it as the copy's own, and count it towards an automatic gc.
    REPOTXN_RETURN_IF_ERROR(
        storage::WriteFile(fs, loan.copy / absl::StrCat(kLentPackPrefix, pack, ".keep"), ""));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status LendPacksIfNeeded(CommittedState& committed, const PackLoan& loan) {
  const auto has_lost_objects = [&](const storage::StorePath& directory) {
    const RepositoryFile live = SplitRepositoryFile(directory);
    return !live.name.empty() && committed.HasRemovedObjectsOnDisk(live.id);
  };
  if (!loan.has_staged_loss && (committed.packs().removed_count() == 0 ||
                                absl::c_none_of(loan.directories, has_lost_objects)))
    return absl::OkStatus();
  storage::FileSystem& fs = *committed.file_system();
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs, loan.copy / objects::kPackDirectory));
  for (const storage::StorePath& directory : loan.directories)
    REPOTXN_RETURN_IF_ERROR(LendDirectory(committed, directory, loan));
  return objects::BorrowFrom(fs, loan.copy, {});
}

}  // namespace repotxn::txn
