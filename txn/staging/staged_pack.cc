#include "txn/staged_pack.h"

#include "objects/format/git_path.h"
#include "storage/status_macros.h"
#include "txn/staging/staged_objects.h"

namespace repotxn::txn {

absl::StatusOr<int64_t> StagedPackBytes(const ObjectStaging& staging) {
  const auto& staged = dynamic_cast<const StagedObjects&>(staging);
  if (!staged.has_pack()) return 0;
  REPOTXN_ASSIGN_OR_RETURN(
      const storage::FileInfo info,
      staged.context().fs->Stat(
          staged.directory() /
          objects::PackFilePath(staged.pack_name(), objects::PathKind::kPack)));
  return info.size;
}

absl::StatusOr<std::shared_ptr<objects::ObjectLookup>> LookupWithStagedPack(
    ObjectStaging& staging) {
  auto& staged = dynamic_cast<StagedObjects&>(staging);
  auto lookup = staged.AllObjects();
  REPOTXN_RETURN_IF_ERROR(staged.UnlessPurged(lookup.status()));
  return lookup;
}

}  // namespace repotxn::txn
