#include "txn/apply/lent_packs.h"

#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "objects/read/object_reader.h"
#include "objects/read/object_set.h"
#include "objects/read/pack_list.h"
#include "objects/write/quarantine.h"
#include "storage/status_macros.h"
#include "txn/apply/private_files.h"
#include "txn/bucket_options.h"
#include "txn/format/layout.h"

namespace repotxn::txn {

absl::StatusOr<std::unique_ptr<LentPacks>> LentPacks::MakeIfNeeded(CommittedState& committed,
                                                                   SnapshotMaker& snapshots,
                                                                   const Request& request) {
  if (committed.condemned().size() == 0) return nullptr;
  std::vector<RepositoryId> ids;
  for (const storage::StorePath& directory : request.directories) {
    const RepositoryFile live = SplitRepositoryFile(directory);
    if (!live.name.empty() && !absl::c_linear_search(ids, live.id)) ids.push_back(live.id);
  }
  if (absl::c_none_of(ids, [&](const auto& id) { return committed.HasRemovedObjectsOnDisk(id); }))
    return nullptr;

  FileHold hold(committed.registry(), std::move(ids),
                {HoldOwner::kTransaction, HoldStrength::kFiles, request.at});
  std::unique_ptr<LentPacks> lent(new LentPacks(committed, snapshots.NewPath(), std::move(hold)));
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(lent->fs_, lent->path_ / "pack"));
  for (const storage::StorePath& directory : request.directories)
    REPOTXN_RETURN_IF_ERROR(lent->LinkDirectory(directory, request));
  REPOTXN_RETURN_IF_ERROR(objects::BorrowFrom(lent->fs_, request.copy, {lent->path_}));
  return lent;
}

LentPacks::LentPacks(CommittedState& committed, storage::StorePath path, FileHold hold)
    : committed_(committed),
      fs_(*committed.file_system()),
      leftovers_(committed.root().leftovers()),
      path_(std::move(path)),
      hold_(std::move(hold)) {}

LentPacks::~LentPacks() { RemoveTemporary(fs_, path_, leftovers_); }

absl::Status LentPacks::LinkDirectory(const storage::StorePath& directory, const Request& request) {
  // Loose objects come first: one that is gone by its turn is in a pack that is listed below.
  REPOTXN_ASSIGN_OR_RETURN(const auto loose,
                           objects::ListLooseObjects(fs_, directory, request.format));
  for (const ObjectId& oid : loose) {
    const std::string name = objects::LooseObjectName(oid);
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs_, (path_ / name).Parent()));
    REPOTXN_RETURN_IF_ERROR(LinkFile(directory / name, path_ / name));
  }
  const storage::StorePath packs = directory / "pack";
  // The refs of the copy may need a pack that was removed later.
  const auto is_hidden = [&](absl::string_view pack) {
    const wal::Lsn removed = committed_.condemned().RemovalOf(
        packs / objects::PackFileName(pack, objects::PathKind::kPack));
    return removed != wal::Lsn::Zero() && removed <= request.at;
  };
  REPOTXN_ASSIGN_OR_RETURN(const auto shown, objects::ListPackNames(fs_, packs, is_hidden,
                                                                    objects::LaterPacks::kIgnored));
  for (const std::string& pack : shown) {
    for (const objects::PathKind kind : objects::kCruftPackFiles) {
      const std::string name = objects::PackFileName(pack, kind);
      REPOTXN_RETURN_IF_ERROR(LinkFile(packs / name, path_ / "pack" / name));
    }
  }
  return absl::OkStatus();
}

absl::Status LentPacks::LinkFile(const storage::StorePath& from, const storage::StorePath& to) {
  absl::Status linked = fs_.Link(from, to);
  // Git would not find a missing or evicted file in its own directory either, and a fork may have
  // the same pack as its pool.
  if (absl::IsNotFound(linked) || IsEvicted(linked) || absl::IsAlreadyExists(linked))
    return absl::OkStatus();
  // A pack that very many forks share may have all the links that a file can have.
  if (absl::IsResourceExhausted(linked)) return CopyTree(fs_, from, to);
  return linked;
}

}  // namespace repotxn::txn
