// The parts of a call whose pace is set outside the store: by a host's callback, or by a Git
// command that it has chosen. Meanwhile the transaction can be ended at once
// (txn/state/transaction_life.h).
//
// Each must be used directly inside ActiveTransaction::Call(). Private to txn/. Not thread-safe.
#ifndef REPOTXN_TXN_CALLS_STREAM_WAIT_H_
#define REPOTXN_TXN_CALLS_STREAM_WAIT_H_

#include "absl/status/statusor.h"
#include "objects/git_child.h"
#include "txn/git_operations.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

// ReadFromSource(). Fails with the reason if the transaction was ended meanwhile.
absl::StatusOr<size_t> AwaitSource(ActiveTransaction& txn, const ByteSource& source,
                                   absl::Span<char> out);

// The same for any other callback.
absl::Status AwaitCallback(ActiveTransaction& txn, absl::FunctionRef<absl::Status()> callback);

// Runs a step of RunOnce(), whose result a retry will use. So in Store::Run() its Git processes and
// the packs of write snapshots outlast the attempt, and only an abort takes them. Fails with the
// reason if a write snapshot may have lost packs.
absl::Status AwaitStep(ActiveTransaction& txn, absl::FunctionRef<void()> step);

// Gives `bytes` to `sink`. The call must not read its snapshot afterwards.
absl::Status AwaitSink(ActiveTransaction& txn, const ByteSink& sink, absl::string_view bytes);

// StreamGit() on the objects of `id`. If the call `needs_snapshot` afterwards, the end of the
// transaction fails this, and kills Git unless an outer wait spares it. Otherwise only an abort
// does.
absl::StatusOr<objects::GitResult> AwaitGit(ActiveTransaction& txn, const RepositoryId& id,
                                            bool needs_snapshot, const objects::GitCommand& command,
                                            objects::InputSource input, absl::Duration timeout,
                                            const ByteSink& sink);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CALLS_STREAM_WAIT_H_
