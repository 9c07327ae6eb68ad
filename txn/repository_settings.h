// Reads a repository's Git configuration in a transaction.
#ifndef REPOTXN_TXN_REPOSITORY_SETTINGS_H_
#define REPOTXN_TXN_REPOSITORY_SETTINGS_H_

#include "absl/status/statusor.h"
#include "objects/config/parsed_config.h"
#include "storage/id128.h"
#include "txn/transaction.h"

namespace repotxn::txn {

// The settings of `config`, followed by those of `config.worktree` if extensions.worktreeConfig is
// set. A missing file has none. The files join the transaction's read set.
//
// Errors: kFailedPrecondition for a malformed file, and those of Transaction::ReadFile().
absl::StatusOr<objects::ParsedConfig> ReadSettings(Transaction& transaction,
                                                   const RepositoryId& id);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REPOSITORY_SETTINGS_H_
