// Compares the catalogue with the directories, a bounded number of rows and directory entries at a
// time. Changes nothing. Private to txn/. Thread-compatible.
#ifndef REPOTXN_TXN_RECONCILE_SCAN_H_
#define REPOTXN_TXN_RECONCILE_SCAN_H_

#include <atomic>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "storage/file_system.h"
#include "storage/fs/tree_walk.h"
#include "txn/reconciler.h"
#include "txn/state/row_space.h"

namespace repotxn::txn {

class ReconcileScan {
 public:
  // A repository is four items: two rows, a directory and a symlink.
  static constexpr int kItemsPerStep = 1024;

  // The arguments must outlive it.
  ReconcileScan(storage::FileSystem* fs, RowSpace* rows);

  // Checks the next items at `at`, a snapshot in use. Returns true when the scan is complete.
  // Errors are those of the file system and the rows; the scan cannot be continued after one.
  absl::StatusOr<bool> Step(wal::Lsn at);
  // Sorted.
  std::vector<Discrepancy> TakeFound();

 private:
  absl::Status CheckRepositoryRow(const Row& row);
  absl::Status CheckPathRow(const Row& row);
  absl::Status CheckEntry(wal::Lsn at);
  void Note(DiscrepancyKind kind, const storage::StorePath& path, absl::string_view detail = "");

  storage::FileSystem* const fs_;
  RowSpace* const rows_;
  // What is left to check, last first.
  std::vector<std::string> prefixes_ = {"r/", "p/"};
  std::string after_;
  storage::TreeWalk walk_;
  std::vector<Discrepancy> found_;
};

// The progress of reconciliation in the background. Times are monotonic.
struct ReconcileProgress {
  std::optional<ReconcileScan> scan;
  absl::Duration started_at;
  std::atomic<int64_t> next_step_ns{0};  // zero before the first round
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_RECONCILE_SCAN_H_
