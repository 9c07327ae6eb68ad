// Turns the branches that the server itself moves forward in a transaction into pushes, and leads
// those through push_guards.h. The moves in one repository are one atomic push. Not part of the
// API.
//
//   const txn::CommitResult result = store.Run(options, [&](txn::Transaction& txn) -> absl::Status
//   {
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

#include "absl/status/statusor.h"
#include "protocol/server.h"
#include "protocol/session/push_guards.h"

namespace repotxn::protocol {

class StagedPushes {
 public:
  // `server` must outlive it. `id` is that of the transaction. The path of `client` is not used.
  StagedPushes(Server* server, Request client, const TransactionId& id);
  ~StagedPushes();

  // Forgets the moves of the previous attempt.
  void BeginAttempt();
  // Checks that the client may push `bytes` more to `branch`, and returns its tip, which is the
  // zero id if it is absent.
  absl::StatusOr<ObjectId> Admit(txn::Transaction& txn, const RepositoryId& id,
                                 const refs::RefName& branch, int64_t bytes);
  // Stages the move of an admitted branch to a descendant of its tip.
  absl::Status Move(txn::Transaction& txn, const RepositoryId& id, const PushCommand& command);
  // Asks the remaining guards. Hooks that have accepted the same moves in an earlier attempt do not
  // run again.
  absl::Status Conclude(txn::Transaction& txn);
  // Runs the hooks that follow the commit or its failure. Call it once.
  void Finish(const txn::CommitResult& result);

  int retries_max() const { return context_.options->retries_max; }
  // The first 64 KiB of what a Git client would have shown as "remote:" lines.
  const std::string& messages() const { return messages_; }

 private:
  // The moves of this attempt in one repository.
  struct Push {
    PushTerms terms;
    PushRequest request;
    PushReport report;
    int64_t bytes = 0;
  };
  struct Passage;

  absl::Status PassGuards(txn::Transaction& txn);
  // Its steps, in order.
  absl::Status ForgetDeletedBranches(txn::Transaction& txn);
  absl::Status BeginPassage(txn::Transaction& txn, const RepositoryId& id, const Push& push);
  absl::Status AwaitTurns(txn::Transaction& txn);
  absl::Status CheckObjects(txn::Transaction& txn, const RepositoryId& id, Passage& passage) const;
  absl::Status AskHooks(txn::Transaction& txn, const RepositoryId& id, Passage& passage);
  absl::Status Stage(txn::Transaction& txn, const RepositoryId& id, Passage& passage) const;
  // Tells the hooks of a repository that their push is given up.
  void Abandon(const RepositoryId& id);

  const Request client_;
  const PushContext context_;
  const std::shared_ptr<txn::TrackedTransaction> tracked_;
  const CancellationLink on_cancel_;
  // Sorted by id, so that all transactions take the turns of hooks in the same order.
  std::map<RepositoryId, Push> pushes_;
  std::map<RepositoryId, std::unique_ptr<Passage>> passages_;
  // They last over all attempts, so that a commit is not overtaken while it is made again.
  std::map<RepositoryId, std::shared_ptr<HookTurns::Turn>> turns_;
  std::string messages_;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_SESSION_STAGED_PUSHES_H_
