// Decides whether the server's Git program can serve a repository's ref format. Thread-safe.
#ifndef REPOTXN_PROTOCOL_SERVED_FORMAT_H_
#define REPOTXN_PROTOCOL_SERVED_FORMAT_H_

#include "absl/status/status.h"
#include "storage/id128.h"
#include "txn/transaction.h"

namespace repotxn::protocol {

// kFailedPrecondition, with a message for the client that names the needed version, if the program
// is too old. Otherwise the errors of Transaction::ReadRefFormat(). Counts as reading `config`.
absl::Status CheckRefFormatIsServed(txn::Transaction& txn, const RepositoryId& id);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_SERVED_FORMAT_H_
