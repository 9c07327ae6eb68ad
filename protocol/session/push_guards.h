// What every push has to pass, whether a Git client has sent it (push_session.h) or the server has
// made it (staged_pushes.h). Those two only bring the objects and the refs. The order is:
//
//   AdmitPush()  settings, the read-only mark, and the rules and quota for the objects
//   FindHooks()
//   AwaitTurn()
//   AskHooks()   pre-receive, proc-receive and update; once
//   Stage()      the hooks' writes, policy, refs, before_commit, quota and reference-transaction;
//                in each attempt of the transaction
//   Finish()     the hooks that follow the outcome
//
// Refusals go into the report. An error refuses the whole push. Not thread-safe.
#ifndef REPOTXN_PROTOCOL_SESSION_PUSH_GUARDS_H_
#define REPOTXN_PROTOCOL_SESSION_PUSH_GUARDS_H_

#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "protocol/hooks/push_hooks.h"
#include "protocol/push/pushed_history.h"
#include "protocol/push/recent_changes.h"
#include "protocol/result.h"
#include "txn/activity.h"
#include "txn/quota.h"

namespace repotxn::protocol {

struct PushContext {
  txn::Store* store = nullptr;
  const ReceivePackOptions* options = nullptr;
  RecentChanges* changes = nullptr;
  HookTurns* hook_turns = nullptr;
  HookJobs* hook_jobs = nullptr;
  const Request* client = nullptr;
  bool is_stateless = false;
};

// The terms on which a repository takes a push.
struct PushTerms {
  std::string path;
  ObjectFormat format = ObjectFormat::kSha1;
  PushPolicy policy;
  absl::Status writable;  // After an error here, the fields below are not set.
  txn::IndexPackOptions object_rules;
  std::optional<int64_t> quota;
};

// kPermissionDenied under http.receivepack; kFailedPrecondition for unusable settings.
absl::StatusOr<PushTerms> AdmitPush(const PushContext& context, txn::Transaction& txn,
                                    const RepositoryId& id);

// While the result lives, the client's cancellation aborts the transaction `id`.
using CancellationLink = std::stop_callback<std::function<void()>>;
CancellationLink AbortOnCancellation(const PushContext& context, const TransactionId& id);

absl::Status RepositoryReplaced();
std::vector<PushedRef> PushedRefs(const PushRequest& request, const PushReport& report);

class PushGuards {
 public:
  // All that the arguments refer to must outlive it. The caller fills in `objects` before
  // AskHooks() and Stage(). `print` shows text to the user.
  PushGuards(const PushContext& context, const PushRequest& request, const PushedObjects& objects,
             txn::TrackedTransaction& tracked, std::function<void(absl::string_view)> print);
  PushGuards(const PushGuards&) = delete;
  PushGuards& operator=(const PushGuards&) = delete;

  // Finds the server's hooks, and those of the repository `id` if there is one.
  absl::Status FindHooks(txn::Transaction& txn, const std::optional<RepositoryId>& id,
                         const PushPolicy& policy);
  const HookSet& hooks() const { return hooks_; }
  // Whether `txn` sees the hooks that were found. Declares them as read.
  absl::StatusOr<bool> HasSameHooks(txn::Transaction& txn, const RepositoryId& id,
                                    const PushPolicy& policy) const;
  void PrintHints() const;
  // Shows what Git has said about a pack that was refused with `status`.
  void PrintPackErrors(const absl::Status& status) const;

  // Waits for earlier pushes whose hooks write. Null for a new repository.
  std::shared_ptr<HookTurns::Turn> AwaitTurn() const;
  // Keeps `turn` until Finish(). `judge` makes the built-in checks that precede the update hook.
  absl::Status AskHooks(std::shared_ptr<HookTurns::Turn> turn, PushReport* report,
                        absl::FunctionRef<absl::Status()> judge);
  const txn::HookWrites& hook_writes() const { return hook_writes_; }

  // Refuses what does not descend from the old value; searches once for each command.
  absl::Status CheckFastForwards(PushReport* report);
  // The push's share of the quota, to refuse objects before Stage() would.
  txn::QuotaReservation& reservation() { return reservation_; }

  // Requires that `txn` has the objects, and that a command is left. `stage_refs` writes the refs
  // that the report accepts. Commit only if a command is left afterwards.
  absl::Status Stage(txn::Transaction& txn, const RepositoryId& id, PushReport* report,
                     absl::FunctionRef<absl::Status()> stage_refs);
  // `commit` is null if none was attempted. Call it once.
  void Finish(const txn::CommitResult* commit, const PushPolicy& policy, const PushReport& report);

 private:
  class Pending;

  absl::Status RunCallback(const PushCallback& callback, txn::Transaction& txn, PushReport* report);
  // Reserves what the transaction is about to commit, unless the push only deletes refs.
  absl::Status ReserveStaged(txn::Transaction& txn, PushReport* report);
  void NoteChanges(const PushReport& report, wal::Lsn lsn) const;
  absl::StatusOr<bool> IsFastForward(size_t index, std::unique_ptr<PushedHistory>* history);
  // Opens `*history` if it is null, and starts the time limit of one question to it.
  absl::Status BeginSearch(std::unique_ptr<PushedHistory>* history);

  const PushContext context_;
  const PushRequest& request_;
  const PushedObjects& objects_;
  txn::TrackedTransaction& tracked_;
  const std::function<void(absl::string_view)> print_;

  HookSet server_hooks_;
  HookSet hooks_;  // The server's and the repository's.
  PushHooks push_hooks_;
  txn::HookWrites hook_writes_;
  txn::QuotaReservation reservation_{context_.store};
  std::vector<std::optional<bool>> fast_forwards_;
  absl::Time search_deadline_;
  RepositoryId repository_;  // Of the last Stage().
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_SESSION_PUSH_GUARDS_H_
