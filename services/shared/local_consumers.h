// Tells a node's own consumers from the replicated ones, which every node has.
#ifndef REPOTXN_SERVICES_SHARED_LOCAL_CONSUMERS_H_
#define REPOTXN_SERVICES_SHARED_LOCAL_CONSUMERS_H_

#include <vector>

#include "absl/status/statusor.h"
#include "storage/kv/metadata_store.h"
#include "wal/log/positions.h"

namespace repotxn::txn {

// Returns the consumers in `positions` that are neither replicated nor holds on the log. It only
// reads `metadata`, so the store may be open.
absl::StatusOr<std::vector<wal::ConsumerPosition>> LocalConsumers(storage::MetadataStore* metadata,
                                                                  const wal::Positions& positions);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_SHARED_LOCAL_CONSUMERS_H_
