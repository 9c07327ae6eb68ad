// Transactions over the name space: repositories, their paths and groups.
#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "locks/derivation.h"
#include "storage/base/client_message.h"
#include "storage/base/status_payload.h"
#include "storage/status_macros.h"
#include "txn/calls/moved_path.h"
#include "txn/forks/network_staging.h"
#include "txn/format/not_found.h"
#include "txn/staging/active_transaction.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/move_records.h"
#include "txn/staging/transaction_internal.h"

namespace repotxn::txn {
namespace {

// Rows read at once from a group that is listed. Few: whatever is below another group is skipped, and was read in vain.
constexpr int kListedRows = 64;
constexpr absl::string_view kNewPathPayload = "repotxn/new-path";

bool IsOwnCreation(const StagedRepository& repository) { return repository.created.has_value(); }

// The operation that brings the repository back in this transaction, or nullptr.
wal::SetPath* Undeletion(StagedRepository* repository) {
  for (wal::Operation& op : repository->operations) {
    auto* const back = std::get_if<wal::SetPath>(&op);
    if (back != nullptr && back->old_path.empty()) return back;
  }
  return nullptr;
}

void DropMoves(StagedRepository* repository) {
  std::erase_if(repository->operations, [](const wal::Operation& op) { return std::holds_alternative<wal::SetPath>(op); });
}

// The path that a repository has in this transaction.
absl::StatusOr<std::string> PathOf(const ActiveTransaction& txn, const StagedRepository& repository) {
  for (auto op = repository.operations.rbegin(); op != repository.operations.rend(); ++op) {
    if (const auto* move = std::get_if<wal::SetPath>(&*op)) return move->path;
  }
  if (repository.created) return repository.created->path;
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryInfo info, txn.committed().Describe(repository.id, txn.snapshot_lsn()));
  return info.path;
}

absl::StatusOr<wal::RowFacts> FactsOf(ActiveTransaction& txn, const StagedRepository& repository) {
  wal::RowFacts facts{.partition = repository.live->partition(), .format = repository.live->format()};
  REPOTXN_ASSIGN_OR_RETURN(facts.alternates, LinkGraph(txn).Pools(repository.id));
  return facts;
}

// Names directly below `group` in the name space, as the transaction has it.
absl::StatusOr<std::vector<GroupEntry>> EntriesBelow(const ActiveTransaction& txn, const std::string& group) {
  const std::string prefix = group.empty() ? "" : absl::StrCat(group, "/");
  std::map<std::string, PathRow> found;
  std::string after;
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<Row> rows,
                             txn.committed().rows()->Scan(PathKey(prefix), after, txn.snapshot_lsn(), kListedRows));
    if (rows.empty()) break;
    for (const Row& row : rows) {
      after = row.key;
      const std::string path = row.key.substr(PathKey("").size());
      const size_t slash = path.find('/', prefix.size());
      if (slash != std::string::npos) {
        // Below another group: on to what comes behind all of it.
        after = absl::StrCat(PathKey(path.substr(0, slash)), "/\xff");
        break;
      }
      REPOTXN_ASSIGN_OR_RETURN(const PathRow decoded, DecodePathRow(row.value));
      if (decoded.repository && locks::IsNetworkPool(*decoded.repository, path)) {
        after = absl::StrCat(PathKey(locks::kNetworkPathPrefix), "\xff");
        break;
      }
      found.emplace(path, decoded);
    }
  }
  for (auto it = txn.changes().paths.lower_bound(prefix); it != txn.changes().paths.end() && absl::StartsWith(it->first, prefix);
       ++it) {
    const auto& [path, row] = *it;
    if (path.find('/', prefix.size()) != std::string::npos) continue;
    found.erase(path);
    if (row && !(row->repository && locks::IsNetworkPool(*row->repository, path))) found.emplace(path, *row);
  }
  std::vector<GroupEntry> entries;
  for (const auto& [path, row] : found) {
    entries.push_back(GroupEntry{path.substr(prefix.size()), row.repository});
  }
  return entries;
}

