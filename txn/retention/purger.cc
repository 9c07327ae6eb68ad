// What is left of removed repositories: kept as long as they may be brought back, then purged by a transaction like any other.
//
// The purge takes the row, the links and the keys away; its directory work moves the directory to pending-delete/, from
// where it is removed at leisure. If we die before that, opening empties pending-delete/.
//
// Keys that do not fit into the purge's entry are deleted by later entries. Nothing can read them in between. Deleting them
// before the purge would let an undeletion bring back a part of them.
#include "txn/retention/purger.h"

#include "absl/strings/str_cat.h"
#include "locks/derivation.h"
#include "storage/kv/metadata_store.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

// Repositories that one round of the background purges.
constexpr int kPurgedMax = 16;
constexpr int kDeletedKeysMax = 4096;  // in one entry
// Values are read along with their keys, and may have 1 MiB each.
constexpr int kKeysAtOnce = 64;
// Key spaces that one round looks at, to find those of purged repositories.
constexpr int kKeySpacesMax = 1000;
constexpr int kPoolsAtOnce = 256;
constexpr absl::string_view kKeyRows = "k/";

}  // namespace

absl::Status CheckNoDeletedBorrower(CommittedState& committed, const RepositoryId& id, wal::Lsn at) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<LinkRow> links, committed.LinksTo(id, at));
  for (const LinkRow& link : links) {
    if (!link.member_is_removed) continue;
    return absl::FailedPreconditionError(
        absl::StrCat("deleted repository ", link.member.ToHex(), " borrows objects from it: purge that one first"));
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> Purger::PurgeRepository(const RemovedRow& due, wal::Lsn snapshot, const std::string& released_to,
                                             bool waits_for_readers) {
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<Row> stored, state_->rows()->Get(RepositoryKey(due.id), snapshot));
  if (!stored) return false;
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryRow row, DecodeRepositoryRow(stored->value));
  if (row.removed_at_ns != due.removed_at_ns) return false;
  // Somebody may still look at it as it was.
  if (waits_for_readers && state_->registry()->HolderOf({.repository = due.id, .lsn = stored->version})) return false;
  wal::Manifest manifest = pipeline_->NewOwnManifest();
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> pools, state_->AlternatesOf(due.id, snapshot));
  const wal::RowFacts facts{.partition = row.partition, .format = row.format, .alternates = pools, .removed_at_ns = row.removed_at_ns};
  manifest.operations.push_back(wal::RemoveRepository{due.id, row.path, facts, /*purge=*/true, released_to});
  LeftKeys keys{row.partition, KeyPrefixOfRepository(due.id)};
  REPOTXN_ASSIGN_OR_RETURN(const bool has_all_keys, AddDeletions(snapshot, &keys, &manifest));
  const CommitResult result = pipeline_->CommitOwn(manifest, snapshot);
  if (result.committed()) {
    if (!has_all_keys) NoteLeft(std::move(keys));
    const storage::MutexLock lock(&mutex_);
    doubtful_pools_.insert(pools.begin(), pools.end());
    return true;
  }
  // Aborted: brought back meanwhile.
  if (result.outcome == CommitOutcome::kNotCommitted && absl::IsAborted(result.status)) return false;
  return result.status;
}

absl::StatusOr<bool> Purger::AddDeletions(wal::Lsn snapshot, LeftKeys* keys, wal::Manifest* manifest) {
  const std::string prefix = KeyOfKeySpace(keys->partition, keys->prefix);
  for (int count = 0; count < kDeletedKeysMax; count += kKeysAtOnce) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<Row> rows, state_->rows()->Scan(prefix, keys->after, snapshot, kKeysAtOnce));
    for (const Row& row : rows) {
      manifest->operations.push_back(wal::DeleteKey{keys->partition, row.key.substr(prefix.size() - keys->prefix.size())});
    }
    if (std::ssize(rows) < kKeysAtOnce) return true;
    keys->after = rows.back().key;
  }
  return false;
}

void Purger::NoteLeft(LeftKeys keys) {
  const storage::MutexLock lock(&mutex_);
  left_.push_back(std::move(keys));
}

absl::StatusOr<bool> Purger::DeleteLeftKeys() {
  LeftKeys keys;
  {
    const storage::MutexLock lock(&mutex_);
    if (left_.empty()) return false;
    keys = std::move(left_.front());
    left_.pop_front();
  }
  const ScopedSnapshot snapshot(state_->registry());
  LeftKeys rest = keys;
  wal::Manifest manifest = pipeline_->NewOwnManifest();
  const absl::StatusOr<bool> is_last = AddDeletions(snapshot.lsn(), &rest, &manifest);
  absl::Status status = is_last.status();
  if (status.ok() && !manifest.operations.empty()) {
    status = pipeline_->CommitOwn(manifest, snapshot.lsn()).status;
  }
  if (!status.ok() || !*is_last) NoteLeft(status.ok() ? std::move(rest) : std::move(keys));
  // The search may have found keys that were queued already.
  if (!absl::IsAborted(status)) REPOTXN_RETURN_IF_ERROR(status);
  return true;
}

