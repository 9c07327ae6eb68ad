// A watch that keeps its rows in a file until they are read, for a node that is copying the store.
// etcd may trim them long before that, and they would then have to come over the link to the
// source, which the copy is already using.
//
// Rows can be missing, as from any watch. Next() belongs to one thread.
#ifndef REPOTXN_CLUSTER_ETCD_SPOOLED_WATCH_H_
#define REPOTXN_CLUSTER_ETCD_SPOOLED_WATCH_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "cluster/base/row_watch.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"
#include "storage/os/temporary_file.h"

namespace repotxn::cluster {

class SpooledWatch final : public RowWatch {
 public:
  using Subscribe = std::function<absl::StatusOr<std::unique_ptr<RowWatch>>()>;

  // Subscribes, and again whenever the watch ends. Spooling ends for good when `file` has
  // `bytes_max`, or cannot be written.
  SpooledWatch(Subscribe subscribe, storage::TemporaryFile file, int64_t bytes_max);

  // Once it has returned all that was spooled, it frees the file and passes the watch through.
  absl::StatusOr<std::vector<wal::SequencerRow>> Next(absl::Duration timeout) override;

 private:
  void Spool();
  // Empty if all has been read.
  absl::StatusOr<std::vector<wal::SequencerRow>> ReadSpooled() ABSL_LOCKS_EXCLUDED(mutex_);

  const Subscribe subscribe_;
  const int64_t bytes_max_;
  std::optional<storage::TemporaryFile> file_;
  std::unique_ptr<RowWatch> watch_;  // The worker's, until it is stopped.
  int64_t read_ = 0;

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  // Where each piece of the file that is still to be read ends. A piece holds whole rows.
  std::deque<int64_t> ends_ ABSL_GUARDED_BY(mutex_);
  storage::Worker worker_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_ETCD_SPOOLED_WATCH_H_
