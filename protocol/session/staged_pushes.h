// Treats branches that the server itself moves forward in a transaction as a push: the same
// settings, hooks and quota decide. The moves in one repository are one atomic push. Not part of
// the API.
//
//   const txn::CommitResult result = store.Run({}, [&](txn::Transaction& txn) -> absl::Status {
//     pushes.BeginAttempt();
//     ...  // For each branch: Admit(), write its commit, and Move().
//     return pushes.Conclude(txn);
//   });
//   pushes.Finish(result);
//
// A refusal by a setting or a hook is kPermissionDenied. After any error the attempt must not
// commit. Not thread-safe.
#ifndef REPOTXN_PROTOCOL_SESSION_STAGED_PUSHES_H_
#define REPOTXN_PROTOCOL_SESSION_STAGED_PUSHES_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "protocol/push/push_report.h"
#include "protocol/push/push_request.h"
#include "protocol/server.h"
#include "txn/quota.h"

namespace repotxn::protocol {

class StagedPushes {
 public:
  // `server` must outlive it and have no push callbacks. The path of `client` is not used.
  StagedPushes(Server* server, Request client);
  ~StagedPushes();

  // Forgets the moves of the previous attempt.
  void BeginAttempt() { pushes_.clear(); }
  // Checks that the client may push `bytes` more to `branch`, and returns its tip, which is the
  // zero id if it is absent.
  absl::StatusOr<ObjectId> Admit(txn::Transaction& txn, const RepositoryId& id,
                                 const refs::RefName& branch, int64_t bytes);
  // Stages the move of an admitted branch to a descendant of its tip. `bases` are the commits that
  // the new one was made from.
  absl::Status Move(txn::Transaction& txn, const RepositoryId& id, const PushCommand& command,
                    const std::vector<ObjectId>& bases);
  // Reserves the quotas, asks the hooks and stages what they write. Hooks that have accepted the
  // same moves in an earlier attempt do not run again.
  absl::Status Conclude(txn::Transaction& txn);
  // Runs the hooks that follow the commit or its failure. Call it once.
  void Finish(const txn::CommitResult& result);

  int retries_max() const;
  // The first 64 KiB of what a Git client would have shown as "remote:" lines.
  const std::string& messages() const { return messages_; }

 private:
  // The moves of this attempt in one repository.
  struct Push {
    std::string path;
    PushRequest request;
    PushReport report;
    std::vector<ObjectId> bases;
    int64_t bytes = 0;
    bool updates_server_info = false;
  };
  struct HookRun;

  absl::Status ForgetDeletedBranches(txn::Transaction& txn);
  absl::Status ReserveQuota(txn::Transaction& txn, const RepositoryId& id);
  absl::Status AskHooks(txn::Transaction& txn, const RepositoryId& id, const Push& push);
  // `stored` reads the committed repository, or is null if the transaction creates it.
  absl::Status RunHooksBefore(txn::Transaction& txn, txn::Transaction* stored,
                              const RepositoryId& id, const Push& push, HookRun* run);
  // Tells the hooks of a repository that their push is given up.
  void Abandon(const RepositoryId& id);
  void Print(absl::string_view text);

  ReceivePack& server_;
  const Request client_;
  // Sorted by id, so that all transactions take the turns of hooks in the same order.
  std::map<RepositoryId, Push> pushes_;
  std::map<RepositoryId, std::unique_ptr<HookRun>> runs_;
  std::map<RepositoryId, txn::QuotaReservation> reservations_;
  std::string messages_;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_SESSION_STAGED_PUSHES_H_