absl::Status Purger::SearchForLeftKeys() {
  std::string after;
  {
    const storage::MutexLock lock(&mutex_);
    if (!search_after_) return absl::OkStatus();
    after = *search_after_;
  }
  const ScopedSnapshot snapshot(state_->registry());
  const size_t partition_end = KeyOfKeySpace(0, "").size();
  bool is_done = false;
  for (int count = 0; count < kKeySpacesMax; ++count) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<Row> rows, state_->rows()->Scan(kKeyRows, after, snapshot.lsn(), 1));
    is_done = rows.empty();
    if (is_done) break;
    const std::string& row = rows.front().key;
    const std::optional<OwnedKey> key = SplitLoggedKey(absl::ClippedSubstr(row, partition_end));
    after = key ? storage::PrefixEnd(row.substr(0, row.size() - key->key.size())) : row;
    if (IsBucketRow(row)) after = storage::PrefixEnd(RowOfBucketKey(wal::kBucketKeyPrefix));
    if (!key || !key->repository) continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto repository, state_->RowOf(*key->repository, snapshot.lsn()));
    if (!repository) NoteLeft({PartitionOfKeyRow(row), KeyPrefixOfRepository(*key->repository)});
  }
  const storage::MutexLock lock(&mutex_);
  search_after_ = is_done ? std::nullopt : std::optional(after);
  return absl::OkStatus();
}

absl::StatusOr<bool> Purger::RemovePoolIfUnused(const RepositoryId& id, bool waits_for_readers) {
  wal::Manifest manifest = pipeline_->NewOwnManifest();
  {
    const ScopedSnapshot snapshot(state_->registry());
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<RepositoryRow> row, state_->RowOf(id, snapshot.lsn()));
    if (!row || !locks::IsNetworkPool(id, row->path)) return true;
    // Deleted members count, since they may come back.
    REPOTXN_ASSIGN_OR_RETURN(const auto links, state_->rows()->Scan(LinksToPoolPrefix(id), "", snapshot.lsn(), 1));
    if (!links.empty()) return true;
    const std::shared_ptr<RepositoryState> state = state_->OpenState(id, *row);
    if (row->is_removed()) return PurgeRepository({row->removed_at_ns, id}, snapshot.lsn(), "", waits_for_readers);
    // The deletion conflicts with a repository that links to it meanwhile.
    manifest.operations.push_back(wal::RemoveRepository{id, row->path, {.partition = row->partition, .format = row->format}});
    const absl::Status deleted = pipeline_->CommitOwn(manifest, snapshot.lsn()).status;
    if (absl::IsAborted(deleted)) return false;
    REPOTXN_RETURN_IF_ERROR(deleted);
  }
  return RemovePoolIfUnused(id, waits_for_readers);
}

absl::Status Purger::SearchForPools() {
  std::string after;
  {
    const storage::MutexLock lock(&mutex_);
    // An unlink is counted before it is published, so the pass waits for all that is durable.
    const uint64_t unlinks = state_->unlinks();
    if (!pools_after_ && unlinks != unlinks_seen_ && applier_->deferred()->newest_started() <= state_->committed_lsn()) {
      unlinks_seen_ = unlinks;
      pools_after_ = "";
    }
    if (!pools_after_) return absl::OkStatus();
    after = *pools_after_;
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto pools, state_->ListRepositories(locks::kNetworkPathPrefix, after, kPoolsAtOnce));
  const storage::MutexLock lock(&mutex_);
  for (const RepositoryInfo& pool : pools) doubtful_pools_.insert(pool.id);
  pools_after_ = std::ssize(pools) < kPoolsAtOnce ? std::nullopt : std::optional(pools.back().path);
  return absl::OkStatus();
}

absl::Status Purger::SearchForDeletedPools() {
  std::string after;
  {
    const storage::MutexLock lock(&mutex_);
    if (!deleted_after_) return absl::OkStatus();
    after = *deleted_after_;
  }
  const ScopedSnapshot snapshot(state_->registry());
  REPOTXN_ASSIGN_OR_RETURN(const auto rows, state_->rows()->Scan("d/", after, snapshot.lsn(), kPoolsAtOnce));
  const storage::MutexLock lock(&mutex_);
  for (const Row& row : rows) {
    // PurgeDue() reports a damaged key, and RemovePoolIfUnused() leaves other repositories alone.
    if (const auto removed = DecodeRemovedKey(row.key); removed.ok()) doubtful_pools_.insert(removed->id);
  }
  deleted_after_ = std::ssize(rows) < kPoolsAtOnce ? std::nullopt : std::optional(rows.back().key);
  return absl::OkStatus();
}

absl::Status Purger::RemoveUnusedPools() {
  absl::Status status = SearchForPools();
  status.Update(SearchForDeletedPools());
  std::set<RepositoryId> pools;
  {
    const storage::MutexLock lock(&mutex_);
    pools.swap(doubtful_pools_);
  }
  for (const RepositoryId& pool : pools) {
    const absl::StatusOr<bool> is_settled = RemovePoolIfUnused(pool, /*waits_for_readers=*/true);
    status.Update(is_settled.status());
    const storage::MutexLock lock(&mutex_);
    if (!is_settled.value_or(false)) doubtful_pools_.insert(pool);
  }
  return status;
}

