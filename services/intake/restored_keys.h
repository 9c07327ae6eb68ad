// The keys at the start of the stream of a BackedUpRepository (txn/restore_repository.h).
//
// Thread-safe.
#ifndef REPOTXN_SERVICES_INTAKE_RESTORED_KEYS_H_
#define REPOTXN_SERVICES_INTAKE_RESTORED_KEYS_H_

#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "txn/object_staging.h"
#include "txn/transaction.h"

namespace repotxn::txn {

using RestoredKeys = std::vector<std::pair<std::string, std::string>>;

// Encodes every key of the repository. kResourceExhausted if they are too large.
absl::StatusOr<std::string> EncodeRestoredKeys(Transaction& transaction, const RepositoryId& id);

// Reads the keys and no byte more. kInvalidArgument if they are malformed or cut off.
absl::StatusOr<RestoredKeys> ReadRestoredKeys(const ByteSource& stream);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_INTAKE_RESTORED_KEYS_H_
