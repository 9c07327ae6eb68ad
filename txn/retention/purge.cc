// What is left of removed repositories: kept as long as they may be brought back, then purged by a transaction like any other.
//
// The purge takes the row, the links and the keys away; its directory work moves the directory to pending-delete/, from
// where it is removed at leisure. If we die before that, opening empties pending-delete/.
#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/engine/store_core.h"

namespace repotxn::txn {
namespace {

// Repositories that one round of the background purges.
constexpr int kPurgedMax = 16;
constexpr int kKeysAtOnce = 1000;

}  // namespace

absl::StatusOr<bool> StoreCore::PurgeRepository(const RemovedRow& due, wal::Lsn snapshot,
                                                const std::string& released_to, bool waits_for_readers) {
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<Row> stored, rows_->Get(RepositoryKey(due.id), snapshot));
  if (!stored) return false;
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryRow row, DecodeRepositoryRow(stored->value));
  if (row.removed_at_ns != due.removed_at_ns) return false;
  // Somebody may still look at it as it was.
  if (waits_for_readers && registry_->OldestInUse() < stored->version) return false;
  wal::Manifest manifest = NewOwnManifest();
  wal::RemoveRepository purge{due.id, row.path, {}, true};
  purge.released_to = released_to;
  purge.facts.partition = row.partition;
  purge.facts.format = row.format;
  purge.facts.removed_at_ns = row.removed_at_ns;
  REPOTXN_ASSIGN_OR_RETURN(purge.facts.alternates, AlternatesOf(due.id, snapshot));
  manifest.operations.push_back(std::move(purge));
  const std::string keys = KeyOfKeySpace(row.partition, KeyPrefixOfRepository(due.id));
  std::string after;
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<Row> rows, rows_->Scan(keys, after, snapshot, kKeysAtOnce));
    if (rows.empty()) break;
    for (const Row& key : rows) {
      manifest.operations.push_back(
          wal::DeleteKey{row.partition, key.key.substr(KeyOfKeySpace(row.partition, "").size())});
    }
    after = rows.back().key;
  }
  auto commit = std::make_unique<PendingCommit>();
  commit->snapshot_lsn = snapshot;
  const CommitResult result = CommitOwn(manifest, std::move(commit));
  if (result.committed()) return true;
  // Aborted: brought back meanwhile.
  if (result.outcome == CommitOutcome::kNotCommitted && absl::IsAborted(result.status)) return false;
  return result.status;
}

absl::Status StoreCore::PurgeRemoved() {
  if (!queue_->poison().ok() || committer_->is_draining()) return absl::OkStatus();
  absl::Status status = queue_->refusal().ok() ? PurgeDue() : absl::OkStatus();
  if (!has_pending_delete_.exchange(false)) return status;
  const absl::Status emptied = materializer_->EmptyPendingDelete();
  if (!emptied.ok()) has_pending_delete_.store(true);
  status.Update(emptied);
  return status;
}

absl::Status StoreCore::PurgeNow(const RepositoryId& id) {
  REPOTXN_RETURN_IF_ERROR(CheckNotClosed());
  space_.Update();
  {
    const wal::Lsn snapshot = registry_->Enter();
    const auto leave = absl::MakeCleanup([&] { registry_->Leave(snapshot); });
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<RepositoryRow> row, RowOf(id, snapshot));
    if (!row) return absl::NotFoundError("no deleted repository has this id");
    if (!row->is_removed()) return absl::FailedPreconditionError("only a deleted repository can be purged: delete it first");
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<LinkRow> links, LinksTo(id, snapshot));
    if (!links.empty()) {
      return absl::FailedPreconditionError(
          absl::StrCat("deleted repository ", links.front().member.ToHex(), " borrows objects from it: purge that one first"));
    }
    // Open, so that readers learn of the purge before the directory moves.
    const std::shared_ptr<RepositoryState> state = repositories_->Get(id, *row);
    RemovedRow removed;
    removed.id = id;
    removed.removed_at_ns = row->removed_at_ns;
    REPOTXN_ASSIGN_OR_RETURN(const bool is_purged, PurgeRepository(removed, snapshot, "", /*waits_for_readers=*/false));
    if (!is_purged) return absl::AbortedError("the repository was undeleted or purged meanwhile");
  }
  absl::Status removed = materializer_->CondemnDirectory(id, nullptr);
  removed.Update(materializer_->EmptyPendingDelete());
  // Payload files are links to its newest packs until a checkpoint removes them.
  if (const absl::Status freed = Checkpoint(); !freed.ok()) {
    storage::LogWarning(absl::StrCat("some space of a purged repository is freed later: ", freed.message()));
  }
  if (removed.ok()) return removed;
  return absl::UnknownError(absl::StrCat("the repository is purged, but files remain: ", removed.message()));
}

absl::Status Store::PurgeRepository(const RepositoryId& id) { return core_->PurgeNow(id); }

absl::Status StoreCore::PurgeDue() {
  const int64_t due_ns = absl::ToUnixNanos(environment_.clock->Now() - options_.undelete_retention);
  const wal::Lsn snapshot = registry_->Enter();
  const auto leave = absl::MakeCleanup([&] { registry_->Leave(snapshot); });
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<Row> rows, rows_->ScanRemoved(due_ns, snapshot, kPurgedMax));
  for (const Row& row : rows) {
    REPOTXN_ASSIGN_OR_RETURN(const RemovedRow removed, DecodeRemovedKey(row.key));
    REPOTXN_RETURN_IF_ERROR(PurgeRepository(removed, snapshot).status());
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<RepositoryInfo>> Store::ListDeletedRepositories() {
  BeginOptions begin;
  begin.access = Access::kReadOnly;
  REPOTXN_ASSIGN_OR_RETURN(const std::unique_ptr<Transaction> reader, Begin(begin));
  const wal::Lsn snapshot = reader->snapshot_lsn();
  std::vector<RepositoryInfo> deleted;
  std::string after;
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<Row> keys, core_->rows()->Scan("d/", after, snapshot, kKeysAtOnce));
    if (keys.empty()) return deleted;
    for (const Row& key : keys) {
      REPOTXN_ASSIGN_OR_RETURN(const RemovedRow removed, DecodeRemovedKey(key.key));
      REPOTXN_ASSIGN_OR_RETURN(const std::optional<RepositoryRow> row, core_->RowOf(removed.id, snapshot));
      if (row && row->is_removed()) deleted.push_back({removed.id, row->path, row->format, key.version, row->partition});
    }
    after = keys.back().key;
  }
}

}  // namespace repotxn::txn
