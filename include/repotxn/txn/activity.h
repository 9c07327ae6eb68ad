// What a store is doing: open transactions, conflicts, commit rates, disk use and health.
//
// Everything is kept in bounded memory, on one node and since its store was opened. In a cluster
// only the owner commits, so only it has conflicts and commit rates.
#ifndef REPOTXN_TXN_ACTIVITY_H_
#define REPOTXN_TXN_ACTIVITY_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "../locks/verdict.h"
#include "../storage/id128.h"
#include "../storage/wait_limit.h"
#include "../txn/repository_path.h"
#include "../wal/lsn.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace repotxn::txn {

class Store;

struct OpenTransaction {
  TransactionId id;
  std::string actor, origin;  // The first 56 bytes of each.
  // "active" in a call, "idle" between calls, "waiting" between the attempts of Store::Run(),
  // "committing" once it is admitted, "aborted" until its owner notices that, or the stage of a
  // TrackedTransaction.
  std::string state;
  bool is_read_only = false;
  absl::Duration age;
  absl::Duration idle;                   // Since its last call or change of stage.
  std::optional<wal::Lsn> snapshot_lsn;  // Unset while it holds no snapshot.
  // The first few that it has used, each by its path, or by its id if it has none.
  std::vector<std::string> repositories;
  bool has_more_repositories = false;
};

// The thing that two transactions met on.
struct ConflictKey {
  std::string kind;        // Such as "ref", "file" or "key"; see docs/reference/http-api.md.
  std::string repository;  // Its present path, or else its id. Empty if it is not in a repository.
  std::string name;        // Any bytes.
};

struct Conflict {
  absl::Time time;
  locks::ConflictRule rule = locks::ConflictRule::kNone;
  ConflictKey key;  // The loser's. Empty if its snapshot was too old.
  TransactionId loser;
  std::string loser_actor;
  wal::Lsn snapshot_lsn;  // The loser's.
  TransactionId winner;   // Zero if the snapshot was too old, or the winner is forgotten.
  // Empty if it had none, or if more than 4,096 commits lay between it and the conflict.
  std::string winner_actor;
  wal::Lsn winner_lsn;
  std::string message = {};  // The text of the rule, then what the error of the loser adds to it.
  // One of the two had so many locks that they were widened, so there may have been no overlap.
  bool is_widened = false;
};

struct ContendedKey {
  ConflictKey key;
  int64_t conflicts = 0;  // A lower bound if hundreds of keys had conflicts.
  absl::Time last_time;
};

// Commits that wrote a log entry, and conflicts, in one interval.
struct ActivitySample {
  absl::Time end;
  absl::Duration length;
  int64_t commits = 0;
  int64_t conflicts = 0;
  // From the start of a commit until it is durable and visible. Zero without commits. The
  // percentiles are interpolated in buckets whose bounds double.
  absl::Duration latency_mean, latency_median, latency_p99;
};

struct RepositoryUsage {
  RepositoryId id;
  std::string path;  // The last one if it is deleted.
  bool is_deleted = false;
  int64_t bytes = 0;   // A file that it shares with others counts for each of them.
  int64_t inodes = 0;  // Its files and directories.
};

// File sizes in bytes. A file with several hard links counts once.
struct DiskUsage {
  absl::Time measured_at;
  int64_t repositories = 0;
  int64_t log = 0;  // With its payload.
  int64_t metadata = 0;
  int64_t other = 0;
  // The five with the most bytes and the five with the most inodes, by falling bytes.
  std::vector<RepositoryUsage> largest = {};
  std::optional<int64_t> free_inodes = std::nullopt;  // Unset if their number has no limit.

  int64_t total() const { return repositories + log + metadata + other; }
};

// Work that will end in a transaction with this id, such as a push that is still being received.
// It is listed and can be aborted like an open transaction, and its outcome is pending.
// It stays so until End() or its destruction. Thread-safe. May be destroyed after the store.
class TrackedTransaction {
 public:
  virtual ~TrackedTransaction() = default;

  // For BeginOptions::transaction_id.
  virtual const TransactionId& id() const = 0;
  // What it is doing, such as "receiving". `stage` must be a string literal.
  virtual void SetStage(const char* stage) = 0;
  // kCancelled if it was aborted.
  virtual absl::Status Check() const = 0;
  // Triggered when it is aborted.
  virtual storage::CancellationToken cancellation() const = 0;
  // Takes it off the list; its id must not be used afterwards. Returns Check(), which is final.
  virtual absl::Status End() = 0;
  virtual bool has_ended() const = 0;
};

