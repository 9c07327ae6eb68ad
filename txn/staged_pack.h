// Reads an indexed pack that is not part of a transaction yet. Not part of the API.
//
// `staging` must come from Store::StageObjects(), and one caller at a time may use it. Errors are
// those of the file system, and kAborted if the repository was purged.
#ifndef REPOTXN_TXN_STAGED_PACK_H_
#define REPOTXN_TXN_STAGED_PACK_H_

#include <cstdint>
#include <memory>

#include "absl/status/statusor.h"
#include "objects/read/object_lookup.h"
#include "txn/object_staging.h"

namespace repotxn::txn {

// The size of the pack file that a commit would add. Zero if there is none.
absl::StatusOr<int64_t> StagedPackBytes(const ObjectStaging& staging);

// The objects of the pack, in front of those of the repository and its pools. The result must not
// outlive `staging`.
absl::StatusOr<std::shared_ptr<objects::ObjectLookup>> LookupWithStagedPack(ObjectStaging& staging);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGED_PACK_H_
