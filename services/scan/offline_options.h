// Options for a tool that opens a store briefly, without knowing the settings of its usual server.
#ifndef REPOTXN_TXN_MAINTENANCE_OFFLINE_OPTIONS_H_
#define REPOTXN_TXN_MAINTENANCE_OFFLINE_OPTIONS_H_

#include <cstdint>
#include <limits>

#include "absl/time/time.h"
#include "storage/bucket/open_bucket.h"
#include "txn/store.h"

namespace repotxn::txn {

// Stands for "forever". Stored times are unsigned, so a cutoff must not fall before 1970.
inline constexpr absl::Duration kRetentionMax = absl::Hours(50 * 365 * 24);

// With these, the store prunes no object, purges no repository, forgets no ref history and drops no
// consumer unless a call asks for it. Outcomes do expire, at every checkpoint, or a store without a
// server would collect them forever: the caller must set `outcome_retention` to that of the server.
inline StoreOptions OfflineStoreOptions() {
  StoreOptions options;
  options.housekeeping_interval = absl::ZeroDuration();
  options.inventory_interval = absl::ZeroDuration();
  // Only the server knows whether the operator wants to keep a downgrade possible.
  options.take_compact_format = false;
  options.bucket.interval = absl::ZeroDuration();
  // The tool's own endpoint replaces the one that the store has logged.
  options.bucket.endpoint = storage::DefaultBucketEndpoint();
  options.unreachable_grace = kRetentionMax;
  options.undelete_retention = kRetentionMax;
  options.ref_history_retention = kRetentionMax;
  options.ref_history_objects_kept = kRetentionMax;
  options.consumer_bytes_max = std::numeric_limits<int64_t>::max();
  options.archive_lag_bytes_max = std::numeric_limits<int64_t>::max();
  return options;
}

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_MAINTENANCE_OFFLINE_OPTIONS_H_
