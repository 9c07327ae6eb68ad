// One push from its parsed commands to its report: steps 1 to 6 of receive_pack.h.
//
// Single-threaded.
#ifndef REPOTXN_PROTOCOL_PUSH_SESSION_H_
#define REPOTXN_PROTOCOL_PUSH_SESSION_H_

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "protocol/hooks/hook_set.h"
#include "protocol/hooks/push_hooks.h"
#include "protocol/options.h"
#include "protocol/pending_push.h"
#include "protocol/push/band_writer.h"
#include "protocol/push/push_judge.h"
#include "protocol/push/push_report.h"
#include "protocol/push/push_request.h"
#include "protocol/push/pushed_history.h"
#include "protocol/push/recent_changes.h"
#include "protocol/request.h"
#include "protocol/result.h"
#include "txn/activity.h"
#include "txn/hook_directory.h"
#include "txn/object_staging.h"
#include "txn/quota.h"
#include "txn/repository_path.h"
#include "txn/store.h"

namespace repotxn::protocol {

class PushSession {
 public:
  struct Context {
    txn::Store* store = nullptr;
    const ReceivePackOptions* options = nullptr;
    RecentChanges* changes = nullptr;
    HookTurns* hook_turns = nullptr;
    HookJobs* hook_jobs = nullptr;
    const Request* client = nullptr;
    bool is_stateless = false;
    // The repository that this connection advertised, if any.
    std::optional<RepositoryId> advertised;
  };

  // All of the context and `request` must outlive the session.
  PushSession(Context context, const PushRequest& request);

  // Step 1. kNotFound when the repository is absent and not created by pushes; kPermissionDenied
  // under http.receivepack; kFailedPrecondition for unusable settings or hooks; other errors are the
  // store's. The report has the refusals so far.
  absl::Status Prepare();
  // Steps 2 to 6. The pack is read from `pack` unless nothing is left to do. Fills in `*result`.
  PushReport Execute(const txn::ByteSource& pack, BandWriter& out, Result* result);
  // Makes Execute() report `why` for every ref.
  void RefuseAll(const absl::Status& why) { settled_.RefuseAll(CleanLine(why.message())); }
  // After Prepare(): the repository's receive.keepAlive, or else the server's option.
  absl::Duration keep_alive_interval() const {
    return policy_.keep_alive.value_or(context_.options->keep_alive_interval);
  }

 private:
  class Pending;

  absl::Status PrepareExisting(txn::Transaction& txn, const RepositoryId& id);
  // Steps 2 to 4, which leave their refusals in settled_. Errors refuse the whole push.
  absl::Status Receive(const txn::ByteSource& pack, BandWriter& out);
  // Step 5.
  void Commit(BandWriter& out, Result* result);
  std::vector<PushedRef> PushedRefs(const PushReport& report) const;
  // Whether something is left to commit in `report`; with `atomic` one refusal refuses all.
  bool Narrow(PushReport* report) const { return report->Narrow(request_.capabilities.atomic); }
  // Reports and returns `status`, an error of the pack.
  absl::Status FailUnpack(const absl::Status& status, BandWriter& out);

  // Step 2. A pack that exceeds the quota is no error, but sets over_quota_.
  absl::Status ReceivePackWithinQuota(const txn::ByteSource& pack);
  absl::Status MakeStaging();
  absl::Status IndexPack(const txn::ByteSource& pack);
  // Refuses the commands that need the pack, and discards it with its unread `rest`.
  absl::Status DropPack(const txn::ByteSource& rest);
  // Reserves what the transaction is about to commit, unless the push only deletes refs.
  absl::Status ReserveStaged(txn::Transaction& txn);
  absl::Status RunHooksBefore();
  // The built-in checks that precede the update hook.
  absl::Status JudgeForUpdateHook();

  // Refuses what does not descend from the old value; searches once for each command.
  absl::Status CheckFastForwards(PushReport* report);
  absl::StatusOr<bool> IsFastForward(size_t index, std::unique_ptr<PushedHistory>* history);
  // Opens `*history` if it is null, and starts the time limit of one question to it.
  absl::Status BeginSearch(std::unique_ptr<PushedHistory>* history);

  absl::Status Body(txn::Transaction& txn, BandWriter& out);
  // The policy at the snapshot; an error if the hooks that ran are no longer the repository's.
  absl::StatusOr<PushPolicy> ReadCurrentPolicy(txn::Transaction& txn) const;
  // Everything but the pushed refs.
  absl::Status StageContent(txn::Transaction& txn) const;
  absl::Status RunCallback(const PushCallback& callback, txn::Transaction& txn, BandWriter& out);
  absl::StatusOr<RepositoryId> OpenOrCreate(txn::Transaction& txn);
  void NoteChanges(const RepositoryId& id, wal::Lsn lsn) const;
  void ReportOutcome(const txn::CommitResult& result);

  const Context context_;
  const PushRequest& request_;
  const PushJudge judge_;
  const std::shared_ptr<txn::TrackedTransaction> tracked_;
  const TransactionId transaction_id_;

  // What step 1 found.
  std::optional<RepositoryId> existing_;  // the push commits to no other
  bool may_be_empty_ = true;  // no branch and no HEAD target
  HookSet server_hooks_;
  HookSet hooks_;  // the server's and the repository's
  bool runs_hooks_before_ = false;
  PushPolicy policy_;
  txn::IndexPackOptions index_options_;
  std::optional<int64_t> quota_;

  txn::QuotaReservation reservation_{context_.store};
  absl::Status over_quota_;  // why the pack was dropped
  int64_t pack_bytes_ = 0;   // of the pushed pack, as it is stored
  absl::Time search_deadline_;

  std::shared_ptr<txn::ObjectStaging> staging_;  // null: only deletions, and no hooks
  std::vector<ObjectId> shallow_roots_;
  std::optional<PushHooks> push_hooks_;  // during Execute()
  txn::HookWrites hook_writes_;
  std::vector<std::optional<bool>> fast_forwards_;
  // Refusals that no replay takes back; each run of the body begins with them.
  PushReport settled_;
  // Of the body's last run.
  PushReport attempt_;
  RepositoryId repository_;
  bool is_created_ = false;
  bool has_nothing_left_ = false;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_PUSH_SESSION_H_
