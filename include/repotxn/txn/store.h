// A store: one root directory with one log, holding many bare Git repositories whose every change is a transaction.
//
// The critical section of a commit is short and does no I/O; durability is one shared sync of the write-ahead log. Refs
// and files reach the repositories later, written by a background materializer; reads through transactions see them at
// once, and Git children get snapshot directories that are current.
//
// Durability: see Transaction::Commit. Opening recovers: every acknowledged transaction is there, no other is half there.
//
// Invariants
//   * committed_lsn() never decreases, and every entry up to it is durable and visible to a transaction begun later.
//   * Nothing touches a live repository before its entry is durable.
//   * After a failed sync (of the log, of a checkpoint, of a materialized file) the store takes no more writes until it is
//     opened again. It recovers from any other I/O error by itself; see Readiness().
//   * An answer "not committed" is never followed by the transaction appearing.
//
// Caveats: one process per root (LOCK). While a store is open, or after it was not closed cleanly, repositories on disk
// lag behind; stock Git may read them directly only after Close() or `repotxn recover`, and must never write them.
// Storage that reports a sync it did not do is beyond what can be promised.
//
// The calls of Store are not part of a transaction, so nothing protects what they read from a concurrent commit.
//
// Thread-safe.
#ifndef REPOTXN_TXN_STORE_H_
#define REPOTXN_TXN_STORE_H_

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "../storage/clock.h"
#include "../storage/file_system.h"
#include "../storage/random.h"
#include "../storage/time_counts.h"
#include "../storage/wait_limit.h"
#include "../txn/adoption.h"
#include "../txn/bucket_options.h"
#include "../txn/consumers.h"
#include "../txn/housekeeping_status.h"
#include "../txn/inventory.h"
#include "../txn/object_staging.h"
#include "../txn/outcome.h"
#include "../txn/reconciler.h"
#include "../txn/repository_path.h"
#include "../txn/scrub.h"
#include "../txn/snapshot.h"
#include "../txn/transaction.h"
#include "../txn/verify.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace repotxn::storage {
class MetadataStore;
}  // namespace repotxn::storage

