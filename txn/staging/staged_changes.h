// What a transaction has staged so far: private to txn/.
#ifndef REPOTXN_TXN_STAGED_CHANGES_H_
#define REPOTXN_TXN_STAGED_CHANGES_H_

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "absl/container/btree_set.h"
#include "absl/container/inlined_vector.h"
#include "locks/derivation.h"
#include "locks/intent_queue.h"
#include "refs/ref_staging.h"
#include "refs/ref_update.h"
#include "storage/wait_limit.h"
#include "txn/commit/conflict_log.h"
#include "txn/format/entry_effects.h"
#include "txn/staging/recorded_steps.h"
#include "txn/staging/staged_objects.h"
#include "txn/staging/write_directories.h"
#include "txn/state/pack_gate.h"
#include "txn/state/repository_state.h"
#include "txn/state/transaction_life.h"
#include "txn/state/transaction_record.h"
#include "txn/transaction.h"
#include "wal/operation.h"

namespace repotxn::txn {

class EmptyKeyRanges;
class PackJob;
class RequestFreshness;
struct ObjectRemoval;

// What the unlink of a repository leaves for the later calls of its transaction.
struct StagedUnlink {
  // Packs that it removes with some of their objects.
  std::vector<std::string> left_packs;
  // The pack that it has copied, which is among StagedRepository::more_objects. Null if there is none.
  std::shared_ptr<StagedObjects> copy;
  // What lookups had found and the unlink takes away. Later calls still see it, and only what they use is committed.
  std::shared_ptr<StagedObjects> spares;
};

struct StagedRepository {
  RepositoryId id;
  // The live repository; nullptr for one that this transaction creates.
  std::shared_ptr<RepositoryState> live;
  std::optional<wal::CreateRepository> created;
  refs::RefStaging refs;
  // Names that the transaction created, and names that it deleted, for the D/F rule over the transaction's own view.
  std::set<std::string> present, absent;
  // Objects that refs pointed to at the snapshot, before this transaction changed them.
  absl::InlinedVector<ObjectId, 1> dropped_tips;
  std::map<std::string, FileState> files;
  // Set if the entry rewrites the refs in this format.
  std::optional<RefFormat> ref_format;
  std::shared_ptr<StagedObjects> objects;
  // Operations on the repository as a whole, in the order of their calls.
  std::vector<wal::Operation> operations;
  bool is_removed = false;
  // Created by ForkRepository(): its refs go straight to packed-refs.
  bool is_fork = false;
  // Packs beside `objects`, whose files are payload already, and what keeps those that are new.
  std::vector<wal::AddPack> packs;
  std::vector<std::shared_ptr<StagedObjects>> more_objects;
  // What Transaction::Objects() returns, and the objects written through it (txn/staging/written_packs.h).
  std::shared_ptr<RepositoryObjects> objects_handle;
  std::shared_ptr<objects::PendingObjects> pending_objects;  // null if there are none
  std::vector<std::shared_ptr<StagedObjects>> written_packs;
  // A directory with links to the packs that it takes over from other repositories.
  std::shared_ptr<StagedObjects> pooled_packs;
  // Its packs rely on more of its pools than the commit can look up again, so any removal there aborts it.
  bool has_unproved_links = false;
  // Its links change by JoinNetwork(), which leaves its content as it is.
  bool joins_network = false;
  // Objects that are nowhere once its packs are removed.
  std::vector<ObjectId> removed_objects;
  // Objects that must be there still when it commits: those that it relies on; and, in what it borrows, those that it gives up.
  std::vector<ObjectId> needed_objects;
  std::vector<ObjectId> given_up_objects;
  // What it borrows from after this transaction; unset: unchanged.
  std::optional<std::vector<RepositoryId>> alternates;
  // Its packs are removed by a merge, so all their objects stay.
  bool merges_packs = false;
  // Objects that lookups have found. No other transaction may take them away, but this one's prune or unlink may.
  std::vector<ObjectId> found_objects;
  // Its repack has removed or given up objects after other changes. See ReadsDroppedObjects().
  bool drops_after_changes = false;
  StagedUnlink unlink = {};
  // The last call of SetReadOnly() in this transaction has turned the switch on.
  bool is_made_read_only = false;

  template <typename Operation>
  bool has_operation() const {
    return std::any_of(operations.begin(), operations.end(),
                       [](const wal::Operation& operation) { return std::holds_alternative<Operation>(operation); });
  }
  bool removes_packs() const { return has_operation<wal::RemovePack>(); }
  // Whether it removes any pack besides those that an unlink leaves.
  bool is_repacked() const {
    const auto removes = [](const wal::Operation& operation) { return std::holds_alternative<wal::RemovePack>(operation); };
    return std::ranges::count_if(operations, removes) > std::ssize(unlink.left_packs);
  }
  bool has_seen_objects() const { return !needed_objects.empty() || !found_objects.empty(); }
  // Whether it gets pushed or written objects, as opposed to repacked ones.
  bool has_new_objects() const { return objects != nullptr || pending_objects != nullptr || !written_packs.empty(); }
  // Whether it gets an alternate other than by joining a network, which leaves its content as it is.
  bool has_new_link() const { return has_operation<wal::LinkAlternate>() && !(joins_network && alternates->size() == 1); }
  // `objects`, `more_objects` and `written_packs`.
  std::vector<StagedObjects*> stagings() const;
  ObjectFormat format() const { return live != nullptr ? live->format() : created->format; }
};

// What the attempts of one Store::Run() share.
struct RunMemo {
  RecordedSteps steps;
  // The repositories whose packs are held. A replay, which may have a turn, thus downloads nothing again.
  std::map<RepositoryId, PackHold> pack_holds = {};
  // The last conflict, in case the deadline leaves no time for the retry.
  std::optional<ConflictLog::Entry> unexplained = {};
  // Of the current attempt alone. It is here because most transactions never need it.
  std::shared_ptr<EmptyKeyRanges> empty_keys = {};
  // See txn/commit/pack_jobs.h. They outlast an attempt, so that no merge begins before the next one.
  std::vector<std::shared_ptr<const void>> pack_claims = {};
};

struct StagedChanges {
  StagedChanges();
  ~StagedChanges();

