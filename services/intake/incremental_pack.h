// Packs the objects of a source that an update needs. Git runs in a scratch repository that borrows
// them, so it neither reads the source's `config` nor writes there. Thread-safe (no state).
#ifndef REPOTXN_SERVICES_INTAKE_INCREMENTAL_PACK_H_
#define REPOTXN_SERVICES_INTAKE_INCREMENTAL_PACK_H_

#include <vector>

#include "absl/status/statusor.h"
#include "txn/import.h"

namespace repotxn::txn {

// `directories` are the object directories of the repository `source` in `host`. The pack is thin.
//
// Errors: kNotFound without a scratch directory or if the source has none of the known objects;
// those of OpenStreamedPack() and of the disk.
absl::StatusOr<ByteSource> OpenIncrementalPack(storage::FileSystem& host,
                                               const storage::StorePath& source,
                                               const std::vector<storage::StorePath>& directories,
                                               ObjectFormat format, const ImportNeeds& needs,
                                               const DirectoryImportOptions& options);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_INTAKE_INCREMENTAL_PACK_H_
