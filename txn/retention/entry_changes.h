// Decodes the operations of a log entry into the values that consumers get. Private to txn/.
//
// The functions read no state of the store, so an entry decodes alike on every node and at any
// later time. Thread-safe.
#ifndef REPOTXN_TXN_RETENTION_ENTRY_CHANGES_H_
#define REPOTXN_TXN_RETENTION_ENTRY_CHANGES_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "txn/consumers.h"
#include "wal/operation.h"

namespace repotxn::txn {

std::vector<ConsumedCatalogueChange> DecodeCatalogueChanges(const wal::Manifest& manifest);

// `read` returns the content of a large file, or nothing to leave it out. Its errors are passed on.
using LargeFileReader =
    absl::FunctionRef<absl::StatusOr<std::optional<std::string>>(const wal::PayloadFile&)>;
absl::StatusOr<std::vector<ConsumedFileChange>> DecodeFileChanges(const wal::Manifest& manifest,
                                                                  LargeFileReader read);

// kDataLoss if a key belongs to no key space.
absl::StatusOr<std::vector<ConsumedKeyChange>> DecodeKeyChanges(const wal::Manifest& manifest);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_RETENTION_ENTRY_CHANGES_H_