// The refusal to delete a pool. It names the first few members, and declares no read of them.
absl::Status StillBorrowed(const ActiveTransaction& txn, const std::vector<RepositoryId>& members) {
  constexpr size_t kNamedMax = 5;
  std::vector<std::string> paths;
  for (const RepositoryId& member : absl::MakeConstSpan(members).subspan(0, kNamedMax)) {
    if (const StagedRepository* const staged = txn.Find(member)) {
      paths.push_back(PathOf(txn, *staged).value_or(member.ToHex()));
    } else {
      const auto row = txn.RowOf(member).value_or(std::nullopt);
      paths.push_back(row ? row->path : member.ToHex());
    }
  }
  std::sort(paths.begin(), paths.end());
  if (members.size() > kNamedMax) paths.emplace_back("and more");
  const std::string refusal = absl::StrCat("repository is an alternate of ", members.size(), " other repositories: unlink them first");
  return storage::WithHostText(absl::FailedPreconditionError(refusal), absl::StrCat(" (", absl::StrJoin(paths, ", "), ")"));
}

}  // namespace

absl::StatusOr<RepositoryId> Transaction::OpenRepository(const RepositoryPath& path) {
  return active_->Call([&](const ActiveCall& call) -> absl::StatusOr<RepositoryId> {
    REPOTXN_RETURN_IF_ERROR(call.CheckOpen());
    call.MarkAsDeciding();
    if (active_->changes().paths.count(path.text()) == 0) {
      active_->reads().repository_paths.push_back(path.text());
    }
    REPOTXN_ASSIGN_OR_RETURN(const auto row, LookUp(*active_, path.text()));
    // No server may offer the pool of a fork network under a name of its own.
    if (!row || !row->repository || locks::IsNetworkPool(*row->repository, path.text())) {
      return RepositoryNotFound(path);
    }
    REPOTXN_RETURN_IF_ERROR(active_->Touch(*row->repository).status());
    return *row->repository;
  });
}

absl::Status Transaction::ReadWholeRepository(const RepositoryId& id) {
  return active_->ReadRepository(id, [&](const StagedRepository* repository) -> absl::Status {
    active_->reads().whole_repositories.push_back(id);
    DeclareAllKeysRead(&active_->changes(), *repository, id);
    return absl::OkStatus();
  });
}

absl::StatusOr<RepositoryInfo> Transaction::Describe(const RepositoryId& id) {
  return active_->ReadRepository(id, [&](StagedRepository* repository) -> absl::StatusOr<RepositoryInfo> {
    REPOTXN_ASSIGN_OR_RETURN(const std::string path, PathOf(*active_, *repository));
    if (IsOwnCreation(*repository)) {
      return RepositoryInfo{id, path, repository->created->format, wal::Lsn(), repository->created->partition};
    }
    if (Undeletion(repository) != nullptr) {
      return RepositoryInfo{id, path, repository->format(), wal::Lsn(), repository->live->partition()};
    }
    REPOTXN_ASSIGN_OR_RETURN(RepositoryInfo info, active_->committed().Describe(id, active_->snapshot_lsn()));
    active_->reads().repository_paths.push_back(info.path);
    info.path = path;
    return info;
  });
}

absl::Status Transaction::EnsureGroup(absl::string_view text) {
  return active_->Write([&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryPath path, RepositoryPath::Parse(text));
    REPOTXN_RETURN_IF_ERROR(CheckPathIsNotReserved(path));
    std::vector<std::string> groups = path.Ancestors();
    groups.push_back(path.text());
    for (const std::string& group : groups) {
      REPOTXN_ASSIGN_OR_RETURN(const auto row, LookUp(*active_, group));
      if (row && row->repository) {
        active_->reads().repository_paths.push_back(group);
        return absl::AlreadyExistsError("the group path or one of its parents is a repository");
      }
    }
    REPOTXN_RETURN_IF_ERROR(CheckGroupPlacesAreFree(active_->fs(), groups));
    for (const std::string& group : groups) {
      active_->changes().groups.insert(group);
      active_->changes().removed_groups.erase(group);
      active_->changes().paths[group] = PathRow{};
    }
    return absl::OkStatus();
  });
}

absl::Status Transaction::RemoveGroup(absl::string_view text) {
  return active_->Write([&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryPath path, RepositoryPath::Parse(text));
    REPOTXN_ASSIGN_OR_RETURN(const auto row, LookUp(*active_, path.text()));
    // Declared in every case: if the group is created again below, no operation locks it.
    active_->reads().repository_paths.push_back(path.text());
    if (!row || row->repository) return absl::NotFoundError("group does not exist");
    active_->reads().groups.push_back(path.text());
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, EntriesBelow(*active_, path.text()));
    if (!entries.empty()) return absl::FailedPreconditionError("group is not empty");
    REPOTXN_ASSIGN_OR_RETURN(const auto committed, active_->committed().LookUpPath(path.text(), active_->snapshot_lsn()));
    active_->changes().groups.erase(path.text());
    // The operation erases the path's row, which may be that of a repository that has moved away for the moment.
    if (committed && !committed->repository) active_->changes().removed_groups.insert(path.text());
    active_->changes().paths[path.text()] = std::nullopt;
    return absl::OkStatus();
  });
}

