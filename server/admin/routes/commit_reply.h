// A write of the administration: one transaction, and an answer that always tells its outcome.
//
//   committed      the route's status; {"outcome", "transaction_id", "lsn", "position"}; LSN 0: nothing changed; what reads
//                  may ask for to see it (server/admin/base/position.h)
//   not committed  the status of the error; {"error", "outcome", "transaction_id"}
//   unknown        202 when only the wait ended, 503 when a sync failed or the store stops;
//                  {"error", "outcome", "transaction_id", "ask"}: where to ask for the outcome
//
// A second call with the same request id finds the first, changes nothing, and gets its answer. If its method, path,
// query or body differs, it is refused with 409.
//
// Thread-safe.
#ifndef REPOTXN_ADMIN_COMMIT_REPLY_H_
#define REPOTXN_ADMIN_COMMIT_REPLY_H_

#include <memory>
#include <set>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/admin/base/call.h"
#include "txn/store.h"

namespace repotxn::protocol {
class StagedPushes;
}  // namespace repotxn::protocol

namespace repotxn::admin {

struct Matched;

// One attempt of a transaction that may hold several writes.
struct JointWrite {
  txn::Transaction* transaction;
  protocol::StagedPushes* pushes;
  absl::Time time;           // Of the request, so that every attempt makes the same commits.
  absl::Status status = {};  // Of the write that has joined last.
  // The repositories in which a write has changed refs.
  std::set<RepositoryId> with_changed_refs = {};
  int64_t edited_directories = 0;  // Of all its commits.
};

// In a batch it only stages: the reply has the status and no fields.
Reply Commit(const Matched& matched, absl::FunctionRef<absl::Status(txn::Transaction&)> body, int committed_status = 200);
// The same for a body that moves branches as a push does. The reply gets the `messages` of the hooks. It also gets the fields of
// `details` if that run of the body has committed or failed.
Reply CommitWithPushes(const Matched& matched, absl::FunctionRef<absl::Status(JointWrite&, Json& details)> body,
                       int committed_status = 200);

enum class OnRepeat : bool { kRunAgain, kReplay };

// For a write that cannot go through Commit(). Runs `action` unless the request id belongs to a different call, and
// records the id after a success. The two are not atomic: a concurrent call, or one after a crash in between, runs too.
Reply RunWithRequestId(txn::Store& store, const Call& call, OnRepeat on_repeat, absl::FunctionRef<Reply()> action);

// The id under which the store keeps a caller's request id. Each prefix has its own ids, so that a caller cannot see,
// take or fence those of another.
std::string StoredRequestId(const PathPrefix& prefix, const std::string& request_id);

// The answer that a result gets.
Reply ResultReply(const txn::CommitResult& result, int committed_status);

// A transaction that only reads.
absl::StatusOr<std::unique_ptr<txn::Transaction>> BeginRead(txn::Store& store, const Call& call);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_COMMIT_REPLY_H_
