// The objects that a transaction can see, given the packs and links it has staged. Private to txn/.
// Not thread-safe.
#ifndef REPOTXN_TXN_VISIBLE_OBJECTS_H_
#define REPOTXN_TXN_VISIBLE_OBJECTS_H_

#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "absl/status/statusor.h"
#include "objects/read/object_lookup.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

// `ids` and all that they borrow from, by committed or staged links. Declares no read.
absl::StatusOr<std::vector<RepositoryId>> WithVisiblePools(const ActiveTransaction& txn,
                                                           absl::Span<const RepositoryId> ids);

// Git needs the committed packs on the disk (txn/packs/pack_keeper.h).
enum class PackReader : bool { kGit, kThisProcess };

// Holds the files of those until the call under way ends. A call must do so before it opens or
// lists packs. With a bucket, their current packs also stay on the disk until the transaction ends.
absl::Status HoldPacksOf(const ActiveTransaction& txn, absl::Span<const RepositoryId> ids,
                         PackReader reader = PackReader::kGit);

// The object directories, live and staged, that hold the own objects of `ids`. Written objects are
// there only once they are packed. Staged packs that were held in memory are written.
absl::StatusOr<std::vector<storage::StorePath>> ObjectDirectories(
    const ActiveTransaction& txn, const std::vector<RepositoryId>& ids);
// The same without StagedUnlink::spares, for work that relies on what will be stored.
absl::StatusOr<std::vector<storage::StorePath>> LastingDirectories(
    const ActiveTransaction& txn, const std::vector<RepositoryId>& ids);

// The object directories that `id` borrows from at the snapshot, without anything staged.
absl::StatusOr<std::vector<storage::StorePath>> CommittedPoolDirectories(
    const ActiveTransaction& txn, const RepositoryId& id);

// A lookup over the repository and all that it borrows from. Null: only the empty tree exists.
absl::StatusOr<std::shared_ptr<objects::ObjectLookup>> ObjectsOf(
    ActiveTransaction& txn, const StagedRepository& repository);

// A lookup over the committed packs of `chain` in PacksInTransaction().
std::shared_ptr<objects::ObjectLookup> CommittedObjectsAtSnapshot(
    const ActiveTransaction& txn, const std::vector<RepositoryId>& chain, ObjectFormat format);

// A lookup over just these object directories. Their alternates files are not followed.
// They are searched in order. If `list_packs` gives the newest packs, a member must precede its
// pool.
std::shared_ptr<objects::ObjectLookup> LookupOver(
    CommittedState& committed, const std::vector<storage::StorePath>& directories,
    ObjectFormat format, const objects::PackLister& list_packs,
    std::shared_ptr<objects::ObjectLookup> behind = nullptr);

// An object that the staged pack refers to and neither it nor `lookup` has, if there is one. The
// shallow commits are those that the pack was indexed with, and `more_shallow`.
absl::StatusOr<std::optional<ObjectId>> FindMissingLink(
    storage::FileSystem& fs, const StagedObjects& staging, objects::ObjectLookup& lookup,
    const storage::WaitLimit& limit, const std::set<ObjectId>& more_shallow = {});

// The newest packs, and the removed ones that the snapshot needs. All stay in place until the call
// ends, which must hold each repository that it asks about.
objects::PackLister PacksAtSnapshot(const ActiveTransaction& txn);
// The `.pack` files that the transaction removes and no longer reads. Whatever stays of their
// objects is in a staged pack or in a pool.
std::vector<storage::StorePath> StagedPackRemovals(const StagedChanges& changes);
// Hides those packs.
objects::PackLister WithoutStagedRemovals(objects::PackLister list_packs,
                                          const StagedChanges& changes);
// Both of the above. It goes with ObjectDirectories().
objects::PackLister PacksInTransaction(const ActiveTransaction& txn);

// A purge does not wait for snapshots. After one in `chain`, a missing object means kAborted.
absl::Status CheckNoneWasPurged(const ActiveTransaction& txn, absl::Span<const RepositoryId> chain);

// A repack leaves objects to a pool, which a transaction that unlinks the pool no longer reads.
// Returns kAborted if that may be why `repository` lacks `oid`, or some object if that is empty.
absl::Status CheckNotLeftToPool(ActiveTransaction& txn, const StagedRepository& repository,
                                const ObjectId& oid);

// Object directories are not versioned, so work on those of `id` can fail merely because the
// snapshot is stale. Returns kAborted in that case, and otherwise `status`.
absl::Status ConflictOr(ActiveTransaction& txn, const RepositoryId& id, const absl::Status& status);

// For calls that read object directories themselves: those of the repository and its pools, and
// with `has_borrowers` those of its borrowers. kAborted if one was purged since the snapshot, and
// kUnavailable if one is set aside and may lack committed files. It holds the repository and its
// pools, but no borrower.
absl::Status CheckDirectoriesAreWhole(const ActiveTransaction& txn, const RepositoryId& id,
                                      bool has_borrowers = false,
                                      PackReader reader = PackReader::kGit);

// Marks `aborted` as lost to the newest prune of the repository `id` or of one of its pools.
absl::Status LostToPrune(ActiveTransaction& txn, absl::Status aborted, const RepositoryId& id);

// The repository, and those in which the transaction or its packs may have looked for its objects.
// Declares no read, and leaves out what cannot be read.
std::set<RepositoryId> LendersOf(const ActiveTransaction& txn, const RepositoryId& id);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_VISIBLE_OBJECTS_H_