  // Null if the transaction has not touched it.
  const StagedRepository* Find(const RepositoryId& repository) const;
  bool is_in_step() const { return memo != nullptr && memo->steps.is_running(); }
  // If the store has ended the attempt, the result of a running step may rest on that failure, so no retry may use it.
  void NoteFailedCall() const {
    if (is_in_step() && !has_ended && !life->CheckNotEnded().ok()) memo->steps.ForbidRetry();
  }

  TransactionId id;
  std::unique_ptr<TransactionLife> life;
  std::shared_ptr<TransactionRecord> record;
  mutable std::shared_ptr<RunMemo> memo;  // null until it is needed
  // Null if no answer needs a confirmation: outside a cluster, and in a read-only transaction.
  std::shared_ptr<RequestFreshness> freshness;
  wal::Lsn snapshot_lsn;
  // Extending the snapshot does not repeat object lookups, so removals since this LSN concern them.
  wal::Lsn first_snapshot_lsn;
  uint64_t deferred_generation = 0;  // of DeferredWork, at begin
  // Of txn/staging/long_step.h: what it validates besides the footprint, and the first snapshot that it moved away from.
  std::vector<locks::DeclaredReads::OfRepository> long_step_guards;  // files
  wal::Lsn advanced_from = wal::Lsn::Max();
  storage::WaitLimit limit;
  std::string request_id;
  std::optional<CommitResult> result;  // of Commit(), which the body of Run may call itself
  // Filled by a commit that lost, or was put off: the lines to stand in.
  std::vector<locks::IntentQueue::Claim> lines_to_stand_in;
  int nested_calls = 0;
  Access access = Access::kReadWrite;
  bool is_attempt = false;  // of Run: the id stays live between attempts
  bool has_retry = false;   // Another attempt follows a conflict.
  bool has_ended = false;   // by its owner
  // Commits of keys for which others stand in line are put off: unless this is one whose turn it is.
  bool has_turn = true;
  bool was_put_off = false;
  // Set by a commit whose caller left before the outcome was known: the commit itself lets the id go.
  bool is_detached = false;
  // Set for an entry that only fences its request id.
  bool fences_request = false;
  // The host chose the id, so it may have used it on another node too.
  bool is_id_given = false;
  // See EndWithNextStream().
  bool ends_with_stream = false;

  // Set by routine housekeeping: merges, repacks and indexes write in proportion to what changed.
  bool is_incremental = false;
  // Set during a flood of pushes: a routine merge does as little as keeps the packs few, and Git takes one core.
  bool is_in_flood = false;
  // An incremental repack still rewrites every pack that holds an unreachable object.
  bool collects_all_garbage = false;
  PackUse pack_use = PackUse::kClient;

  // Set when objects are removed (txn/staging/object_looks.h).
  std::unique_ptr<ObjectRemoval> removal;

  // Kept while packs are staged that StagedObjects does not keep.
  std::shared_ptr<TransactionPayload> payload;

  locks::DeclaredReads reads;
  absl::btree_set<RepositoryId> alternates_read;  // among `reads` already
  // Counts the reads of a single ref, file or key that its own changes have answered. Those are not among `reads`.
  mutable int64_t reads_of_staged = 0;
  std::map<RepositoryId, StagedRepository> repositories;
  // The name space as this transaction leaves it: what it took, and (nullopt) gave up.
  std::map<std::string, std::optional<PathRow>> paths;
  // Free paths that it may take, and that have the record of a move (txn/staging/move_records.h).
  std::set<std::string> paths_moved_from;
  std::set<std::string> groups;          // to be ensured
  std::set<std::string> removed_groups;
  // Directories that the entry moves away, so their places count as free.
  absl::btree_set<storage::StorePath> adopted_directories;
  // The time of the entry, if an operation has to name it; otherwise it is taken at commit.
  std::optional<absl::Time> created_at;
  // Key space: partition and key; nullopt: deleted.
  std::map<std::pair<wal::PartitionId, std::string>, std::optional<std::string>> keys;
  std::string actor, origin;
  absl::Status previous_conflict;
  std::vector<std::string> push_options;
  // Gone when the transaction ends.
  std::vector<std::unique_ptr<WriteDirectories>> write_snapshots;
  // Set by housekeeping for a transaction that only merges, repacks or writes indexes. It outlives the transaction.
  PackJob* job = nullptr;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGED_CHANGES_H_
