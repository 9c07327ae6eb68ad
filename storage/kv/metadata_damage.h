// Tells a metadata store that is damaged from one that has stopped for another reason.
#ifndef REPOTXN_STORAGE_KV_METADATA_DAMAGE_H_
#define REPOTXN_STORAGE_KV_METADATA_DAMAGE_H_

#include "absl/status/status.h"

namespace repotxn::storage {

// `health` is a result of MetadataStore::Health(), whose code is the same for every cause.
bool IsStoppedByDamage(const absl::Status& health);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_KV_METADATA_DAMAGE_H_
