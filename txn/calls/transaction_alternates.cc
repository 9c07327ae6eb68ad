// Transactions over what repositories borrow from one another: links, forks, members of a pool.
#include <algorithm>
#include <set>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "storage/status_macros.h"
#include "txn/calls/unlink_objects.h"
#include "txn/forks/borrowers_objects.h"
#include "txn/forks/network_staging.h"
#include "txn/history/history_roots.h"
#include "txn/history/history_table.h"
#include "txn/repository_settings.h"
#include "txn/staging/active_transaction.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/shallow_rules.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

absl::Status SourceWasChanged() {
  return absl::FailedPreconditionError(
      "a fork starts from the committed repository, and this transaction has changed its refs, objects or links: "
      "commit that first");
}

}  // namespace

absl::StatusOr<std::vector<RepositoryId>> Transaction::Members(const RepositoryId& pool) {
  return active_->ReadRepository(pool, [&](StagedRepository*) -> absl::StatusOr<std::vector<RepositoryId>> {
    REPOTXN_ASSIGN_OR_RETURN(const auto members, LinkGraph(*active_).Members(pool, LinkGraph::Deleted::kExclude));
    return std::vector<RepositoryId>(members.begin(), members.end());
  });
}

absl::StatusOr<std::vector<RepositoryId>> Transaction::Alternates(const RepositoryId& id) {
  return active_->ReadRepository(id, [&](StagedRepository*) { return LinkGraph(*active_).Pools(id); });
}

absl::Status Transaction::LinkAlternate(const RepositoryId& member, const RepositoryId& pool) {
  return active_->ChangeRepository(member, [&](StagedRepository* borrower) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const StagedRepository* lender, active_->Touch(pool));
    if (borrower->format() != lender->format()) {
      return absl::FailedPreconditionError("repositories have different object formats");
    }
    REPOTXN_ASSIGN_OR_RETURN(std::vector<RepositoryId> alternates, LinkGraph(*active_).Pools(member));
    if (std::ranges::contains(alternates, pool)) {
      return absl::AlreadyExistsError("repository is already linked to this pool");
    }
    alternates.push_back(pool);
    REPOTXN_RETURN_IF_ERROR(LinkGraph(*active_).CheckLimits(member, alternates));
    // The member's readers follow the link at once, although they have passed the gate without the pool.
    if (borrower->live != nullptr) REPOTXN_RETURN_IF_ERROR(HoldPacksOf(*active_, {pool}));
    auto previous = std::exchange(borrower->alternates, alternates);
    if (absl::Status checked = CheckShallowLink(*active_, borrower, pool); !checked.ok()) {
      borrower->alternates = std::move(previous);
      return checked;
    }
    borrower->operations.push_back(wal::LinkAlternate{member, pool, std::move(alternates)});
    return absl::OkStatus();
  });
}

absl::Status Transaction::KeepObjectsOfHistory(const RepositoryId& id) {
  return active_->ReadRepository(id, [&](StagedRepository* repository) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const std::set<RepositoryId> borrowers, active_->committed().BorrowersOf(id, active_->snapshot_lsn()));
    std::vector<RepositoryId> users = {id};
    users.insert(users.end(), borrowers.begin(), borrowers.end());
    HistoryTable& history = *active_->applier().history();
    // Forks mostly name the same objects, so one that is kept or absent is not looked up again.
    std::set<ObjectId> settled;
    for (const RepositoryId& user : users) {
      REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> roots, HistoryRoots(history, {user}, history.ObjectsKeptSince()));
      std::vector<ObjectId> present;
      for (const ObjectId& oid : roots) {
        if (settled.contains(oid)) continue;
        REPOTXN_ASSIGN_OR_RETURN(const bool exists, ObjectExists(id, oid));
        if (exists) present.push_back(oid);
        if (!exists) settled.insert(oid);
      }
      REPOTXN_RETURN_IF_ERROR(DropObjectsOfBorrowers(*active_, borrowers, user, &present));
      repository->needed_objects.insert(repository->needed_objects.end(), present.begin(), present.end());
      settled.insert(present.begin(), present.end());
    }
    return absl::OkStatus();
  });
}

absl::Status Transaction::UnlinkAlternate(const RepositoryId& member, const RepositoryId& pool) {
  return active_->ManageRepository(member, [&](StagedRepository* borrower) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(std::vector<RepositoryId> alternates, LinkGraph(*active_).Pools(member));
    const auto link = std::find(alternates.begin(), alternates.end(), pool);
    if (link == alternates.end()) return absl::NotFoundError("repository is not linked to this pool");
    if (borrower->live == nullptr || borrower->alternates) {
      return absl::FailedPreconditionError("alternates were changed by the same transaction");
    }
    REPOTXN_RETURN_IF_ERROR(CheckDirectoriesAreWhole(*active_, member, /*has_borrowers=*/true));
    auto undo = absl::MakeCleanup([borrower, needed = borrower->needed_objects.size(), found = borrower->found_objects.size()] {
      borrower->needed_objects.resize(needed);
      borrower->found_objects.resize(found);
    });
    REPOTXN_RETURN_IF_ERROR(KeepObjectsOfHistory(member));
    REPOTXN_RETURN_IF_ERROR(ConflictOr(*active_, member, StageBorrowedObjects(*active_, borrower, pool)));
    std::move(undo).Cancel();
    alternates.erase(link);
    // An undeletion restores the links that it names.
    for (wal::Operation& operation : borrower->operations) {
      if (auto* const set_path = std::get_if<wal::SetPath>(&operation)) set_path->facts.alternates = alternates;
    }
    borrower->alternates = alternates;
    borrower->operations.push_back(wal::UnlinkAlternate{member, pool, std::move(alternates)});
    return absl::OkStatus();
  });
}

