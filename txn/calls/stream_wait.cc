#include "txn/calls/stream_wait.h"

#include <memory>
#include <optional>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/calls/answer_check.h"
#include "txn/staging/child_limits.h"
#include "txn/stored_objects.h"

namespace repotxn::txn {
namespace {

template <typename Wait>
auto WaitAtRest(const TransactionParts& parts, bool needs_snapshot, Wait wait) -> decltype(wait()) {
  std::optional<HostWait> waiting(std::in_place, parts.outcomes, parts.changes, needs_snapshot);
  auto result = wait();
  waiting.reset();
  if (needs_snapshot) REPOTXN_RETURN_IF_ERROR(parts.changes->life->CheckNotEnded());
  return result;
}

}  // namespace

absl::StatusOr<size_t> AwaitSource(const TransactionParts& parts, const ByteSource& source,
                                   absl::Span<char> out) {
  return WaitAtRest(parts, /*needs_snapshot=*/true, [&] { return ReadFromSource(source, out); });
}

absl::Status AwaitCallback(const TransactionParts& parts,
                           absl::FunctionRef<absl::Status()> callback) {
  REPOTXN_RETURN_IF_ERROR(WaitAtRest(parts, /*needs_snapshot=*/true, callback));
  return parts.changes->has_ended
             ? absl::FailedPreconditionError("a callback has ended the transaction")
             : absl::OkStatus();
}

absl::Status AwaitStep(SnapshotRegistry* registry, OutcomeTable* outcomes, StagedChanges* changes,
                       absl::FunctionRef<void()> step) {
  const auto wait = std::make_shared<SnapshotRegistry::GitWait>(
      SnapshotRegistry::GitWait{changes->life.get(), changes->record, {}});
  registry->AddGitWait(wait);
  const absl::Cleanup leave = [&] { registry->RemoveGitWait(wait); };
  const HostWait waiting(outcomes, changes, /*needs_snapshot=*/!changes->is_attempt);
  step();
  const bool has_kept_holds = changes->is_attempt && changes->record->CheckNotAborted().ok();
  return has_kept_holds ? absl::OkStatus() : CheckWriteSnapshotsAreWhole(*changes);
}

absl::Status EndWithNextStream(Transaction& transaction, const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const TransactionParts parts, TransactionParts::Of(transaction, id));
  REPOTXN_DCHECK(parts.changes->access == Access::kReadOnly && !parts.changes->is_attempt);
  parts.changes->ends_with_stream = true;
  return absl::OkStatus();
}

absl::Status AwaitSink(const TransactionParts& parts, const ByteSink& sink,
                       absl::string_view bytes) {
  return WaitAtRest(parts, /*needs_snapshot=*/false, [&] { return sink(bytes); });
}

absl::StatusOr<objects::GitResult> AwaitGit(const TransactionParts& parts, const RepositoryId& id,
                                            bool needs_snapshot, const objects::GitCommand& command,
                                            objects::InputSource input, absl::Duration timeout,
                                            const ByteSink& sink) {
  REPOTXN_ASSIGN_OR_RETURN(auto ids, WithVisiblePools(*parts.state, *parts.changes, {id}));
  const auto wait = std::make_shared<SnapshotRegistry::GitWait>(
      SnapshotRegistry::GitWait{parts.changes->life.get(), parts.changes->record, ids});
  parts.state->registry()->AddGitWait(wait);
  const absl::Cleanup remove = [&] { parts.state->registry()->RemoveGitWait(wait); };
  // The call's own hold ends with the transaction, which Git may outlast.
  FileHold files(parts.state->registry(), std::move(ids),
                 {HoldOwner::kTransaction, HoldStrength::kFiles, parts.changes->snapshot_lsn});
  files.BindTo(parts.changes->id, HoldEnd::kAbort);
  auto result = WaitAtRest(parts, needs_snapshot, [&] {
    return StreamGit(parts, command, std::move(input), timeout, sink);
  });
  if (result.ok() && result->exit_code != 0)
    REPOTXN_RETURN_IF_ERROR(CheckNoneWasPurged(*parts.state, *parts.changes, wait->repositories));
  return result;
}

}  // namespace repotxn::txn