absl::StatusOr<std::vector<GroupEntry>> Transaction::ListGroup(absl::string_view text) {
  return active_->Read([&]() -> absl::StatusOr<std::vector<GroupEntry>> {
    std::string group(text.data(), text.size());
    if (!group.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(const RepositoryPath path, RepositoryPath::Parse(text));
      group = path.text();
      REPOTXN_ASSIGN_OR_RETURN(const auto row, LookUp(*active_, group));
      if (!row || row->repository) {
        active_->reads().repository_paths.push_back(group);
        return absl::NotFoundError("group does not exist");
      }
    }
    active_->reads().groups.push_back(group);
    return EntriesBelow(*active_, group);
  });
}

absl::StatusOr<RepositoryId> Transaction::CreateRepository(const RepositoryPath& path,
                                                           const CreateOptions& options) {
  return active_->Write([&]() -> absl::StatusOr<RepositoryId> {
    wal::PartitionId partition = wal::kNameSpacePartition;
    while (partition == wal::kNameSpacePartition) {
      partition = storage::NextUint64(*active_->committed().root().random());
    }
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, CreateIn(*active_, path, options, partition));
    StagePath(path, id, &active_->changes());
    return id;
  });
}

absl::StatusOr<RepositoryId> Transaction::EnsureRepository(const RepositoryPath& path,
                                                           const CreateOptions& options) {
  return active_->Write([&]() -> absl::StatusOr<RepositoryId> {
    absl::StatusOr<RepositoryId> existing = OpenRepository(path);
    if (!absl::IsNotFound(existing.status())) return existing;
    return CreateRepository(path, options);
  });
}

absl::Status Transaction::DeleteRepository(const RepositoryId& id) {
  return active_->ManageRepository(id, [&](StagedRepository* repository) -> absl::Status {
    if (IsOwnCreation(*repository)) return CreatedInSameTransaction();
    REPOTXN_RETURN_IF_ERROR(CheckIsNotNetworkPool(*active_, id));
    if (Undeletion(repository) != nullptr) {
      return absl::FailedPreconditionError(
          "operation is not supported on a repository undeleted in the same transaction");
    }
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> members, Members(id));
    if (!members.empty()) return StillBorrowed(*active_, members);
    REPOTXN_ASSIGN_OR_RETURN(const std::string path, PathOf(*active_, *repository));
    REPOTXN_ASSIGN_OR_RETURN(RepositoryInfo before, active_->committed().Describe(id, active_->snapshot_lsn()));
    DeclareAllKeysRead(&active_->changes(), *repository, id);
    REPOTXN_ASSIGN_OR_RETURN(wal::RowFacts facts, FactsOf(*active_, *repository));
    // What it was given before stays with it, should it be brought back: its links too, which its refs may need.
    DropMoves(repository);
    repository->is_removed = true;
    active_->changes().paths[path] = std::nullopt;
    repository->operations.push_back(wal::RemoveRepository{id, std::move(before.path), std::move(facts), false});
    return absl::OkStatus();
  });
}

absl::Status Transaction::MoveRepository(const RepositoryId& id, const RepositoryPath& to) {
  return active_->ManageRepository(id, [&](StagedRepository* repository) -> absl::Status {
    if (IsOwnCreation(*repository)) return CreatedInSameTransaction();
    REPOTXN_RETURN_IF_ERROR(CheckIsNotNetworkPool(*active_, id));
    REPOTXN_RETURN_IF_ERROR(CheckPathIsNotReserved(to));
    REPOTXN_ASSIGN_OR_RETURN(const std::string from, PathOf(*active_, *repository));
    if (from == to.text()) {
      active_->reads().repository_paths.push_back(from);
      return absl::OkStatus();
    }
    // The path that it leaves is free for it and for everybody.
    const std::optional<PathRow> left = active_->changes().paths.count(from) > 0 ? active_->changes().paths[from] : PathRow{id};
    active_->changes().paths[from] = std::nullopt;
    if (absl::Status free = CheckPathIsFree(*active_, to); !free.ok()) {
      active_->changes().paths[from] = left;
      return free;
    }
    if (wal::SetPath* const back = Undeletion(repository)) {
      back->path = to.text();
      StagePath(to, id, &active_->changes());
      return absl::OkStatus();
    }
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryInfo before, active_->committed().Describe(id, active_->snapshot_lsn()));
    REPOTXN_ASSIGN_OR_RETURN(wal::RowFacts facts, FactsOf(*active_, *repository));
    StagePath(to, id, &active_->changes());
    // Only the last move counts.
    DropMoves(repository);
    if (before.path != to.text()) {
      repository->operations.push_back(wal::SetPath{id, to.text(), before.path, std::move(facts)});
    }
    return absl::OkStatus();
  });
}

