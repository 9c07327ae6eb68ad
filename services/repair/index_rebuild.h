// Makes the index and the reverse index of an intact pack again: private to txn/.
//
// Git writes the same bytes for the same pack, so the inventory tells whether a new file is right.
// Only such a file is installed, durably and by rename. Thread-safe.
#ifndef REPOTXN_SERVICES_REPAIR_INDEX_REBUILD_H_
#define REPOTXN_SERVICES_REPAIR_INDEX_REBUILD_H_

#include <string>
#include <vector>

#include "services/scan/repository_inspector.h"

namespace repotxn::txn {

// Repairs what it can of `damage`, the result of a scan of checksums, and returns the names of
// those files. It logs a failure, which leaves the file damaged. An error of `pacer` ends it.
std::vector<std::string> RebuildPackIndexes(RepositoryInspector& inspector, const RepositoryId& id,
                                            const std::vector<FileDamage>& damage,
                                            const objects::ReadPacer& pacer);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_REPAIR_INDEX_REBUILD_H_