namespace repotxn::txn {

class Activity;
class Backups;
class BucketCache;
class Expunger;
class Imports;
class RefHistory;
class Replica;
struct Replication;

struct StoreOptions {
  // Creates a store if the directory is empty or missing. Otherwise Open() then gives kNotFound.
  bool create_if_missing = false;
  // The size of a log file, from 64 KiB to 1 GiB. An entry may fill a quarter of one, so below 4 MiB all nodes of a
  // cluster need the same value.
  int64_t segment_bytes = 64 << 20;
  // A checkpoint is taken after this many bytes of log and new data, or after checkpoint_interval. It is also taken
  // when the log and the written files reach overlay_bytes_high, because recovery keeps them in memory.
  int64_t checkpoint_log_bytes = 256 << 20;
  absl::Duration checkpoint_interval = absl::Minutes(5);
  // The pause between rounds of writing committed changes to the repositories' directories. After a long round it is up
  // to four times as long.
  absl::Duration materialize_interval = absl::Milliseconds(50);
  // A repository with more loose refs than this in its newest state is packed. If its packed-refs exceeds 1 MiB, the
  // background first waits a while for more of them (docs/internals/packs.md).
  int loose_refs_max = 16;
  // After so many packs were added to a repository its packs are merged (Transaction::MergePacks) in the background;
  // 0: never. With it a repository has about twice as many packs at most. In a flood of pushes, four times as
  // many or more are merged at once.
  int packs_added_max = 16;
  // Packs of at most so many bytes are indexed in this process, without a Git child, when they are plain.
  // Each push under way may take about 40 MiB of memory. Small packs that hold 16 times as much together are merged
  // without a child as well. [0, 2^24]; 0: children do all of it.
  int64_t small_pack_bytes_max = 1 << 20;
  // The time between rounds of housekeeping over all repositories, and from Open() to the first. Zero turns them off.
  // txn/housekeeping_plan.h says when a task is due.
  absl::Duration housekeeping_interval = absl::Hours(1);
  // Repositories on which the background works at once. [1, 64].
  int housekeeping_concurrency = 1;
  // A repack removes objects that have been unreachable for longer. gc.pruneExpire can extend it for a repository.
  absl::Duration unreachable_grace = absl::Hours(14 * 24);
  // The least time between routine repacks of a repository.
  absl::Duration repack_interval = absl::Hours(24);
  // New indexes are due when a pack has been left out of them for this long.
  absl::Duration indexes_interval = absl::Hours(24);
  // A transaction with more ref changes than this in a repository writes them straight to packed-refs.
  int direct_pack_refs_min = 64;
  // How many commits may be in progress, from 1 to 65,535. Others wait in a FIFO queue for each partition, and the
  // partitions take turns.
  int commits_in_flight_max = 4096;
  // How many commits may wait in one such queue, which may be none. Others get kResourceExhausted at once.
  int admission_queue_max = 4096;
  // Writers of a contended key take turns in Run() instead of racing. Without this they need more retries, and may run
  // out of them.
  bool intent_queue = true;
  // Memory for committed changes that are not yet in the repositories' directories. Above overlay_bytes_high they are
  // written without a pause. Commits slow down as the memory fills, and get kResourceExhausted above overlay_bytes_max.
  // Small packs that wait in memory have a quarter of overlay_bytes_high besides.
  int64_t overlay_bytes_high = 256 << 20;
  int64_t overlay_bytes_max = 1 << 30;
  // Memory for what only open transactions still need: old versions of data, and in history_bytes_max the history for
  // conflict checks. Beyond either limit, the store aborts the transactions with the oldest snapshot (kAborted, with
  // the rule kTooOld), so that a forgotten one cannot exhaust the memory.
  // It spares RepackObjects(), MergePacks(), WriteDerivedIndexes(), CreatePool() and UnlinkAlternate(), whose snapshot
  // it moves forward as Extend() does, unless the transaction has an uncaptured write snapshot. A download by
  // ReadBlobStream() or txn::RunGit() goes on, unless it stages changes. See also Transaction::RunOnce().
  int64_t old_versions_bytes_max = 512 << 20;
  int64_t history_bytes_max = 512 << 20;
  // A transaction that has had no call and no running Git process for this long is aborted (kAborted), and its id can
  // no longer commit. InfiniteDuration turns that off.
  absl::Duration idle_lease = absl::Minutes(10);
  // Unused repositories stay in memory, above all their refs, up to 128 MiB together; the least recently used go first.
  // One that nobody has used for this long goes in any case, within another minute. The packs of an unused repository
  // are closed within a minute even if it stays.
  absl::Duration unused_repositories_kept = absl::InfiniteDuration();
  // How long outcomes of transactions and request ids can be asked for.
  absl::Duration outcome_retention = absl::Hours(24);
  // Period of reconciliation in the background (txn/reconciler.h); zero: none.
  absl::Duration reconcile_interval = absl::Minutes(10);
  // How long a deleted repository can be brought back. Its files take space until then.
  absl::Duration undelete_retention = absl::Hours(24);
  // Bytes of log and large manifests that one consumer may hold back; a consumer that lags further is dropped.
  int64_t consumer_bytes_max = 1 << 30;
  // How long opening waits for the LOCK of a process (or its children) that is going away.
  absl::Duration lock_wait = absl::Seconds(10);
  // Without background threads the embedder calls RunBackgroundWork() and RunHousekeeping(); for deterministic tests.
  bool background_thread = true;
  // Disk space that is held back so that reads, deletions and checkpoints work on a full disk. At most a quarter of the free
  // space is taken. 0: none, and writes are attempted until they fail.
  int64_t reserve_bytes = 32 << 20;
  // The background verifies every repository once in this time (docs/server/housekeeping.md); zero: only Store::Scrub() does.
  absl::Duration scrub_interval = absl::Hours(7 * 24);
  // The most that it reads. Positive.
  int64_t scrub_bytes_per_second = 16 << 20;
  // How long changes of refs stay in the ref history (txn/ref_history.h); zero: none are recorded.
  absl::Duration ref_history_retention = absl::Hours(90 * 24);
  // How long after such a change housekeeping keeps the objects that it names. Unset: unreachable_grace.
  std::optional<absl::Duration> ref_history_objects_kept{};
  // The absolute path of a backup directory to which every log entry is copied (txn/backup.h); empty: none.
  std::string archive_directory{};
  // The longest that a committed entry waits for that copy while the directory is writable. Positive.
  absl::Duration archive_interval = absl::Seconds(10);
  // Bytes of log and payload that are kept for the archive. Beyond this the archive gets a gap.
  int64_t archive_lag_bytes_max = int64_t{16} << 30;
  // Period in which the background looks whether a repository lacks its inventory; zero: only EstablishInventories() does.
  absl::Duration inventory_interval = absl::Seconds(5);
  // Packs in object storage, with this disk as their cache.
  BucketCacheOptions bucket{};
  // Memory for inflated objects, which all repositories share. Zero: none are kept.
  int64_t object_cache_bytes = 32 << 20;
  // Whether a new store starts at format level 7, and the first commit raises an older one to it. That level makes commits
  // cheaper, and release 0.7.0 cannot read it. A store that has the level uses it in any case.
  bool take_compact_format = true;
};

// What a store runs on, for tests that bring their own file system, clock or random numbers. All must outlive the store
// and its handles, and none may throw. The defaults are those of the machine.
struct Environment {
  storage::FileSystem* file_system = nullptr;  // rooted at the store
  storage::Clock* clock = nullptr;
  storage::Random* random = nullptr;
  // For cluster::Node.
  const Replication* replication = nullptr;
  // Opens the metadata store; called once, after the root is locked. Unset: RocksDB in meta/.
  std::function<absl::StatusOr<std::unique_ptr<storage::MetadataStore>>()> open_metadata = nullptr;
  // The caller has written the log for Open() to replay, as a restore does, so its tail is no sign of a crash.
  bool has_prepared_log = false;
  // For tests that need old data: no repository gets an inventory, and the format level rises only as far as commits need.
  bool writes_as_first_release = false;
};

struct BeginOptions {
  // Paths to open at the start, which gives kNotFound if one is missing. Any other repository can be opened later.
  std::vector<RepositoryPath> repositories;
  // With kReadOnly, writes fail with kPermissionDenied.
  Access access = Access::kReadWrite;
  // Ends the transaction and its Git processes with kDeadlineExceeded. A commit that has been admitted to the log by
  // then goes on. Its caller may get the outcome kUnknown, and OutcomeOf() has the answer later. A caller that is just
  // writing the log, for others too, returns when that is done.
  absl::Time deadline = absl::InfiniteFuture();
  // The same with kCancelled, from the moment in which its source is told to stop.
  storage::CancellationToken cancellation;
  // Makes it safe to repeat a request: a second commit with this id returns the outcome of the first. At most 200
  // bytes.
  std::string request_id;
  // Waits until this LSN is visible on this node. Only `deadline` bounds the wait, so set that too.
  wal::Lsn at_least;
  // From Store::NewTransactionId; zero: drawn at begin. kFailedPrecondition for an id that committed, that OutcomeOf() has
  // answered for, or that is older than both outcome_retention and an hour. After an abort the id may be used again.
  TransactionId transaction_id;
  // As in ReadOptions, for a read-only transaction.
  bool allows_stale_reads = false;
};

// On a cluster node, a read first waits until the node shows every write that was acknowledged before the call. While no node
// reaches etcd, that takes an answer from every member. kUnavailable: the node cannot catch up, or lacks such an answer.
struct ReadOptions {
  // Reads what this node has, at once.
  bool allows_stale_reads = false;
};

struct RunOptions {
  // The options of every attempt.
  BeginOptions begin;
  // How often the body may run again after kAborted.
  int retries_max = 3;
  // Promises that no earlier call has used `begin.transaction_id`. Otherwise a node that cannot reach etcd reports a failure
  // as kUnknown, because it cannot tell whether that call has committed.
  bool is_id_new = false;
};

// Counters since open, and levels now; all for /metrics.
struct StoreMetrics {
  int64_t commits = 0;
  int64_t conflicts = 0;
  storage::TimeCounts critical_section;  // how long each commit held the mutexes of its partitions
  // How long the stages of commits took: payload brought to enough nodes, waiting for the group that an entry went with, a group
  // made durable (by the disk, or by the sequencer of several nodes), directory work and publication.
  storage::TimeCounts payload_staged, group_awaited, group_appended, entry_applied;
  int64_t retries = 0;
  int64_t log_syncs = 0;
  int64_t materialized_batches = 0;
  int64_t pack_merges = 0;
  int64_t packs_condemned = 0;  // removed, and kept on disk for older readers
  int64_t condemned_bytes = 0;   // of them
  // Tasks of housekeeping that ended, by HousekeepingTask and TaskOutcome.
  std::array<std::array<int64_t, kTaskOutcomes>, kHousekeepingTasks> housekeeping_results = {};
  int64_t repositories_needing_housekeeping = 0;  // as far as somebody has looked
  absl::Duration housekeeping_oldest_need;        // how long one of them has been waiting
  bool housekeeping_is_paused = false;
  int64_t ref_packings = 0;
  int64_t checkpoints = 0;
  int64_t discrepancies = 0;  // that the last round of reconciliation found
  int64_t reconciled = 0;     // acts of reconciliation
  int64_t snapshots_made = 0;
  int64_t snapshots_shared = 0;
  int64_t snapshots_live = 0;
  int64_t writers_in_line = 0;    // for hot keys
  int64_t commits_waiting = 0;    // in admission queues
  int64_t commits_in_flight = 0;  // admitted, without an outcome yet
  int64_t commits_detached = 0;   // of them, asynchronous or given up by their callers
  int64_t open_transactions = 0;
  int64_t transactions_ended_idle = 0;
  int64_t transactions_ended_too_old = 0;
  int64_t overlay_bytes = 0;
  int64_t history_bytes = 0;
  int64_t repositories = 0;
  uint64_t committed_lsn = 0;
  uint64_t materialized_lsn = 0;
  uint64_t applied_lsn = 0;
  uint64_t oldest_snapshot_lsn = 0;
  int64_t repositories_set_aside = 0;  // whose directories cannot be written
  bool poisoned = false;
  bool disk_is_full = false;
  bool background_is_failing = false;
  int64_t retries_exhausted = 0;  // calls of Run() that gave up after a conflict
  // Committed packs that are only in memory and in the log, and the disk space that they will take.
  int64_t waiting_packs = 0;
  int64_t waiting_bytes = 0;
  // As in RecoveryReport.
  bool follows_crash = false;
  uint64_t entries_redone = 0;
};

// What opening found and did.
struct RecoveryReport {
  bool was_clean = false;
  uint64_t entries_redone = 0;
  int64_t torn_bytes_cut = 0;
  // Unknown files that were in the way of a write since the opening, each as "PLACE -> NEW PLACE". Refs and files are written
  // after Open() has returned, so call Materialize() first for a complete list.
  std::vector<std::string> lost_found;
  // Pack files of replayed entries that have no intact copy.
  std::vector<std::string> damage = {};
  // The last process that had the store open did not close it, which Open() also logs as a warning. A directory that was never
  // open, such as a new store or a copy, has neither this nor `was_clean`.
  bool follows_crash = false;
};

class Store {
 public:
  // Opens the store at an absolute directory of the machine.
  //
  // Errors
  //   kNotFound            no store there and create_if_missing is off.
  //   kUnavailable         another process holds it after lock_wait (detail "pid"), or a sync failed.
  //   kDataLoss            STORE, CLEAN, meta/ or the log is missing or damaged; nothing was changed but the note in LOCK.
  //   kPermissionDenied    the process runs as root and the store belongs to another user.
  //   kUnimplemented       written by a newer format level.
  //   kFailedPrecondition  the kernel is older than Linux 5.8, or libgit2 does not detect SHA-1 collisions.
  // `replication` is for cluster::Node, which opens the store of a cluster.
  static absl::StatusOr<std::unique_ptr<Store>> Open(const std::string& root, const StoreOptions& options,
                                                     const Replication* replication = nullptr);
  // The same over given seams.
  static absl::StatusOr<std::unique_ptr<Store>> Open(const Environment& environment, const StoreOptions& options);
  // Closes when Close() was not called; errors are logged. It may run during the destruction of global variables.
  // Handles (transactions, stagings, snapshot directories and holds on files) may be destroyed later, and behave as
  // after Close() until then. They keep the store's memory, and its LOCK if closing failed.
  // In a process that was forked after Open(), the destructor does nothing, and Begin(), Run() and Close() fail with
  // kFailedPrecondition. Nothing else of the store or its handles may be used there.
  ~Store();

