// The entries of a directory of a repository, as a snapshot sees them. Does no I/O. Private to
// txn/.
#ifndef REPOTXN_TXN_STATE_FILE_LISTING_H_
#define REPOTXN_TXN_STATE_FILE_LISTING_H_

#include <set>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "txn/format/entry_effects.h"
#include "txn/format/inventory.h"
#include "txn/state/version_table.h"

namespace repotxn::txn {

// `names` are those that the disk has in `path`. `inventory` may be null. The result is sorted.
std::vector<std::string> ListingAt(wal::Lsn at, absl::string_view path, std::set<std::string> names,
                                   const VersionTable<FileState>& files,
                                   const RepositoryInventory* inventory);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STATE_FILE_LISTING_H_
