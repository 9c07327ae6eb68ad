#include "txn/calls/stream_wait.h"

#include <memory>
#include <optional>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/calls/answer_check.h"
#include "txn/calls/git_runner.h"
#include "txn/staging/child_limits.h"
#include "txn/staging/visible_objects.h"
#include "txn/stored_objects.h"

namespace repotxn::txn {
namespace {

template <typename Wait>
auto WaitAtRest(ActiveTransaction& txn, bool needs_snapshot, Wait wait) -> decltype(wait()) {
  std::optional<HostWait> waiting(std::in_place, txn, needs_snapshot);
  auto result = wait();
  waiting.reset();
  if (needs_snapshot) REPOTXN_RETURN_IF_ERROR(txn.life().CheckNotEnded());
  return result;
}

}  // namespace

absl::StatusOr<size_t> AwaitSource(ActiveTransaction& txn, const ByteSource& source,
                                   absl::Span<char> out) {
  return WaitAtRest(txn, /*needs_snapshot=*/true, [&] { return ReadFromSource(source, out); });
}

absl::Status AwaitCallback(ActiveTransaction& txn, absl::FunctionRef<absl::Status()> callback) {
  REPOTXN_RETURN_IF_ERROR(WaitAtRest(txn, /*needs_snapshot=*/true, callback));
  return txn.has_ended() ? absl::FailedPreconditionError("a callback has ended the transaction")
                         : absl::OkStatus();
}

absl::Status AwaitStep(ActiveTransaction& txn, absl::FunctionRef<void()> step) {
  const auto wait = std::make_shared<SnapshotRegistry::GitWait>(
      SnapshotRegistry::GitWait{&txn.life(), txn.record(), {}});
  txn.committed().registry()->AddGitWait(wait);
  const absl::Cleanup leave = [&] { txn.committed().registry()->RemoveGitWait(wait); };
  const HostWait waiting(txn, /*needs_snapshot=*/!txn.is_attempt());
  step();
  const bool has_kept_holds = txn.is_attempt() && txn.record()->CheckNotAborted().ok();
  return has_kept_holds ? absl::OkStatus() : CheckWriteSnapshotsAreWhole(txn);
}

absl::Status EndWithNextStream(Transaction& transaction, const RepositoryId& id) {
  ActiveTransaction& txn = ActiveTransaction::Of(transaction);
  REPOTXN_RETURN_IF_ERROR(txn.Open(id));
  REPOTXN_DCHECK(txn.is_read_only() && !txn.is_attempt());
  txn.set_ends_with_stream();
  return absl::OkStatus();
}

absl::Status AwaitSink(ActiveTransaction& txn, const ByteSink& sink, absl::string_view bytes) {
  return WaitAtRest(txn, /*needs_snapshot=*/false, [&] { return sink(bytes); });
}

absl::StatusOr<objects::GitResult> AwaitGit(ActiveTransaction& txn, const RepositoryId& id,
                                            bool needs_snapshot, const objects::GitCommand& command,
                                            objects::InputSource input, absl::Duration timeout,
                                            const ByteSink& sink) {
  REPOTXN_ASSIGN_OR_RETURN(auto ids, WithVisiblePools(txn, {id}));
  const auto wait = std::make_shared<SnapshotRegistry::GitWait>(
      SnapshotRegistry::GitWait{&txn.life(), txn.record(), ids});
  txn.committed().registry()->AddGitWait(wait);
  const absl::Cleanup remove = [&] { txn.committed().registry()->RemoveGitWait(wait); };
  // The call's own hold ends with the transaction, which Git may outlast.
  FileHold files(txn.committed().registry(), std::move(ids),
                 {HoldOwner::kTransaction, HoldStrength::kFiles, txn.snapshot_lsn()});
  files.BindTo(txn.id(), HoldEnd::kAbort);
  auto result = WaitAtRest(txn, needs_snapshot, [&] {
    return StreamGit(txn, command, std::move(input), timeout, sink);
  });
  if (result.ok() && result->exit_code != 0)
    REPOTXN_RETURN_IF_ERROR(CheckNoneWasPurged(txn, wait->repositories));
  return result;
}

}  // namespace repotxn::txn