  // Starts a transaction that is not retried. On a cluster node, a read-only transaction first catches up as
  // ReadOptions says. Any other one tries to, unless the node owns the log.
  absl::StatusOr<std::unique_ptr<Transaction>> Begin(const BeginOptions& options);

  // Calls `body` in a transaction, and commits if it returns OK. After kAborted from either, it calls the body again on
  // a new snapshot, up to `retries_max` times. Each retry waits until the winner has committed or failed, and pauses
  // with exponential backoff. All attempts have the same transaction id, and the deadline and cancellation hold for the
  // whole call.
  //
  // Any other error of the body ends the call, and nothing commits. But if the memory limit has ended an attempt that
  // opened a write snapshot, Git may have missed packs there, so the body is retried. If the body itself commits, that
  // is the result, whatever the body returns. An exception from the body aborts the transaction, unless the body has
  // committed it, and reaches the caller.
  //
  // With a transaction id that was used before, the body does not run and the result is the outcome of that
  // transaction: kPending while it runs, and kUnknown if the outcome has expired or cannot be read, as in a closed
  // store.
  CommitResult Run(const RunOptions& options, absl::FunctionRef<absl::Status(Transaction&)> body);

  // Asks for the outcome of a transaction or request. kPending while it lives. kNotCommitted only after the id was
  // fenced, so that a late commit is refused. kOutOfRange status (outcome unknown) beyond the retention time.
  //
  // The answer is final: for an id without a log entry the call writes one, and is kUnknown when it cannot. A commit that
  // changed nothing is kCommitted at LSN zero. Until somebody asks, only its node knows it, durably from the next checkpoint or
  // Close() on; give it a request id if it has to survive a crash or a fail-over.
  CommitResult OutcomeOf(const TransactionId& id);
  // The same for a request id. `issued_at` is when you used the id, which tells an expired outcome from a request that
  // never committed. After the answer kNotCommitted the id can never commit, even after a restart.
  CommitResult OutcomeOfRequest(absl::string_view request_id, absl::Time issued_at);

