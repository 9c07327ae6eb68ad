// Keeps the snapshots that clients were shown for a while, so that what they then ask for is there.
//
// Over HTTP the advertisement and the request that follows are two exchanges; in between a ref may
// be forced away and its objects removed. A pinned snapshot keeps them on disk, and serves the
// request of a version-0 client whose want is no tip any more.
//
// Thread-safe.
#ifndef REPOTXN_PROTOCOL_PINNED_SNAPSHOTS_H_
#define REPOTXN_PROTOCOL_PINNED_SNAPSHOTS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"
#include "storage/clock.h"
#include "txn/snapshot.h"

namespace repotxn::protocol {

class PinnedSnapshots {
 public:
  using Snapshot = std::shared_ptr<const txn::SnapshotDirectory>;

  // Each pin lasts `duration` from the last time it was shown; at most `count_max` in all, the
  // oldest goes first. `clock` must outlive it.
  PinnedSnapshots(storage::Clock* clock, absl::Duration duration, size_t count_max)
      : clock_(clock), duration_(duration), count_max_(count_max) {}
  ~PinnedSnapshots() { Clear(); }

  // Drops expired pins every `period`, until Clear(). Otherwise only the next fetch drops them, and
  // until then they keep removed packs and repositories on disk. Later calls do nothing,
  // unless no thread could be started.
  void StartExpiry(absl::Duration period) ABSL_LOCKS_EXCLUDED(mutex_);

  void Pin(const std::string& repository, Snapshot snapshot) ABSL_LOCKS_EXCLUDED(mutex_);
  // Those of a repository that are still pinned, youngest first.
  std::vector<Snapshot> Of(const std::string& repository) ABSL_LOCKS_EXCLUDED(mutex_);
  // For a listing that needed no directory: pins the result of Store::PinObjectsOf(). Calls for one
  // path that are close in time share one pin.
  void PinFiles(std::shared_ptr<const wal::Lsn> files, const std::string& path = "") ABSL_LOCKS_EXCLUDED(mutex_);
  // Holds all that is pinned for the path, and points to the oldest LSN. Null if there is nothing.
  std::shared_ptr<const wal::Lsn> OldestFiles(const std::string& path = "") ABSL_LOCKS_EXCLUDED(mutex_);
  // Lets go of the pins of one repository.
  void Drop(const std::string& repository, const std::string& path) ABSL_LOCKS_EXCLUDED(mutex_);
  // The repositories and the paths that have pins.
  std::pair<std::set<std::string>, std::set<std::string>> Keys() ABSL_LOCKS_EXCLUDED(mutex_);
  // Lets go of everything; before the store closes.
  void Clear() ABSL_LOCKS_EXCLUDED(mutex_);
  size_t size() ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  struct Entry {
    std::string repository;
    Snapshot snapshot;
    absl::Duration until;  // on the monotonic clock
  };
  struct FilePin {
    // The newest may cover a pool that was linked after the oldest.
    std::shared_ptr<const wal::Lsn> oldest, newest;
    absl::Duration since, until;
  };

  // By path, oldest first.
  using FilePins = absl::flat_hash_map<std::string, std::vector<FilePin>>;
  using Dropped = std::vector<std::shared_ptr<const void>>;

  // Moves what has expired or is too much to `dropped`, to be destroyed outside the mutex.
  void DropExpired(Dropped* dropped) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  storage::Clock* const clock_;
  const absl::Duration duration_;
  const size_t count_max_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::deque<Entry> entries_ ABSL_GUARDED_BY(mutex_);  // oldest first
  FilePins file_pins_ ABSL_GUARDED_BY(mutex_);
  absl::Duration files_expired_at_ ABSL_GUARDED_BY(mutex_);
  storage::Worker expiry_;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_PINNED_SNAPSHOTS_H_
