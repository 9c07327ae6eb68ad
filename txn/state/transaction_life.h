// Whether a transaction may still be used, decided between its owner and whoever ends it from outside.
//
// The owner brackets each call with EnterCall() and LeaveCall(). Others (an idle lease that ran out, too many old versions
// kept in memory) call End(): a transaction in which no call is under way has ended at once; otherwise the call goes
// on to its end, over the snapshot that it reads, and the transaction ends with it. So what a call returned is right,
// and every later call, Commit included, gets the reason.
//
// A call that waits for the host reads nothing meanwhile, and may wait for ever. So its transaction counts as being at rest, and
// ends at once.
//
// Git children that are started during a call belong to children(), which the end of the transaction kills.
//
// Invariants
//   I1  After End() returned true, or LeaveCall() did, every EnterCall() fails with the reason: nothing is committed.
//   I2  The first reason stays.
//
// Thread-safe. Mutex: rank kLeaf.
#ifndef REPOTXN_TXN_TRANSACTION_LIFE_H_
#define REPOTXN_TXN_TRANSACTION_LIFE_H_

#include <atomic>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/inlined_vector.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "storage/base/sync.h"
#include "storage/id128.h"
#include "storage/os/child_group.h"
#include "wal/lsn.h"

namespace repotxn::txn {

class TransactionLife {
 public:
  // `now`: monotonic, as everywhere here. `is_attempt`: the id belongs to a call of Run, not to this transaction.
  TransactionLife(const TransactionId& id, bool is_attempt, absl::Duration now, storage::WaitLimit limit = {})
      : id_(id), is_attempt_(is_attempt), begun_at_(now), children_(std::move(limit)), used_at_(now) {}
  TransactionLife(const TransactionLife&) = delete;
  TransactionLife& operator=(const TransactionLife&) = delete;

  const TransactionId& id() const { return id_; }
  bool is_attempt() const { return is_attempt_; }
  absl::Duration begun_at() const { return begun_at_; }
  storage::ChildScope* children() { return &children_; }
  // Keeps the parts of the store in memory for a transaction that its owner may destroy after the store. Not thread-safe.
  void Keep(std::shared_ptr<const void> store) { store_ = std::move(store); }

  // Calls may be nested: a call's own calls see what it saw. A call ends on the thread on which it began.
  absl::Status EnterCall() ABSL_LOCKS_EXCLUDED(mutex_);
  // True when the transaction was ended meanwhile and this was its last call: the owner lets its snapshot go.
  [[nodiscard]] bool LeaveCall(absl::Duration now) ABSL_LOCKS_EXCLUDED(mutex_);

  // Bracket a wait of the innermost call. End() spares the Git children while any wait is without `needs_snapshot`.
  void EnterWait(bool needs_snapshot) ABSL_LOCKS_EXCLUDED(mutex_);
  void LeaveWait(bool needs_snapshot) ABSL_LOCKS_EXCLUDED(mutex_);
  // The reason if it has ended, after which its snapshot must not be read.
  absl::Status CheckNotEnded() const ABSL_LOCKS_EXCLUDED(mutex_);
  // After EnterWait(): ends a transaction that was aborted just before, and then returns true as LeaveCall() does.
  [[nodiscard]] bool EndIfFailed() ABSL_LOCKS_EXCLUDED(mutex_);

  // Whether a call under way holds the files of `id` (SnapshotRegistry::HoldForCall()).
  bool Holds(const RepositoryId& id) const { return HeldSince(id) != wal::Lsn::Max(); }
  // All packs of `id` that were removed after the result are still there. Max() if it is not held.
  wal::Lsn HeldSince(const RepositoryId& id) const ABSL_LOCKS_EXCLUDED(mutex_);
  // Makes those holds keep at least, or at most, what was replaced after `lsn`.
  void WidenHolds(wal::Lsn lsn) ABSL_LOCKS_EXCLUDED(mutex_);
  void AdvanceHolds(wal::Lsn lsn) ABSL_LOCKS_EXCLUDED(mutex_);

  // Ends the transaction for `why` (not OK). True: it has ended now, and its snapshot may be let go. False: it had ended
  // before, or ends with the call that is under way.
  [[nodiscard]] bool End(const absl::Status& why) ABSL_LOCKS_EXCLUDED(mutex_);
  // End() is ignored for the call under way, also if it came earlier in the call (txn/staging/long_step.h).
  void ExemptCall() ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether any call was exempt, as those that rewrite packs are.
  bool has_had_long_step() const ABSL_LOCKS_EXCLUDED(mutex_);
  // Ends the transaction with the call under way, exempt or not, and refuses nested calls at once.
  void Fail(const absl::Status& why) ABSL_LOCKS_EXCLUDED(mutex_);
  // End(), but a call under way is treated as by Fail().
  [[nodiscard]] bool Interrupt(const absl::Status& why) ABSL_LOCKS_EXCLUDED(mutex_);
  // When its last call ended; nothing during a call.
  std::optional<absl::Duration> IdleSince() const ABSL_LOCKS_EXCLUDED(mutex_);
  // A Git child of it went away.
  void NoteUse(absl::Duration now) ABSL_LOCKS_EXCLUDED(mutex_);
  // End() when no call is under way and the last one ended at or before `since`; else nothing, and false.
  [[nodiscard]] bool EndIfIdleSince(absl::Duration since, const absl::Status& why) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  friend class SnapshotRegistry;

  void EndFor(const absl::Status& why) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  struct CallHold {
    RepositoryId id;
    wal::Lsn since;
    wal::Lsn whole_since;  // Widening a hold brings no deleted pack back.
    int waits = 0;  // Tells the calls of a callback from the call that waits for it.
  };
  using CallHolds = absl::InlinedVector<CallHold, 2>;
  void Hold(absl::Span<const RepositoryId> ids, const std::atomic<uint64_t>& committed) ABSL_LOCKS_EXCLUDED(mutex_);
  CallHolds call_holds() const ABSL_LOCKS_EXCLUDED(mutex_);

  std::shared_ptr<const void> store_;
  const TransactionId id_;
  const bool is_attempt_;
  const absl::Duration begun_at_;
  storage::ChildScope children_;

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  absl::Status end_ ABSL_GUARDED_BY(mutex_);     // not OK: has ended (I1)
  absl::Status asked_ ABSL_GUARDED_BY(mutex_);   // not OK: ends with the call under way
  bool is_exempt_ ABSL_GUARDED_BY(mutex_) = false;
  bool has_had_long_step_ ABSL_GUARDED_BY(mutex_) = false;
  bool has_failed_ ABSL_GUARDED_BY(mutex_) = false;
  int calls_ ABSL_GUARDED_BY(mutex_) = 0;        // nested
  int waits_ ABSL_GUARDED_BY(mutex_) = 0;        // at most one for each call
  int waits_needing_snapshot_ ABSL_GUARDED_BY(mutex_) = 0;
  CallHolds holds_ ABSL_GUARDED_BY(mutex_);
  storage::ChildScope* scope_outside_call_ ABSL_GUARDED_BY(mutex_) = nullptr;
  absl::Duration used_at_ ABSL_GUARDED_BY(mutex_);

  // Of the registry, guarded by its mutex.
  bool is_registered_ = false;
  bool is_aborted_ = false;
  wal::Lsn registered_lsn_;
  std::list<TransactionLife*>::iterator place_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_TRANSACTION_LIFE_H_