  // Makes an id for BeginOptions, which you can save before the commit.
  TransactionId NewTransactionId();
  // Makes a place to receive a pack for the transaction `id` and the repository at `path`; see Transaction::AddPack().
  // `format_if_absent` applies if that transaction is to create the repository.
  absl::StatusOr<std::shared_ptr<ObjectStaging>> StageObjects(const TransactionId& id, const RepositoryPath& path,
                                                              ObjectFormat format_if_absent);

  // The next six calls keep data on disk while you hold their result, even through a prune. They abort no transaction.
  //
  // Returns a bare repository that shows every commit so far, and keeps its files as KeepFilesOf() does. Use it as
  // GIT_DIR, and never write there, because other readers share it. kNotFound: there is no such repository.
  absl::StatusOr<std::shared_ptr<const SnapshotDirectory>> ReadSnapshot(const RepositoryPath& path, const ReadOptions& options = {});
  // Returns the newest committed LSN. Packs and repositories that are removed after it stay on disk while the pointer is
  // held and the store is open.
  absl::StatusOr<std::shared_ptr<const wal::Lsn>> KeepFiles();
  // The same for one repository and its pools. kNotFound when absent. Unlike KeepFiles() and the pins below, this call and
  // ReadSnapshot() download evicted packs and keep them from eviction (services/bucket_cache.h).
  absl::StatusOr<std::shared_ptr<const wal::Lsn>> KeepFilesOf(const RepositoryPath& path, const ReadOptions& options = {});
  // The same by id, also for a repository that is deleted. For one that does not exist it keeps nothing.
  absl::StatusOr<std::shared_ptr<const wal::Lsn>> KeepFilesById(const RepositoryId& id);
  // As ReadSnapshot() and KeepFilesOf(), but they keep the objects and not the files: a pack that was only merged may go. On a
  // busy repository that is thousands of packs a minute. Use them between requests, and add KeepFilesOf() while Git reads.
  absl::StatusOr<std::shared_ptr<const SnapshotDirectory>> PinSnapshot(const RepositoryPath& path, const ReadOptions& options = {});
  absl::StatusOr<std::shared_ptr<const wal::Lsn>> PinObjectsOf(const RepositoryPath& path, const ReadOptions& options = {});

