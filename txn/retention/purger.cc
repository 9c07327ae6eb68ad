// What is left of removed repositories: kept as long as they may be brought back, then purged by a transaction like any other.
//
// The purge takes the row, the links and the keys away; its directory work moves the directory to pending-delete/, from
// where it is removed at leisure. If we die before that, opening empties pending-delete/.
#include "txn/retention/purger.h"

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

// Repositories that one round of the background purges.
constexpr int kPurgedMax = 16;
constexpr int kKeysAtOnce = 1000;

}  // namespace

absl::StatusOr<bool> Purger::PurgeRepository(const RemovedRow& due, wal::Lsn snapshot, const std::string& released_to,
                                             bool waits_for_readers) {
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<Row> stored, state_->rows()->Get(RepositoryKey(due.id), snapshot));
  if (!stored) return false;
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryRow row, DecodeRepositoryRow(stored->value));
  if (row.removed_at_ns != due.removed_at_ns) return false;
  // Somebody may still look at it as it was.
  if (waits_for_readers && state_->registry()->OldestInUse() < stored->version) return false;
  wal::Manifest manifest = pipeline_->NewOwnManifest();
  wal::RemoveRepository purge;
  purge.id = due.id;
  purge.path = row.path;
  purge.purge = true;
  purge.released_to = released_to;
  purge.facts.partition = row.partition;
  purge.facts.format = row.format;
  purge.facts.removed_at_ns = row.removed_at_ns;
  REPOTXN_ASSIGN_OR_RETURN(purge.facts.alternates, state_->AlternatesOf(due.id, snapshot));
  manifest.operations.push_back(std::move(purge));
  const std::string keys = KeyOfKeySpace(row.partition, KeyPrefixOfRepository(due.id));
  std::string after;
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<Row> rows, state_->rows()->Scan(keys, after, snapshot, kKeysAtOnce));
    if (rows.empty()) break;
    for (const Row& key : rows) {
      manifest.operations.push_back(
          wal::DeleteKey{row.partition, key.key.substr(KeyOfKeySpace(row.partition, "").size())});
    }
    after = rows.back().key;
  }
  auto commit = std::make_unique<PendingCommit>();
  commit->snapshot_lsn = snapshot;
  const CommitResult result = pipeline_->CommitOwn(manifest, std::move(commit));
  if (result.committed()) return true;
  // Aborted: brought back meanwhile.
  if (result.outcome == CommitOutcome::kNotCommitted && absl::IsAborted(result.status)) return false;
  return result.status;
}

absl::Status Purger::PurgeRemoved() {
  if (!pipeline_->poison().ok() || pipeline_->committer()->is_draining()) return absl::OkStatus();
  absl::Status status = pipeline_->refusal().ok() ? PurgeDue() : absl::OkStatus();
  status.Update(applier_->RemovePurgedDirectories());
  return status;
}

absl::Status Purger::PurgeNow(const RepositoryId& id) {
  REPOTXN_RETURN_IF_ERROR(root_->CheckNotClosed());
  root_->space()->Update();
  {
    const wal::Lsn snapshot = state_->registry()->Enter();
    const auto leave = absl::MakeCleanup([&] { state_->registry()->Leave(snapshot); });
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<RepositoryRow> row, state_->RowOf(id, snapshot));
    if (!row) return absl::NotFoundError("no deleted repository has this id");
    if (!row->is_removed()) return absl::FailedPreconditionError("only a deleted repository can be purged: delete it first");
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<LinkRow> links, state_->LinksTo(id, snapshot));
    if (!links.empty()) {
      return absl::FailedPreconditionError(
          absl::StrCat("deleted repository ", links.front().member.ToHex(), " borrows objects from it: purge that one first"));
    }
    // Open, so that readers learn of the purge before the directory moves.
    const std::shared_ptr<RepositoryState> state = state_->repositories()->Get(id, *row);
    RemovedRow removed;
    removed.id = id;
    removed.removed_at_ns = row->removed_at_ns;
    REPOTXN_ASSIGN_OR_RETURN(const bool is_purged, PurgeRepository(removed, snapshot, "", /*waits_for_readers=*/false));
    if (!is_purged) {
      return absl::AbortedError("the repository was undeleted or purged concurrently");
    }
  }
  absl::Status removed = applier_->materializer()->CondemnDirectory(id, nullptr);
  removed.Update(applier_->materializer()->EmptyPendingDelete());
  // Payload files are links to its newest packs until a checkpoint removes them.
  if (const absl::Status freed = checkpointer_->Checkpoint(); !freed.ok()) {
    storage::LogWarning(
        absl::StrCat("cannot free all the space of a purged repository yet: ", freed.message()));
  }
  if (removed.ok()) return removed;
  return absl::UnknownError(absl::StrCat("the repository is purged, but files remain: ", removed.message()));
}

absl::Status Purger::PurgeDue() {
  const int64_t due_ns = absl::ToUnixNanos(root_->clock()->Now() - root_->options().undelete_retention);
  const wal::Lsn snapshot = state_->registry()->Enter();
  const auto leave = absl::MakeCleanup([&] { state_->registry()->Leave(snapshot); });
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<Row> rows, state_->rows()->ScanRemoved(due_ns, snapshot, kPurgedMax));
  for (const Row& row : rows) {
    REPOTXN_ASSIGN_OR_RETURN(const RemovedRow removed, DecodeRemovedKey(row.key));
    REPOTXN_RETURN_IF_ERROR(PurgeRepository(removed, snapshot).status());
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
