// Snapshots and holds in use (txn/state/file_hold.h): what the oldest reader still needs, and which open transaction that is.
//
// HoldStore() and Open() take S and publish the slot under one mutex with OldestReader(), so that nobody can compute an oldest
// snapshot between the two [hard case A14]. A transaction can be ended from outside (TransactionLife): one that lies
// idle longer than its lease, or the oldest ones when they keep too much. Then its snapshot is let go at once, or at the
// end of the call that is under way.
//
// A snapshot *directory* that is shown to a Git child reads nothing through us: it keeps no versions and no history
// [hard case B9], and counts only for what must stay on disk. That of a reader counts only for the repositories it uses.
//
// Invariants
//   I1  Open transactions stand in the order of their snapshots.
//   I2  A transaction is let go exactly once, by the call of Close(), EndIdle(), EndOldest() or Interrupt() that says so.
//
// Thread-safe. Mutex: rank kRegistry; below it those of the lives.
#ifndef REPOTXN_TXN_SNAPSHOT_REGISTRY_H_
#define REPOTXN_TXN_SNAPSHOT_REGISTRY_H_

#include <atomic>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "storage/id128.h"
#include "txn/packs/hold_rules.h"
#include "txn/state/transaction_life.h"
#include "wal/lsn.h"

namespace repotxn::txn {

class TransactionRecord;

class MovableSnapshot;
class ScopedSnapshot;

// When a hold that is bound to a transaction ends at the latest.
enum class HoldEnd : uint8_t {
  kSnapshotEnd,  // In an attempt of Run, not before its last GitWait is over.
  kLoss,  // The store has ended the transaction, and no retry follows. It is then no longer listed for an abort.
  kAbort,
};

class SnapshotRegistry : public std::enable_shared_from_this<SnapshotRegistry> {
 public:
  // `committed`: the store's committed LSN; outlives the registry.
  explicit SnapshotRegistry(const std::atomic<uint64_t>* committed) : committed_(committed) {}

  // The oldest hold of each owner, strength and scope. The first is that of the snapshots, including future ones.
  std::vector<HoldTerms> Holds() const ABSL_LOCKS_EXCLUDED(mutex_);
  // FindHolder() among the present holds. A hold that begins later prevents no deletion that is allowed now.
  // It visits every open transaction, so use one of the other two for many files.
  std::optional<HoldTerms> HolderOf(const FileRemoval& removal) const ABSL_LOCKS_EXCLUDED(mutex_);
  // Those of Holds() that concern one repository, in any order.
  std::vector<HoldTerms> HoldsOn(const RepositoryId& repository) const ABSL_LOCKS_EXCLUDED(mutex_);
  // For tests: the entries of all its tables.
  size_t size() const ABSL_LOCKS_EXCLUDED(mutex_);

  // Takes the newest committed LSN as the snapshot of a transaction. The life must outlive Close().
  wal::Lsn Open(TransactionLife* life) ABSL_LOCKS_EXCLUDED(mutex_);
  // Lets the transaction's snapshot go. False: somebody did before.
  bool Close(TransactionLife* life) ABSL_LOCKS_EXCLUDED(mutex_);
  // Gives the transaction the LSN of `snapshot` in place of its own.
  void Move(TransactionLife* life, const ScopedSnapshot& snapshot) ABSL_LOCKS_EXCLUDED(mutex_);
  // A transaction holds only objects. This adds the current files of `ids` until its call under way ends. It takes no shared mutex,
  // because nearly every call needs it.
  void HoldForCall(TransactionLife* life, absl::Span<const RepositoryId> ids) const { life->Hold(ids, *committed_); }

  // A wait for Git or for a step may outlast its transaction's snapshot. It must still be listed, and an abort must reach it.
  struct GitWait {
    TransactionLife* life = nullptr;
    std::shared_ptr<TransactionRecord> record;
    std::vector<RepositoryId> repositories;  // It holds their files.
  };
  void AddGitWait(std::shared_ptr<GitWait> wait) ABSL_LOCKS_EXCLUDED(mutex_);
  void RemoveGitWait(const std::shared_ptr<GitWait>& wait) ABSL_LOCKS_EXCLUDED(mutex_);
  // Null unless `id` waits for Git. A weak pointer to it expires with the outermost wait.
  std::shared_ptr<TransactionRecord> RecordOfGitWait(const TransactionId& id) const ABSL_LOCKS_EXCLUDED(mutex_);

  // The snapshots of transactions that are in a long step (txn/staging/long_step.h).
  void AddMovable(std::shared_ptr<MovableSnapshot> snapshot) ABSL_LOCKS_EXCLUDED(mutex_);
  void RemoveMovable(const std::shared_ptr<MovableSnapshot>& snapshot) ABSL_LOCKS_EXCLUDED(mutex_);
  std::vector<std::shared_ptr<MovableSnapshot>> Movable() const ABSL_LOCKS_EXCLUDED(mutex_);