absl::StatusOr<RepositoryId> Transaction::ForkRepository(const RepositoryId& source,
                                                         const RepositoryPath& path,
                                                         const ForkOptions& options) {
  return active_->ManageRepository(source, [&](const StagedRepository* original) -> absl::StatusOr<RepositoryId> {
    if (original->live == nullptr) return CreatedInSameTransaction();
    REPOTXN_RETURN_IF_ERROR(CheckIsNotNetworkPool(*active_, source));
    if (original->refs.has_changes() || original->has_new_objects()) return SourceWasChanged();
    const std::shared_ptr<RepositoryState> live = original->live;
    NetworkStaging network(*active_);
    REPOTXN_ASSIGN_OR_RETURN(std::optional<RepositoryId> pool, network.PoolOf(source));
    // A member hands on only the objects of its committed alternates.
    if (pool && original->has_new_link()) return SourceWasChanged();
    if (!pool) {
      const absl::Status plain = LinkGraph(*active_).CheckNewBorrower(source);
      if (!absl::IsFailedPrecondition(plain)) REPOTXN_RETURN_IF_ERROR(plain);
      if (options.network || !plain.ok()) {
        // Joining reads every pack, so the cheap refusal comes first.
        REPOTXN_RETURN_IF_ERROR(CheckPathIsFree(*active_, path));
        REPOTXN_ASSIGN_OR_RETURN(pool, network.Join(source));
      }
    }
    // Read, and not declared: the fork is what the source was at the snapshot, and nobody can have seen it since.
    REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue head, live->ReadRef(refs::RefName::Head(), active_->snapshot_lsn()));
    CreateOptions create{.format = live->format()};
    REPOTXN_ASSIGN_OR_RETURN(create.ref_format, options.ref_format ? *options.ref_format : RefFormatOf(*active_, *original));
    if (head.is_symbolic()) create.head_target = head.target().text();
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, CreateIn(*active_, path, create, live->partition()));
    auto undo = absl::MakeCleanup([&] { active_->changes().repositories.erase(id); });
    active_->changes().repositories[id].is_fork = true;
    if (pool) REPOTXN_RETURN_IF_ERROR(network.HandOn(source, *pool, id));
    REPOTXN_RETURN_IF_ERROR(CopyShallow(*this, source, id));
    REPOTXN_RETURN_IF_ERROR(LinkAlternate(id, pool.value_or(source)));
    if (pool) REPOTXN_RETURN_IF_ERROR(CheckShallowFork(*active_, *original, &active_->changes().repositories.at(id)));
    // The fork has a configuration of its own, so it would show the refs that its source hides.
    REPOTXN_ASSIGN_OR_RETURN(const objects::ParsedConfig config, ReadSettings(*this, source));
    REPOTXN_RETURN_IF_ERROR(config.CheckIsComplete());
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> hidden, config.HiddenRefs("uploadpack"));
    for (const std::string& prefix : options.ref_prefixes) {
      REPOTXN_ASSIGN_OR_RETURN(const std::vector<refs::NamedRef> refs, live->ListRefs(prefix, active_->snapshot_lsn()));
      for (const refs::NamedRef& ref : refs) {
        if (objects::IsRefHidden(hidden, ref.name.text())) continue;
        // Such a ref would dangle in the fork, and tell the hidden name to its readers.
        if (ref.value.is_symbolic() && objects::IsRefHidden(hidden, ref.value.target().text()))
          continue;
        const refs::RefUpdate update{.name = ref.name, .value = ref.value, .no_deref = true};
        REPOTXN_RETURN_IF_ERROR(ConflictOr(*active_, source, UpdateRef(id, update)));
      }
    }
    std::move(undo).Cancel();
    network.Keep();
    StagePath(path, id, &active_->changes());
    return id;
  });
}

absl::StatusOr<RepositoryId> Transaction::JoinNetwork(const RepositoryId& id) {
  return active_->Write([&]() -> absl::StatusOr<RepositoryId> {
    NetworkStaging network(*active_);
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId pool, network.Join(id));
    network.Keep();
    return pool;
  });
}

absl::StatusOr<int64_t> Transaction::SharePacks(const RepositoryId& id) {
  return active_->Write([&]() -> absl::StatusOr<int64_t> {
    NetworkStaging network(*active_);
    REPOTXN_ASSIGN_OR_RETURN(const int64_t moved, network.Share(id));
    network.Keep();
    return moved;
  });
}

}  // namespace repotxn::txn
