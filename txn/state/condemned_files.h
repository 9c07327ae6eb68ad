// Packs that a committed entry has removed and that are still at their places: nobody is answered from them, and they go
// when no hold keeps them (txn/packs/hold_rules.h) [hard cases A4, A5, A6].
//
// Part of the applied state: a row of the catalogue for each (CondemnedKey), written by the entry that removes the pack and
// taken back by one that adds a pack of the same name again.
//
// Life of a condemned pack P of repository R
//   condemn  an entry that removes P is published.
//   pardon   an entry that adds P is durable: before its directory work links the file. Under R's latch, so that nobody is
//            unlinking it; without it when P is not condemned. From here on P is no candidate, not even when the removal before it is published only now.
//   settle   that entry is published; its caller takes the row back, when there is one.
//   unlink   R's latch is taken, RemovalOf() asked once more, the files are removed and the directory synced, the row is
//            deleted, Forget(). If we die in between: the row is there at the next open, and absent files are fine.
//
// Thread-safe. Mutex: rank kLeaf. A question costs one atomic while nothing is condemned.
#ifndef REPOTXN_TXN_CONDEMNED_FILES_H_
#define REPOTXN_TXN_CONDEMNED_FILES_H_

#include <atomic>
#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "storage/base/sync.h"
#include "storage/id128.h"
#include "storage/store_path.h"
#include "wal/lsn.h"

namespace repotxn::txn {

class CondemnedFiles {
 public:
  struct Pack {
    RepositoryId id;
    std::string name;  // "pack-<hex>"
    wal::Lsn lsn;      // of the removal
    // Snapshots from this one on find all its objects in other packs.
    wal::Lsn redundant_since = wal::Lsn::Max();
    bool has_files = true;  // They may go before the row does.
  };

  // A removal of a pack that has been pardoned is older than the addition: it names only packs that it has seen, and meets one
  // that was added after its snapshot.
  void Condemn(Pack pack) ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether `file` (…/objects/pack/<name>.pack) is condemned.
  bool Contains(const storage::StorePath& file) const ABSL_LOCKS_EXCLUDED(mutex_);
  bool Contains(const RepositoryId& id, absl::string_view name) const ABSL_LOCKS_EXCLUDED(mutex_);

  // An entry is published even if its packs could not be put in place. Until they are, the objects of the packs that it
  // removes are in no file that may answer, and CheckReplaced() fails with kUnavailable for those packs.
  void SetOwesPacks(wal::Lsn entry, bool owes) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status CheckReplaced(const storage::StorePath& file) const ABSL_LOCKS_EXCLUDED(mutex_);

  // Pardons one that is not condemned; false: it is, and nothing is done. Needs no latch: nobody unlinks it.
  bool PardonAhead(const RepositoryId& id, absl::string_view name) ABSL_LOCKS_EXCLUDED(mutex_);
  // Returns whether it was condemned. Requires the repository's latch, when others may unlink.
  bool Pardon(const RepositoryId& id, absl::string_view name) ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether there was a removal, pardoned or not; the pack is neither condemned nor pardoned any more.
  bool Settle(const RepositoryId& id, absl::string_view name) ABSL_LOCKS_EXCLUDED(mutex_);

  // LSN of its removal; zero: it is not condemned.
  wal::Lsn RemovalOf(const RepositoryId& id, absl::string_view name) const ABSL_LOCKS_EXCLUDED(mutex_);
  wal::Lsn RemovalOf(const storage::StorePath& file) const ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether packs of `id` lie about that were removed at or below `lsn`.
  bool HasRemovedUpTo(const RepositoryId& id, wal::Lsn lsn) const ABSL_LOCKS_EXCLUDED(mutex_);
  // Those removed at or below `lsn`, in the order of LSNs.
  std::vector<Pack> RemovedUpTo(wal::Lsn lsn) const ABSL_LOCKS_EXCLUDED(mutex_);
  void NoteFilesGone(const RepositoryId& id, absl::string_view name) ABSL_LOCKS_EXCLUDED(mutex_);
  void Forget(const RepositoryId& id, absl::string_view name) ABSL_LOCKS_EXCLUDED(mutex_);

  // Whether a transaction must do without `file`; see TransactionLife::merged_lsn().
  bool IsGoneFor(const storage::StorePath& file, wal::Lsn snapshot, wal::Lsn merged) const ABSL_LOCKS_EXCLUDED(mutex_);
  // Such a transaction cannot tell from the directory which packs its snapshot had. So the newest removal whose files have
  // begun to go is remembered for each repository, until no snapshot is older.
  void NoteUnlinking(const Pack& pack) ABSL_LOCKS_EXCLUDED(mutex_);
  // The name of that pack if it was removed after `snapshot`, or else the empty string.
  std::string UnlinkedAfter(const RepositoryId& id, wal::Lsn snapshot) const ABSL_LOCKS_EXCLUDED(mutex_);

  // Without a prune, the objects of a removed pack stay in its repository or in a pool. A snapshot that is older than the
  // link to that pool would not look there. Publication cannot read the links, so Decide() sets `redundant_since` later.
  void NoteKeptInChain(const Pack& pack) ABSL_LOCKS_EXCLUDED(mutex_);
  void NoteRelinked(const RepositoryId& id, wal::Lsn lsn) ABSL_LOCKS_EXCLUDED(mutex_);
  std::vector<RepositoryId> Undecided() const ABSL_LOCKS_EXCLUDED(mutex_);
  // Covers the removals up to `at`, and must precede a merged_lsn() that does. `chain` is that of `id` at `at`, or empty if
  // it is unknown.
  void Decide(const RepositoryId& id, wal::Lsn at, const std::vector<RepositoryId>& chain) ABSL_LOCKS_EXCLUDED(mutex_);

  // Forgets the unlinked files and changed links that no snapshot precedes.
  void ForgetChangesUpTo(wal::Lsn oldest_snapshot) ABSL_LOCKS_EXCLUDED(mutex_);

  int64_t size() const { return size_.load(std::memory_order_relaxed); }

 private:
  std::atomic<int64_t> size_{0};  // of packs_
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  absl::flat_hash_map<storage::StorePath, Pack> packs_ ABSL_GUARDED_BY(mutex_);
  mutable wal::Lsn oldest_ ABSL_GUARDED_BY(mutex_);  // no removal in packs_ is older
  absl::flat_hash_map<storage::StorePath, bool> pardoned_ ABSL_GUARDED_BY(mutex_);  // and whether there is a removal
  absl::flat_hash_map<RepositoryId, Pack> unlinked_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_map<RepositoryId, wal::Lsn> relinked_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_map<RepositoryId, std::vector<Pack>> undecided_ ABSL_GUARDED_BY(mutex_);
  std::set<wal::Lsn> owing_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CONDEMNED_FILES_H_
