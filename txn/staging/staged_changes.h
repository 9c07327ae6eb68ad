// What a transaction has read and staged so far: private to txn/.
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
#include "refs/ref_staging.h"
#include "refs/ref_update.h"
#include "txn/format/entry_effects.h"
#include "txn/staging/staged_objects.h"
#include "txn/state/repository_state.h"
#include "txn/transaction.h"
#include "wal/operation.h"

namespace repotxn::txn {

class EmptyKeyRanges;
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

struct StagedChanges {
  StagedChanges();
  ~StagedChanges();

  // Null if the transaction has not touched it.
  const StagedRepository* Find(const RepositoryId& repository) const;

  // Set when objects are removed (txn/staging/object_looks.h).
  std::unique_ptr<ObjectRemoval> removal;

  // Kept while packs are staged that StagedObjects does not keep.
  std::shared_ptr<TransactionPayload> payload;

  locks::DeclaredReads reads;
  absl::btree_set<RepositoryId> alternates_read;  // among `reads` already
  // Counts the reads of a single ref, file or key that its own changes have answered. Those are not among `reads`.
  int64_t reads_of_staged = 0;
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
  // Where `keys` hide all that the snapshot has. Null until a scan needs it.
  std::shared_ptr<EmptyKeyRanges> empty_keys;
  // The entry records the request id as committed, or else only fences it.
  std::string request_id;
  bool fences_request = false;
  std::string actor, origin;
  std::vector<std::string> push_options;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGED_CHANGES_H_
