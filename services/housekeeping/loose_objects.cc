// The end of loose objects: a repository gets new objects in packs alone, so what lies loose came with it when it was adopted,
// and goes once a merge has taken it into a pack.
//
// No entry says so, since nothing changes: each object is in a pack that a committed entry has added. If we die here: some loose
// files are left, and go with the next merge.
#include "services/housekeeping/loose_objects.h"

#include <set>
#include <vector>

#include "objects/read/object_reader.h"
#include "objects/read/object_set.h"
#include "storage/status_macros.h"
#include "txn/staging/live_objects.h"
#include "txn/packs/pack_keeper.h"

namespace repotxn::txn {

absl::Status DropPackedLooseObjects(CommittedState& committed, const RepositoryState& repository) {
  const storage::StorePath objects = repository.directory() / "objects";
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> loose,
                           objects::ListLooseObjects(*committed.file_system(), objects, repository.format()));
  if (loose.empty()) return absl::OkStatus();
  // Packs that are listed stay until they are read.
  REPOTXN_ASSIGN_OR_RETURN(const FileHold hold, committed.Hold({repository.id()}, {HoldOwner::kUpkeep, {PackUse::kUpkeep}}));
  REPOTXN_ASSIGN_OR_RETURN(const auto names, committed.packs().NewestNames(repository.id()));
  // A pack that has come since the hold may not be on the disk yet, where Git looks for its objects.
  REPOTXN_RETURN_IF_ERROR(committed.root().keeper()->WriteOut({repository.id()}));
  PacksOf packs(committed.file_system(), repository, names);
  std::set<std::string> changed;
  for (const ObjectId& oid : loose) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_packed, packs.Contains(oid));
    if (!is_packed) continue;
    REPOTXN_RETURN_IF_ERROR(committed.file_system()->Remove(objects / objects::LooseObjectName(oid)));
    changed.insert(oid.ToHex().substr(0, 2));
  }
  committed.packs().Relist(repository.id());
  // What comes back after a power cut may name objects that are removed by then.
  for (const std::string& directory : changed)
    REPOTXN_RETURN_IF_ERROR(committed.file_system()->SyncDirectory(objects / directory));
  return absl::OkStatus();
}

}  // namespace repotxn::txn