  // Lists up to `limit` repositories whose paths start with `prefix`, sorted by path, at the newest committed LSN.
  // `after` is "" or the last path of the previous page.
  absl::StatusOr<std::vector<RepositoryInfo>> ListRepositories(absl::string_view prefix, absl::string_view after,
                                                              int limit, const ReadOptions& options = {});
  // Deleted repositories that are not purged yet, oldest first, each with the path it had. Their directories still exist.
  absl::StatusOr<std::vector<RepositoryInfo>> ListDeletedRepositories(const ReadOptions& options = {});
  // Removes a deleted repository for good, without waiting for undelete_retention, and frees its space. Durable when it returns
  // OK. Works on a full disk. Transactions that still read it are aborted.
  //
  // Errors
  //   kNotFound            no repository has this id.
  //   kFailedPrecondition  it is not deleted, or another deleted repository borrows from it.
  //   kAborted             it was undeleted meanwhile.
  // After any other error it may have been purged.
  absl::Status PurgeRepository(const RepositoryId& id);

  // Consumers of committed entries: txn/consumers.h has the contract.
  //
  // Makes a consumer, durably. Errors: kAlreadyExists, also while a dropped one of this name waits for DropConsumer();
  // kOutOfRange its first entry is trimmed; kInvalidArgument its first entry lies in the future, or the name is bad;
  // kResourceExhausted too many. With `is_replicated` in a cluster, the first call on each node succeeds and an existing
  // consumer keeps its position. A local consumer of this name gives kAlreadyExists, and is replicated from then on.
  absl::Status CreateConsumer(absl::string_view name, const ConsumerStart& start);
  // All of them, by name, the dropped ones too.
  std::vector<ConsumerInfo> ListConsumers() const;
  // Returns the entries after the last acknowledged one, in LSN order and without gaps. It waits for the first, and
  // returns none if `options.wait` passes.
  //
  // Errors
  //   kOutOfRange          the consumer has missed entries, because it lagged too far or was lost, and is dropped. The
  //                        payload "acknowledged_lsn" tells where it stood.
  //   kNotFound            there is no such consumer, or it was removed meanwhile.
  //   kCancelled           InterruptConsumer() was called.
  //   kUnavailable         the store is closing or has stopped after a fault, or only another node has the next entry.
  //   kFailedPrecondition  another call is reading this consumer.
  //   kDataLoss            the log, or the content of a large file, is damaged there.
  absl::StatusOr<std::vector<ConsumedEntry>> NextEntries(absl::string_view name, const NextOptions& options);
  // Marks the entries up to `lsn` as handled. That is durable by the next checkpoint; until then a crash may deliver
  // them again. Errors: kFailedPrecondition if that entry was not delivered since the store was opened; kNotFound;
  // kOutOfRange if the consumer has missed entries; kUnavailable if the store is closing.
  absl::Status AcknowledgeEntries(absl::string_view name, wal::Lsn lsn);
  // Removes a consumer durably, also one that has missed entries. kNotFound: there is none of this name.
  // If a replicated consumer has missed entries and another node turns out to have removed it, the call succeeds and
  // keeps any consumer that was created in its place.
  absl::Status DropConsumer(absl::string_view name);
  // Ends the wait of NextEntries() that is under way for this consumer, or else the next call, once. kNotFound.
  absl::Status InterruptConsumer(absl::string_view name);
  // Makes sure that the consumer `name` exists, durably. In a cluster it shares its position with the consumers that join
  // `group` on other nodes; the rest list it as `group`. An existing consumer skips no entry, and leaves its previous group.
  // While this store is open, DropConsumer() on another node does not end the group. Nor does a node that leaves it, even
  // while this store is closed. kInvalidArgument for a bad name.
  absl::Status JoinConsumer(absl::string_view name, absl::string_view group);
  // Whether this node is the one to read a replicated consumer. Call it before handling each entry, and every 250 ms or so
  // after an error. The node keeps its claim until ReleaseConsumer(), or until it has been unreachable, stalled or without the
  // sequencer for `lease`, which must be positive. It also loses the claim if entries wait and its reader has made no call for
  // `lease`, plus twice the time of its slowest recent entry. Always OK for a consumer that is not replicated.
  // Errors: kFailedPrecondition another node reads it; kUnavailable this node cannot now.
  absl::Status ClaimConsumer(absl::string_view name, absl::Duration lease);
  // Publishes the position, and lets another node claim the consumer at once.
  void ReleaseConsumer(absl::string_view name);
  // Takes the bare repository at `source` (below the root, relative to it or absolute) into the store, by a rename; see
  // txn/adoption.h. Checkpointed when it returns OK.
  //
  // Errors
  //   kInvalidArgument     `source` is outside the root, or one of the store's own directories.
  //   kNotFound            there is no such directory.
  //   kFailedPrecondition  the store is in a cluster, `source` is a file or a symlink, or the repository needs a fix. The
  //                        message gives the first reason and their number, and a dry run reports all.
  //   kAlreadyExists       `path` is taken.
  // After these the repository is untouched. After any other the adoption may have happened: look `path` up.
  absl::StatusOr<AdoptionReport> Adopt(absl::string_view source, const RepositoryPath& path,
                                       const AdoptOptions& options);
  // Adopts every bare repository at or below `root`. Each gets its relative path, below the group `prefix`, which may
  // be "". Check is_adopted() and `refusals` in each report: a repository with refusals is left untouched, as are all
  // that share objects with it. After an error, those adopted so far stay.
  absl::StatusOr<std::vector<AdoptionReport>> AdoptTree(absl::string_view root, absl::string_view prefix,
                                                        const AdoptOptions& options);

