// The row that records the last rebuild of the catalogue. A rebuild changes rows without a log
// entry, so later entries must not be replayed over an earlier backup. Thread-safe.
#ifndef REPOTXN_SERVICES_REPAIR_REBUILD_MARK_H_
#define REPOTXN_SERVICES_REPAIR_REBUILD_MARK_H_

#include <optional>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "storage/kv/metadata_store.h"
#include "wal/lsn.h"

namespace repotxn::txn {

struct RebuildMark {
  wal::Lsn lsn;  // The end of the log at that time.
  absl::Time time;
};

void PutRebuildMark(const RebuildMark& mark, storage::MetadataBatch* batch);
// Errors: kDataLoss if the row is malformed; those of the metadata store.
absl::StatusOr<std::optional<RebuildMark>> ReadRebuildMark(storage::MetadataStore& metadata);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_REPAIR_REBUILD_MARK_H_