absl::Status CheckNotMovedAway(Transaction& transaction, const RepositoryPath& path) {
  ActiveTransaction& txn = ActiveTransaction::Of(transaction);
  REPOTXN_RETURN_IF_ERROR(txn.CheckOpen());
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<RepositoryId> id, ReadMoveRecord(txn.committed(), path.text(), txn.snapshot_lsn()));
  if (!id) return absl::OkStatus();
  const auto moved = [&](absl::string_view how) {
    return absl::StrCat("repository ", path.text(), " was moved", how, ", or create this path again with `repo create`");
  };
  const absl::Status refusal = absl::NotFoundError(moved(": use its new path"));
  // The answer is the same wherever it is now, so this read is not declared.
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<RepositoryRow> row, txn.RowOf(*id));
  if (!row || row->is_removed()) return absl::NotFoundError(moved(" and then deleted: use another path"));
  absl::Status named = storage::WithHostMessage(refusal, moved(absl::StrCat(" to ", row->path, ": use that path")));
  storage::SetPayloadText(named, kNewPathPayload, row->path);
  return named;
}

std::optional<std::string> NewPathNamedBy(const absl::Status& status) {
  const auto path = status.GetPayload(kNewPathPayload);
  return path ? std::optional(std::string(*path)) : std::nullopt;
}

absl::Status Transaction::UndeleteRepository(const RepositoryId& id, const RepositoryPath& path) {
  return active_->Write([&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<RepositoryRow> row, active_->RowOf(id));
    DeclareRepositoryRead(&active_->changes(), id, row.has_value());
    if (!row || !row->is_removed()) return absl::NotFoundError("no deleted repository has this id");
    REPOTXN_RETURN_IF_ERROR(CheckIsNotNetworkPool(*active_, id));
    REPOTXN_RETURN_IF_ERROR(CheckPathIsNotReserved(path));
    if (active_->changes().repositories.count(id) > 0) {
      return absl::FailedPreconditionError("repository was already used in the same transaction");
    }
    REPOTXN_RETURN_IF_ERROR(CheckPathIsFree(*active_, path));
    wal::RowFacts facts{.partition = row->partition, .format = row->format, .removed_at_ns = row->removed_at_ns};
    REPOTXN_ASSIGN_OR_RETURN(facts.alternates, active_->committed().AlternatesOf(id, active_->snapshot_lsn()));
    for (const RepositoryId& pool : facts.alternates) {
      if (absl::Status there = active_->Touch(pool).status(); !there.ok()) {
        return absl::IsNotFound(there) ? absl::FailedPreconditionError(absl::StrCat(
                                             "it borrows objects from repository ", pool.ToHex(),
                                             ", which no longer exists: undelete that one first"))
                                       : there;
      }
    }
    // Its pools may have been linked further while it was deleted.
    NetworkStaging network(*active_);
    if (facts.alternates.size() == 1) REPOTXN_RETURN_IF_ERROR(network.MakeRoomBelow(facts.alternates.front()));
    REPOTXN_RETURN_IF_ERROR(LinkGraph(*active_).CheckLimits(id, facts.alternates));
    // An open snapshot does not keep a deleted repository's directory. A later purge tells this state; an earlier one shows here.
    std::shared_ptr<RepositoryState> live = active_->committed().OpenState(id, *row);
    locks::DeclaredReads root;
    root.files.push_back({id, ""});
    REPOTXN_RETURN_IF_ERROR(active_->pipeline().CheckReadsSince(root, active_->snapshot_lsn()));
    StagedRepository& repository = active_->changes().repositories[id];
    repository.id = id;
    repository.live = std::move(live);
    repository.operations.push_back(wal::SetPath{id, path.text(), "", std::move(facts)});
    StagePath(path, id, &active_->changes());
    network.Keep();
    return absl::OkStatus();
  });
}

}  // namespace repotxn::txn
