// What a commit rests on beyond its footprint: that objects it uses are still there, and that objects it removes are not used.
//
// Existence of an object is no key: there are too many. So the commit takes a *look* at the objects outside the critical section,
// which only asks whether the look is still true, and if not, leaves for another one.
//
//   use      a pack is added, a ref gets a value, an object was asked for, or objects are given up since a pool has them. Looked
//            at while staging; a stale look (objects of a repository on the chain were removed since) is taken again natively:
//            every link of the new packs, every new tip. Packs cost nothing more while nothing is removed.
//   removal  whoever may use the removed objects is watched: the repository and all that borrow from it. A round looks at what
//            came since the last one (packs, which may be new in a borrower by a repack, and refs), always moving forward. The
//            critical section checks the repository itself and one key that all its borrowers write. While
//            pushes come all the time no round is the last; then the removal takes a turn before the whole of the
//            repository, which its borrowers pass (locks/intent_queue.h), and they wait for that one round [hard case B10].
//
// Errors
//   kFailedPrecondition  an object that a staged pack names is gone (detail "oid"): the pack has to be sent again, with it. Replaying
//                        the body brings nothing new.
//   kAborted             a tip is gone, or what was to be removed is used again: the body judges anew.
//
// Lives for one commit. Single-threaded.
#ifndef REPOTXN_TXN_OBJECT_LOOKS_H_
#define REPOTXN_TXN_OBJECT_LOOKS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/status/status.h"
#include "locks/intent_queue.h"
#include "storage/object_id.h"
#include "txn/commit/committer.h"
#include "txn/staging/active_transaction.h"
#include "wal/lsn.h"

namespace repotxn::txn {

// Who may use objects that are removed, and what was looked at of him.
struct WatchedUser {
  std::shared_ptr<RepositoryState> live;
  std::set<std::string> packs;
  wal::Lsn refs_seen;
};

// Objects that a transaction removes from `id` with packs of its.
struct ObjectRemoval {
  RepositoryId id;
  ObjectFormat format = ObjectFormat::kSha1;
  absl::flat_hash_set<ObjectId> objects;
  std::set<std::string> removed_packs;
  std::map<RepositoryId, WatchedUser> watched;
  // `watched` has every borrower of this state. Zero: no round has listed them yet.
  wal::Lsn borrowers_seen;
  // If set, a borrower whose settings come to ask for a longer grace period aborts the removal.
  std::optional<absl::Duration> grace;
  // The objects that must stay because the ref history of these users names them after the given entry. May be unset.
  std::function<absl::StatusOr<std::vector<ObjectId>>(const std::set<RepositoryId>&, wal::Lsn)> history_roots;
};

// Whether a repack that drops objects could commit together with the other `changes`.
bool MayRemoveObjects(const StagedChanges& changes);
// kFailedPrecondition if there is such a repack, and it could not.
absl::Status CheckRepackIsAlone(const StagedChanges& changes);
// A repack goes by the committed state, so earlier changes may need what it drops. Calls then read the old packs of `repository`,
// and the commit is refused, unless those changes are taken back.
inline bool ReadsDroppedObjects(const StagedChanges& changes, const StagedRepository& repository) {
  return repository.drops_after_changes && !MayRemoveObjects(changes);
}

class ObjectLooks {
 public:
  // `commit` is filled with what the critical section asks. Both must outlive the calls of Take().
  ObjectLooks(ActiveTransaction& txn, locks::IntentQueue* intents, PendingCommit* commit)
      : txn_(txn), intents_(intents), commit_(commit) {}
  ObjectLooks(const ObjectLooks&) = delete;
  ObjectLooks& operator=(const ObjectLooks&) = delete;

  // Before the first try to commit, and again after each that found a look stale.
  absl::Status Take();

 private:
  absl::Status TakeFirst();
  // Every object that the transaction uses is there, natively.
  absl::Status ProveUses(wal::Lsn at);
  absl::Status ProveUsesOf(StagedRepository* repository);
  absl::StatusOr<std::vector<RepositoryId>> ChainOf(const StagedRepository& repository);
  // One round of a removal, up to `at`.
  absl::Status LookForUses(ObjectRemoval* removal, wal::Lsn at);
  absl::Status LookAtUser(const RepositoryId& id, bool is_new, ObjectRemoval* removal, wal::Lsn at);
  absl::Status Watch(const ObjectRemoval& removal, wal::Lsn at);
  void TakeTurn(const ObjectRemoval& removal);

  ActiveTransaction& txn_;
  locks::IntentQueue* const intents_;
  PendingCommit* const commit_;
  int rounds_ = 0;
  bool must_prove_ = false;  // whatever was removed
  std::optional<ScopedSnapshot> snapshot_;  // of the last round, so that history and files since are kept
  locks::IntentQueue::Turn turn_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_OBJECT_LOOKS_H_