  // A Git child works for transaction `id`: it is not idle, whether it is open or not.
  void EnterChild(const TransactionId& id) ABSL_LOCKS_EXCLUDED(mutex_);
  void LeaveChild(const TransactionId& id, absl::Duration now) ABSL_LOCKS_EXCLUDED(mutex_);

  // A transaction that was ended here and let go.
  struct Ended {
    TransactionId id;
    bool is_attempt = false;
  };
  // Ends those that nobody has used since `since`.
  std::vector<Ended> EndIdle(absl::Duration since, const absl::Status& why) ABSL_LOCKS_EXCLUDED(mutex_);
  // Ends those with the oldest snapshot, when that is before the newest committed LSN. `why` is asked for the reason.
  std::vector<Ended> EndOldest(absl::FunctionRef<absl::Status(wal::Lsn snapshot)> why)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // Ends the transaction `id` and the holds that are bound to it, now or with its call that is under way.
  std::vector<Ended> Interrupt(const TransactionId& id, const absl::Status& why) ABSL_LOCKS_EXCLUDED(mutex_);

  struct Use {
    wal::Lsn snapshot_lsn;
    std::optional<absl::Duration> idle_since;  // Unset while a call or a Git child works for it.
    // It keeps the objects of this LSN. Unset if only its wait for Git is left.
    std::optional<wal::Lsn> files_lsn = std::nullopt;
    std::vector<RepositoryId> streamed = {};  // Its calls and write snapshots hold their files.

    // Whether a hold of a snapshot or a transaction can be this one's.
    bool Has(const HoldTerms& hold) const;
  };
  // Of each open transaction.
  absl::flat_hash_map<TransactionId, Use> Uses() const ABSL_LOCKS_EXCLUDED(mutex_);

  // Smallest snapshot that reads versions and history, or the committed LSN when there is none: what every later
  // snapshot is at or above.
  wal::Lsn OldestReader() const ABSL_LOCKS_EXCLUDED(mutex_);
  // The same with all holds.
  wal::Lsn OldestInUse() const ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  friend class FileHold;
  using HoldKey = std::tuple<std::optional<RepositoryId>, HoldOwner, HoldStrength>;

  wal::Lsn HoldStore(HoldOwner owner) ABSL_LOCKS_EXCLUDED(mutex_);
  void HoldRepositories(absl::Span<const RepositoryId> ids, const HoldTerms& terms) ABSL_LOCKS_EXCLUDED(mutex_);
  // No `ids` stand for the whole store.
  void Release(absl::Span<const RepositoryId> ids, const HoldTerms& terms) ABSL_LOCKS_EXCLUDED(mutex_);
  // A bound hold is released once: by its FileHold, or by the end of its transaction.
  using BoundKey = std::pair<TransactionId, uint64_t>;
  struct BoundHold {
    std::vector<RepositoryId> ids;
    HoldTerms terms;
    HoldEnd end;
  };
  BoundKey Bind(const TransactionId& id, BoundHold hold) ABSL_LOCKS_EXCLUDED(mutex_);
  void ReleaseBound(const BoundKey& key) ABSL_LOCKS_EXCLUDED(mutex_);
  void EndBoundHolds(const TransactionId& id, HoldEnd reached) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void DropHolds(absl::Span<const RepositoryId> ids, const HoldTerms& terms) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void DropHold(const HoldKey& key, wal::Lsn since) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  // Sorted by LSN. Snapshots are taken at the end, so a vector allocates and moves little.
  using Counts = std::vector<std::pair<wal::Lsn, int64_t>>;
  static Counts::iterator PlaceOf(wal::Lsn lsn, Counts* counts);
  static void Add(wal::Lsn lsn, Counts* counts);
  wal::Lsn Take(Counts* counts) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  static void Drop(wal::Lsn lsn, Counts* counts);
  // Those of the snapshots and transactions, on `only` or on all repositories.
  std::vector<HoldTerms> HoldsOfSnapshots(const RepositoryId* only) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  wal::Lsn OldestOfAllFiles() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Unlink(TransactionLife* life) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  wal::Lsn OldestReaderLocked() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::atomic<uint64_t>* const committed_;
  mutable storage::Mutex mutex_{storage::MutexRank::kRegistry};
  // The short snapshots outside of transactions. They are apart from holds_, because they are frequent.
  Counts readers_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::shared_ptr<GitWait>> git_waits_ ABSL_GUARDED_BY(mutex_);
  std::map<HoldKey, Counts> holds_ ABSL_GUARDED_BY(mutex_);  // None is empty.
  std::map<BoundKey, BoundHold> bound_holds_ ABSL_GUARDED_BY(mutex_);  // They are counted in holds_.
  uint64_t last_bound_hold_ ABSL_GUARDED_BY(mutex_) = 0;
  std::list<TransactionLife*> open_ ABSL_GUARDED_BY(mutex_);  // I1
  std::list<TransactionLife*> spare_ ABSL_GUARDED_BY(mutex_);  // nodes for open_
  absl::flat_hash_map<TransactionId, int> children_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::shared_ptr<MovableSnapshot>> movable_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_SNAPSHOT_REGISTRY_H_