absl::Status Purger::PurgeRemoved() {
  if (!pipeline_->poison().ok() || pipeline_->committer()->is_draining()) return absl::OkStatus();
  absl::Status status;
  if (pipeline_->refusal().ok()) {
    status = PurgeDue();
    status.Update(RemoveUnusedPools());
    status.Update(SearchForLeftKeys());
    status.Update(DeleteLeftKeys().status());
  } else {
    // The owner may stop half way through the keys of a repository.
    const storage::MutexLock lock(&mutex_);
    left_.clear();
    search_after_ = "";
    pools_after_ = "";
    deleted_after_ = "";
  }
  status.Update(applier_->RemovePurgedDirectories());
  return status;
}

absl::Status Purger::PurgeNow(const RepositoryId& id) {
  REPOTXN_RETURN_IF_ERROR(root_->CheckNotClosed());
  REPOTXN_RETURN_IF_ERROR(pipeline_->CatchUp());
  root_->space()->Update();
  if (root_->space()->is_full()) root_->space()->PrepareToFree();
  std::vector<RepositoryId> pools;
  {
    const ScopedSnapshot snapshot(state_->registry());
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<RepositoryRow> row, state_->RowOf(id, snapshot.lsn()));
    if (!row) return absl::NotFoundError("no deleted repository has this id");
    if (!row->is_removed()) return absl::FailedPreconditionError("only a deleted repository can be purged: delete it first");
    REPOTXN_RETURN_IF_ERROR(CheckNoDeletedBorrower(*state_, id, snapshot.lsn()));
    REPOTXN_ASSIGN_OR_RETURN(pools, state_->AlternatesOf(id, snapshot.lsn()));
    // Open, so that readers learn of the purge before the directory moves.
    const std::shared_ptr<RepositoryState> state = state_->OpenState(id, *row);
    const RemovedRow removed{row->removed_at_ns, id};
    REPOTXN_ASSIGN_OR_RETURN(const bool is_purged, PurgeRepository(removed, snapshot.lsn(), "", /*waits_for_readers=*/false));
    if (!is_purged) {
      return absl::AbortedError("the repository was undeleted or purged concurrently");
    }
  }
  absl::Status removed = applier_->materializer()->CondemnDirectory(id, nullptr);
  for (const RepositoryId& pool : pools) removed.Update(RemovePoolIfUnused(pool, /*waits_for_readers=*/false).status());
  removed.Update(applier_->materializer()->EmptyPendingDelete());
  absl::StatusOr<bool> had_keys = true;
  while (had_keys.value_or(false)) had_keys = DeleteLeftKeys();
  removed.Update(had_keys.status());
  // Payload files are links to its newest packs until a checkpoint removes them.
  if (const absl::Status freed = checkpointer_->Checkpoint(); !freed.ok()) {
    storage::LogWarning(
        absl::StrCat("cannot free all the space of a purged repository yet: ", freed.message()));
  }
  if (removed.ok()) return removed;
  return absl::UnknownError(absl::StrCat("the repository is purged, but files remain: ", removed.message()));
}

absl::Status Purger::PurgeUnlessNeeded(const RemovedRow& due, wal::Lsn snapshot) {
  // Any other borrower was deleted no later than its pool, so its own time is over too.
  REPOTXN_ASSIGN_OR_RETURN(const std::set<RepositoryId> borrowers, state_->BorrowersOf(due.id, snapshot));
  for (const RepositoryId& borrower : borrowers) {
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<RepositoryRow> row, state_->RowOf(borrower, snapshot));
    if (row && row->removed_at_ns == kRemovedUntilNamed) return absl::OkStatus();
  }
  return PurgeRepository(due, snapshot).status();
}

absl::Status Purger::PurgeDue() {
  const int64_t due_ns = absl::ToUnixNanos(root_->clock()->Now() - root_->options().undelete_retention);
  const ScopedSnapshot snapshot(state_->registry());
  std::string after;
  {
    const storage::MutexLock lock(&mutex_);
    after = std::exchange(purge_after_, "");
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<Row> rows, after.empty() ? state_->rows()->ScanRemoved(due_ns, snapshot.lsn(), kPurgedMax) : state_->rows()->Scan("d/", after, snapshot.lsn(), kPurgedMax));
  absl::Status status;
  for (const Row& row : rows) {
    const absl::StatusOr<RemovedRow> removed = DecodeRemovedKey(row.key);
    if (removed.ok() && removed->removed_at_ns > due_ns) return status;
    status.Update(removed.ok() ? PurgeUnlessNeeded(*removed, snapshot.lsn()) : removed.status());
  }
  // The next round goes on from here, so that those that are held or fail do not stop the others.
  const storage::MutexLock lock(&mutex_);
  if (std::ssize(rows) == kPurgedMax) purge_after_ = rows.back().key;
  return status;
}

}  // namespace repotxn::txn
