// Decides whether a push creates its repository. As thread-safe as the transaction.
#ifndef REPOTXN_PROTOCOL_PUSH_CREATION_RULE_H_
#define REPOTXN_PROTOCOL_PUSH_CREATION_RULE_H_

#include "absl/status/status.h"
#include "protocol/options.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/calls/moved_path.h"

namespace repotxn::protocol {

// `failure` is the error of opening `path` in `txn`. Returns it, or an error of
// txn::CheckNotMovedAway(), unless the push may create the repository.
inline absl::Status CheckPushMayCreate(txn::Transaction& txn, const txn::RepositoryPath& path,
                                       const absl::Status& failure,
                                       const ReceivePackOptions& options) {
  REPOTXN_DCHECK(!failure.ok());
  if (!absl::IsNotFound(failure)) return failure;
  REPOTXN_RETURN_IF_ERROR(txn::CheckNotMovedAway(txn, path));
  return options.create_on_push ? absl::OkStatus() : failure;
}

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_PUSH_CREATION_RULE_H_