  // A live or deleted repository leaves the store: its directory, with what its adoption set aside, is moved to `target`
  // (below the root, not there yet). Atomic, also across a crash, and durable when it returns OK. It does not wait for
  // readers: older transactions get kAborted when they need the directory, and Git children that read it fail.
  //
  // Errors
  //   kNotFound            no such repository.
  //   kAlreadyExists       something stands at `target`.
  //   kFailedPrecondition  it borrows or lends objects: unlink first. Or it lends to a deleted repository: purge that.
  //   kUnavailable         it is being written or is set aside, or it is deleted and an older snapshot is open: call again.
  // After these nothing has changed. After a disk failure the move may still follow: look the repository up.
  // A cluster refuses an evicted repository, and a follower that cannot log the entry stops until it is restarted.
  absl::Status Unadopt(const RepositoryId& id, absl::string_view target);

  // One round of making the catalogue and the disk agree; see txn/reconciler.h.
  absl::StatusOr<ReconcileReport> Reconcile(const ReconcileOptions& options);

  // This node's part in a store of several nodes; null for one that is on this node alone.
  Replica* replica();
  // Parts of the store with headers of their own. Never null; they live as long as the store.
  Activity* activity();       // txn/activity.h
  Backups* backups();         // txn/backup.h
  BucketCache* cache();       // services/bucket_cache.h
  Expunger* expunger();       // services/expunge.h
  Imports* imports();         // txn/import.h
  RefHistory* ref_history();  // txn/ref_history.h

