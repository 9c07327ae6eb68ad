#include "txn/staged_pack.h"

#include "storage/status_macros.h"
#include "txn/staging/staged_objects.h"

namespace repotxn::txn {

absl::StatusOr<int64_t> StagedPackBytes(const ObjectStaging& staging) {
  return dynamic_cast<const StagedObjects&>(staging).PackBytes();
}

absl::StatusOr<std::shared_ptr<objects::ObjectLookup>> LookupWithStagedPack(
    ObjectStaging& staging) {
  auto& staged = dynamic_cast<StagedObjects&>(staging);
  auto lookup = staged.AllObjects();
  REPOTXN_RETURN_IF_ERROR(staged.UnlessPurged(lookup.status()));
  return lookup;
}

}  // namespace repotxn::txn
