// Stops whoever still uses the old path of a moved repository from creating another one there by
// accident. Private to the library. As thread-safe as the transaction.
#ifndef REPOTXN_TXN_CALLS_MOVED_PATH_H_
#define REPOTXN_TXN_CALLS_MOVED_PATH_H_

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "txn/transaction.h"

namespace repotxn::txn {

// Call it after OpenRepository() has found nothing at `path`, which declares the read.
//
// Errors
//   kNotFound  a repository has moved away, and none has taken the path since. Only the host's
//              text (storage/base/client_message.h) has the new path.
// Any other is that of a read.
absl::Status CheckNotMovedAway(Transaction& transaction, const RepositoryPath& path);

// The new path that such an error names. Nothing for any other, and for a deleted repository.
std::optional<std::string> NewPathNamedBy(const absl::Status& status);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CALLS_MOVED_PATH_H_
