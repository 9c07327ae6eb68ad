// Judges the commands of a push against one snapshot, and stages those that hold.
//
// Used twice: in a read-only transaction, before the pack is read or else between the hooks, and in
// each run of the commit's body. What is read there is a declared read, so a command that was judged
// good cannot have become bad at commit.
//
// Single-threaded.
#ifndef REPOTXN_PROTOCOL_PUSH_JUDGE_H_
#define REPOTXN_PROTOCOL_PUSH_JUDGE_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "protocol/push/push_policy.h"
#include "protocol/push/push_report.h"
#include "protocol/push/push_request.h"
#include "protocol/push/recent_changes.h"
#include "refs/ref_value.h"
#include "storage/id128.h"
#include "txn/transaction.h"

namespace repotxn::protocol {

// From the repository's own `config`, and then `request`. A file that is malformed is kFailedPrecondition.
absl::StatusOr<PushPolicy> ReadPushPolicy(txn::Transaction& txn, const RepositoryId& id, const RequestSettings& request);
// kPermissionDenied if http.receivepack is false.
absl::Status CheckHttpPushes(const PushPolicy& policy);
// The end of the chain of symbolic refs; its value is absent if the chain is too long.
absl::StatusOr<refs::NamedRef> FollowRef(txn::Transaction& txn, const RepositoryId& id,
                                         const refs::RefName& name);
// The value with symbolic refs followed, at most 5 times; absent when the chain ends nowhere.
absl::StatusOr<refs::RefValue> ReadResolved(txn::Transaction& txn, const RepositoryId& id,
                                            const refs::RefName& name);

class PushJudge {
 public:
  // `changes` may be null. All must outlive the judge.
  PushJudge(const PushRequest& request, const RecentChanges* changes)
      : request_(request), changes_(changes) {}

  enum class Pass : uint8_t {
    kEarly,
    // Skips old values: Git compares them last, so its update hook also sees stale commands.
    kBeforeUpdateHook,
    // Takes HEAD's target for the current branch without reading it, so that a deletion does not
    // conflict with pushes to that branch.
    kCommit,
  };

  // Refuses hidden refs, and delegates those that receive.procReceiveRefs names.
  void Route(const PushPolicy& policy, PushReport* report) const;
  // Refuses in `report` (one entry a command, in order) what names, policy or old values forbid at
  // the transaction's snapshot, and notes symbolic refs. Entries already refused or delegated are
  // left alone.
  absl::Status Judge(txn::Transaction& txn, const RepositoryId& id, const PushPolicy& policy,
                     PushReport* report, Pass pass = Pass::kCommit) const;
  // The same for a repository that does not exist: every old value is absent.
  void JudgeWithoutRepository(PushReport* report) const;

  // Stages the commands that the server applies, deletions first, so that a ref may take the place of
  // a directory of refs. A command that cannot be staged is refused in `report`.
  absl::Status Stage(txn::Transaction& txn, const RepositoryId& id, const PushPolicy& policy, PushReport* report) const;

  // Points HEAD of a repository without branches to NewHeadTarget(). Call it before Stage().
  absl::Status StageHead(txn::Transaction& txn, const RepositoryId& id, const PushReport& report) const;
  // The branch that HEAD of an empty repository is set to, given HEAD's target: none when that
  // target is among the created branches or no branch is created.
  std::string NewHeadTarget(absl::string_view head_target, const PushReport& report) const;

 private:
  // Empty when the name is good.
  static std::string JudgeName(const PushCommand& command);
  // Who gave `ref` the value that was found, as far as it is known: " by transaction <id> at LSN <n>", else "". A replay
  // knows it from the conflict that its attempt lost with; for another ref, or when the value was there before the push
  // began, `changes` may remember.
  std::string RivalOf(const txn::Transaction& txn, const RepositoryId& id, const PushCommand& command,
                      const refs::RefValue& found) const;
  void RefuseMismatch(txn::Transaction& txn, const RepositoryId& id, const PushCommand& command,
                      const refs::RefValue& found, RefReport* ref) const;
  absl::Status JudgeOne(txn::Transaction& txn, const RepositoryId& id, const PushPolicy& policy,
                        const PushCommand& command, Pass pass, RefReport* ref) const;
  // Pairs each symbolic ref with the command for its target.
  void JudgeAliases(PushReport* report) const;

  const PushRequest& request_;
  const RecentChanges* const changes_;
};

// Why Transaction::UpdateRef() refused, for the report; the detail goes into `detail`.
std::string RefusalOf(const absl::Status& status, const std::string& name, std::string* detail);

// The error of a ref update, without the name of a hidden ref that is in its way.
absl::Status WithoutHiddenRef(absl::Status status, const PushPolicy& policy);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_PUSH_JUDGE_H_
