// One push from its parsed commands to its report: steps 1 to 6 of receive_pack.h.
//
// Single-threaded.
#ifndef REPOTXN_PROTOCOL_PUSH_SESSION_H_
#define REPOTXN_PROTOCOL_PUSH_SESSION_H_

#include <memory>
#include <optional>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "protocol/push/band_writer.h"
#include "protocol/push/push_judge.h"
#include "protocol/session/push_guards.h"
#include "storage/base/client_message.h"
#include "txn/current_answers.h"

namespace repotxn::protocol {

class PushSession {
 public:
  // All of the context and `request` must outlive the session. `advertised` is the repository that
  // this connection has shown, if any.
  PushSession(const PushContext& context, const PushRequest& request,
              std::optional<RepositoryId> advertised = std::nullopt);

  // Step 1. kNotFound when the repository is absent and not created by pushes; kPermissionDenied
  // under http.receivepack; kFailedPrecondition for unusable settings or hooks; other errors are the
  // store's. The report has the refusals so far.
  absl::Status Prepare();
  // Steps 2 to 6. The pack is read from `pack` unless nothing is left to do. Fills in `*result`.
  PushReport Execute(const txn::ByteSource& pack, BandWriter& out, Result* result);
  // Makes Execute() report `why` for every ref.
  void RefuseAll(const absl::Status& why) { settled_.RefuseAll(CleanLine(storage::ClientMessage(why))); }
  // After Prepare(): the repository's receive.keepAlive, or else the server's option.
  absl::Duration keep_alive_interval() const {
    return terms_.policy.keep_alive.value_or(context_.options->keep_alive_interval);
  }

 private:
  // Forgets what step 1 has found.
  void Reset();
  absl::Status PrepareAtNewSnapshot();
  // Refuses the whole push if the refusals so far may come from a replaced owner.
  absl::Status ConfirmRefusals();
  absl::Status PrepareExisting(txn::Transaction& txn, const RepositoryId& id);
  // Steps 2 to 4, which leave their refusals in settled_. Errors refuse the whole push.
  absl::Status Receive(const txn::ByteSource& pack);
  // Step 5.
  void Commit(Result* result);
  // Whether something is left to commit in `report`; with `atomic` one refusal refuses all.
  bool Narrow(PushReport* report) const { return report->Narrow(request_.capabilities.atomic); }
  // Reports and returns `status`, an error of the pack.
  absl::Status FailUnpack(const absl::Status& status);

  // Step 2. A pack that exceeds the quota is no error, but sets over_quota_.
  absl::Status ReceivePackWithinQuota(const txn::ByteSource& pack);
  absl::Status MakeStaging();
  absl::Status IndexPack(const txn::ByteSource& pack);
  // Refuses the commands that need the pack, and discards it with its unread `rest`.
  absl::Status DropPack(const txn::ByteSource& rest);
  // The built-in checks that precede the update hook.
  absl::Status JudgeForUpdateHook();

  absl::Status Body(txn::Transaction& txn);
  // The policy at the snapshot; an error if the hooks that ran are no longer the repository's.
  absl::StatusOr<PushPolicy> ReadCurrentPolicy(txn::Transaction& txn) const;
  absl::StatusOr<RepositoryId> OpenOrCreate(txn::Transaction& txn);
  void ReportOutcome(const txn::CommitResult& result);
  // `received` is the result of step 2.
  void ReportLostRace(const absl::Status& received);

  const PushContext context_;
  const PushRequest& request_;
  const std::optional<RepositoryId> advertised_;
  const PushJudge judge_;
  const std::shared_ptr<txn::TrackedTransaction> tracked_;
  const TransactionId transaction_id_;
  txn::RefusalCheck refusals_;

  // What step 1 found.
  wal::Lsn began_at_;
  PushTerms terms_;
  bool may_be_empty_ = true;  // no branch and no HEAD target
  bool runs_hooks_before_ = false;

  PushedObjects objects_;    // the push commits to no other repository than theirs
  absl::Status over_quota_;  // why the pack was dropped
  BandWriter* out_ = nullptr;  // during Execute()
  PushGuards guards_;
  // Refusals that no replay takes back; each run of the body begins with them.
  PushReport settled_;
  // Of the body's last run.
  PushReport attempt_;
  RepositoryId repository_;
  bool is_created_ = false;
  bool has_nothing_left_ = false;
  bool has_lost_attempt_ = false;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_PUSH_SESSION_H_