  // The newest commit that is visible on this node.
  wal::Lsn committed_lsn() const;
  // Returns an LSN that includes every commit that any node has acknowledged, for BeginOptions::at_least on any node.
  // In a cluster, concurrent callers share one request to etcd.
  // kUnavailable: etcd does not answer, or this node is not the owner; use cluster::Node::ReadBarrier() there.
  absl::StatusOr<wal::Lsn> ReadBarrier();
  // kFailedPrecondition if this is the directory of a cluster node, opened without `Replication`. It can be read, and every commit
  // that changes something is refused with this status.
  absl::Status CheckNotOutsideCluster() const;
  // LSNs of different incarnations do not compare. A store restored from a backup (txn/backup.h) has a new one; a
  // plain copy of the directory keeps it. A cluster that accepts a loss gets a new one while it is open.
  StoreId incarnation() const;
  StoreMetrics Metrics() const;
  RecoveryReport recovery_report() const;
  // The descriptor of the store's lock file, for objects::GitCommand::lock_fd, or -1 for a store in memory. Close()
  // kills the Git processes that the library has started with it.
  int lock_descriptor() const;
  // Returns the failure that has stopped writes, such as a failed sync, or OK. Reads go on. Close the store, check the
  // disk, and open it again.
  absl::Status Health() const;
  // Why writes would fail now, or OK. Beyond Health() it reports conditions that clear by themselves: a full or read-only disk,
  // and failing background work. A repository that is set aside does not count. Writes a small probe file.
  // It knows nothing of the owner or of etcd, so in a cluster also call cluster::Node::CheckWritable().
  absl::Status Readiness();
  // Describes each file of a repository, outside objects/, that is missing or differs from what was committed. Files that the
  // store has not written are compared from the first call on. With `accept` their present state counts as right afterwards,
  // durably from the next checkpoint. Refs and files that disagree with the inventory are accepted as by AcceptDamage().
  // It also works on a deleted repository. On a cluster node the result is always empty, so use Scrub(). kNotFound.
  absl::StatusOr<std::vector<std::string>> CheckFiles(const RepositoryId& id, bool accept = false);

  // The size of a repository according to its newest inventory. Reads no file of the repository, so it works on a damaged one.
  // Errors: kNotFound; kFailedPrecondition it has no inventory yet.
  absl::StatusOr<InventorySummary> Inventory(const RepositoryPath& path);
  // Logs an inventory for each repository that has none, as the background does: after the deepest scan passes and, in a cluster,
  // a majority agrees. Returns the first error, after trying all: kDataLoss damage; kUnavailable this node does not own the log,
  // or another does not answer; kFailedPrecondition another node is too old; kAborted constant writes.
  absl::Status EstablishInventories();
  // Logs what this node's disk holds as the inventory, which unblocks the repository, and returns the differences. Durable on
  // success. Open transactions that use the repository are aborted, other nodes adopt the state, and the log archive needs a new
  // backup. The repository may be deleted. Errors: kNotFound; kDataLoss the refs cannot be read; otherwise as above.
  absl::StatusOr<std::vector<FileDamage>> AcceptDamage(const RepositoryId& id, Accepted what);

  // Writes the committed changes to the repositories' directories, without syncing them.
  absl::Status Materialize();
  // Writes and syncs them, and trims the log. Commits are durable without either call.
  absl::Status Checkpoint();
  // Does one round of the background work and runs the due commit callbacks, for a store without
  // StoreOptions::background_thread.
  absl::Status RunBackgroundWork();

