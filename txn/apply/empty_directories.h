// Repairs a store that was copied by a tool that drops empty directories. Private to txn/.
#ifndef REPOTXN_TXN_EMPTY_DIRECTORIES_H_
#define REPOTXN_TXN_EMPTY_DIRECTORIES_H_

#include "storage/file_system.h"
#include "storage/kv/metadata_store.h"

namespace repotxn::txn {

// Durably creates the missing directories of groups, and those that Git needs in each repository.
// Idempotent. A repository whose own directory is missing is left alone.
absl::Status RestoreEmptyDirectories(storage::FileSystem& fs, storage::MetadataStore& metadata);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_EMPTY_DIRECTORIES_H_
