#include "txn/calls/stream_wait.h"

#include <memory>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "storage/status_macros.h"
#include "txn/staging/child_limits.h"

namespace repotxn::txn {
namespace {

template <typename Wait>
auto WaitAtRest(const TransactionParts& parts, bool needs_snapshot, Wait wait) -> decltype(wait()) {
  TransactionLife& life = *parts.changes->life;
  life.EnterWait(needs_snapshot);
  // A host's callback may throw.
  absl::Cleanup leave = [&] { life.LeaveWait(needs_snapshot); };
  auto result = wait();
  std::move(leave).Invoke();
  if (needs_snapshot) REPOTXN_RETURN_IF_ERROR(life.CheckNotEnded());
  return result;
}

}  // namespace

absl::StatusOr<size_t> AwaitSource(const TransactionParts& parts, const ByteSource& source,
                                   absl::Span<char> out) {
  return WaitAtRest(parts, /*needs_snapshot=*/true, [&] { return ReadFromSource(source, out); });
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
  // The transaction already keeps these from being evicted.
  const FileHold files(
      parts.state->registry(), std::move(ids),
      {HoldOwner::kTransaction, HoldStrength::kFiles, parts.changes->snapshot_lsn});
  auto result = WaitAtRest(parts, needs_snapshot, [&] {
    return StreamGit(parts, command, std::move(input), timeout, sink);
  });
  if (result.ok() && result->exit_code != 0)
    REPOTXN_RETURN_IF_ERROR(CheckNoneWasPurged(*parts.state, *parts.changes, wait->repositories));
  return result;
}

}  // namespace repotxn::txn