  // Housekeeping; see txn/housekeeping_plan.h and txn/housekeeping_status.h. Each task runs in a transaction of its
  // own. kNotFound: no repository is at `path`.
  //
  // Runs the due tasks of all repositories, even during a pause, and returns the first failure. A task that was only
  // put off shows in HousekeepingStatus() instead.
  absl::Status RunHousekeeping();
  // Returns the repository's sizes, and each due task with its reason.
  absl::StatusOr<HousekeepingPlan> PlanHousekeeping(const RepositoryPath& path);
  // Runs tasks now, even during a pause, and returns a result for each. If one does not succeed, the others still run,
  // and the call fails with its status. A task that is already running is kAborted, but other tasks of the repository
  // may run beside this call. kInvalidArgument: the fields of `run` contradict each other.
  //
  // With a `grace` of zero it prunes the repository's own unreachable objects now, unless a borrower needs them. All
  // that the founder of a fork network had is in the pool, so repeat the call with the pool's path.
  absl::StatusOr<std::vector<TaskResult>> RunHousekeeping(const RepositoryPath& path, const HousekeepingRun& run);
  // Tell which tasks are due or running, and their last results since the store was opened.
  absl::StatusOr<RepositoryHousekeeping> HousekeepingStatus(const RepositoryPath& path);
  HousekeepingOverview HousekeepingStatus();
  // While paused the background begins no task. It holds until it is changed, also across a restart, and in a cluster for
  // all nodes; if the sequencer does not take it, it is made here and on the nodes that answer, and published later.
  void PauseHousekeeping(bool is_paused);
  // The same, but in a cluster it fails instead: kResourceExhausted the sequencer is full, and nothing has changed;
  // kUnavailable it does not answer, and the change may still take effect. If a single node cannot store the change, it
  // returns the error, and the change holds until a restart. kFailedPrecondition: see CheckNotOutsideCluster().
  absl::Status SetHousekeepingPaused(bool is_paused);
  // Cancels the running tasks and scrubs (kCancelled), and starts no more. Call it before Close() for a quick shutdown.
  // A cancelled task can simply be run again.
  void StopHousekeeping();

  // Verifies this node's log, catalogue and repositories with stock Git, while commits and reads go on (txn/verify.h).
  // Damage is a finding, not an error. It repairs nothing, has no rate limit, and may skip repositories that come or go meanwhile.
  //
  // Errors: kNotFound no such repository; kInvalidArgument accepting without a repository; kCancelled;
  // kUnavailable the store closes or its log has stopped;
  // kResourceExhausted; kAborted a repository's alternates kept changing; those of the file system and the metadata store.
  absl::StatusOr<VerifyReport> Verify(const VerifyOptions& options);

  // Verifies this node's files now, without the rate limit, and on a replica repairs them from the other nodes. Commits and reads
  // go on. Damage is part of the report, not an error. The results are durable on return, unless the disk is full.
  //
  // Errors: kNotFound no such repository; kCancelled or kUnavailable once StopHousekeeping() or Close() was called;
  // kResourceExhausted.
  absl::StatusOr<ScrubReport> Scrub(const ScrubRequest& request);
  // The results of earlier scrubs, including those before the store was opened. kNotFound.
  absl::StatusOr<RepositoryScrub> ScrubStatus(const RepositoryPath& path);
  ScrubOverview ScrubStatus();
  // After a failed read: has the background scrub the repository and its pools soon. Does not wait.
  void SuspectDamage(const RepositoryPath& path);
  // Offers the repository for an early scrub, and does not wait. Call it after a fetch that you served without
  // protocol::Server. Git sends packed objects unchecked, so the store spends up to 1 % of a core on scrubbing what was
  // fetched last.
  void NoteFetched(const RepositoryPath& path);

  // Admits nothing more, ends open transactions and Git children, materializes, checkpoints, writes CLEAN and
  // lets go of LOCK: once it returned OK another process may open the root. When a step fails there is no CLEAN, LOCK is
  // kept until the store is destroyed, and the status says what is left. Idempotent. Afterwards every call but Metrics(),
  // Health(), committed_lsn() and recovery_report() fails with kUnavailable, reads of transactions still open included.
  // Waits for the callbacks of Transaction::CommitAsync().
  absl::Status Close();

 private:
  class Impl;
  friend absl::StatusOr<std::shared_ptr<const wal::Lsn>> KeepFilesInProcess(Store& store, const RepositoryPath& path);
  explicit Store(std::unique_ptr<Impl> impl);
  std::shared_ptr<Impl> impl_;  // shared with the handles that were given out
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STORE_H_