// Repositories in a format that the Git program (objects/git_child.h) is too old for.
struct UnreadableRepositories {
  int64_t count = 0;
  std::string example;  // The path of one of them.
  std::string reason;
};

// The oldest hold that one kind of holder has on a repository, or on the whole store.
struct HeldFiles {
  std::string holder;             // Such as "reader", "hook" or "backup".
  std::string keeps;              // Such as "objects", "files on disk" or "payload".
  std::string repository;         // Its path, or else its id. Empty for the whole store.
  std::optional<wal::Lsn> since;  // Unset if it only prevents eviction.
  int64_t replaced_packs = 0;     // Those that cannot be deleted because of it.
};

// See Store::activity(). Thread-safe. After Store::Close(), calls that return a status give
// kUnavailable, and repositories are named by their ids.
class Activity {
 public:
  virtual ~Activity() = default;

  // False on a follower in a cluster.
  virtual bool is_owner() const = 0;

  // Oldest first.
  virtual std::vector<OpenTransaction> OpenTransactions() = 0;

  // After OK the transaction never commits, its id cannot be used again, and Store::Run() does not
  // retry it. Its calls fail with kCancelled and a message that names `by`. Its snapshot is
  // released at once, or when a call returns that is under way and does not wait for a stream. May
  // be repeated while it is listed.
  //
  // Errors
  //   kNotFound            no such transaction is open on this node.
  //   kFailedPrecondition  too late: it was admitted to commit. Store::OutcomeOf() has the result.
  virtual absl::Status Abort(const TransactionId& id, absl::string_view by) = 0;

  // Draws a transaction id and lists it with the stage "receiving". Does no I/O.
  virtual std::shared_ptr<TrackedTransaction> Track(absl::string_view actor,
                                                    absl::string_view origin,
                                                    const RepositoryPath& repository) = 0;

  // Commits that were refused for a conflict, newest first. The last 256 are kept.
  virtual std::vector<Conflict> RecentConflicts(int limit) = 0;
  // The keys with the most conflicts in about the last hour, most first.
  virtual std::vector<ContendedKey> ContendedKeys(int limit) = 0;
  // One for about every five seconds of the last hour, oldest first.
  virtual std::vector<ActivitySample> Samples() = 0;

  // The last measurement of the store's size; unset before the first is complete. If that is over a
  // minute old, and over a hundred times as old as it took, the call begins another and works on it
  // for up to `patience`. The background work does the rest. On a full disk it does not wait for
  // the minute. Errors: those of the file system.
  virtual absl::StatusOr<std::optional<DiskUsage>> MeasureDisk(absl::Duration patience) = 0;
  // Of the store's file system.
  virtual absl::StatusOr<int64_t> FreeBytes() = 0;
  // "path: cause" for each of the first 10 repositories that are set aside.
  virtual std::vector<std::string> RepositoriesSetAside() = 0;
  // Costs nothing while Git is new enough or the store has never used such a format. Otherwise it
  // runs Git and may look at every repository, but keeps the result for a hundred times that long.
  virtual UnreadableRepositories RepositoriesGitCannotRead() = 0;
  // Who keeps files on this node: at most 20, those with the most replaced packs first, and then
  // the oldest.
  virtual std::vector<HeldFiles> Holds() = 0;
  // Like Abort(), for work that its own caller has called off. It logs nothing, and does not
  // keep the id of a read-only transaction from being used again.
  virtual absl::Status Cancel(const TransactionId& id) = 0;
  // Track() for an unused id that the caller has drawn. It never returns null.
  virtual std::shared_ptr<TrackedTransaction> TrackAs(const TransactionId& id,
                                                      absl::string_view actor,
                                                      absl::string_view origin) = 0;
  // A sentence that names an old transaction which keeps many packs or much memory. Empty if none
  // does.
  virtual std::string DescribeOldTransaction() = 0;
};

struct HealthReason {
  std::string code;  // Stable; docs/server/troubleshooting.md lists them.
  std::string message;
  bool is_warning = false;  // It needs attention, but the store counts as healthy.
};

// What is wrong with this node's store, warnings last. Writes a probe file, as Store::Readiness().
std::vector<HealthReason> CheckHealth(Store& store);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_ACTIVITY_H_
