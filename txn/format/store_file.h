// The file STORE, which makes a directory a store: the format line, then "id <32 hex digits>" and "incarnation <32 hex digits>",
// each ended by a newline. Written elsewhere and renamed, so it is there whole or not at all.
//
// Pure. Thread-compatible.
#ifndef REPOTXN_TXN_STORE_FILE_H_
#define REPOTXN_TXN_STORE_FILE_H_

#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "storage/id128.h"
#include "wal/format/format_level.h"

namespace repotxn::txn {

std::string StoreFileContent(const StoreId& id, const StoreId& incarnation, wal::FormatLevel level);
// Reads only the format line. Errors as below.
absl::StatusOr<wal::FormatLevel> StoreFileLevel(absl::string_view content);
// Id and incarnation. kDataLoss; kUnimplemented: a newer format level.
absl::StatusOr<std::pair<StoreId, StoreId>> ParseStoreFile(const std::string& content);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STORE_FILE_H_
