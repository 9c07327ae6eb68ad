// Implements receive.updateServerInfo. Thread-safe.
#ifndef REPOTXN_PROTOCOL_SERVER_INFO_H_
#define REPOTXN_PROTOCOL_SERVER_INFO_H_

#include <string>

#include "absl/status/status.h"
#include "protocol/request.h"
#include "storage/id128.h"
#include "txn/store.h"
#include "txn/transaction.h"

namespace repotxn::protocol {

// Stages info/refs as `git update-server-info` writes it, if it differs. This reads every ref, so
// it belongs in a transaction of its own, where a conflict does not cost a push.
absl::Status StageServerInfo(txn::Transaction& txn, const RepositoryId& id);

// Commits that after a push. Returns a warning for the client, or nothing.
std::string UpdateServerInfo(txn::Store& store, const RepositoryId& id, const Request& client,
                             int retries_max);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_SERVER_INFO_H_
