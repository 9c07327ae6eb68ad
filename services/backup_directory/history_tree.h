// Tells apart the histories that copies of one store have written to a backup directory.
//
// A disk image keeps the incarnation of its source, but writes other entries at the same LSNs. The
// archive shows that by itself, as two chains at one LSN. Backups alone do not, and neither does a
// copy that has only gone further than its idle source. A store that notices these cases leaves a
// HistoryNote (services/backup/own_history.h).
//
// Thread-compatible.
#ifndef REPOTXN_SERVICES_BACKUP_HISTORY_TREE_H_
#define REPOTXN_SERVICES_BACKUP_HISTORY_TREE_H_

#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "absl/status/statusor.h"
#include "services/backup_directory/directory_index.h"
#include "txn/backup.h"

namespace repotxn::txn::backup {

struct PositionOrder {
  bool operator()(const wal::LogPosition& a, const wal::LogPosition& b) const {
    return std::tie(a.lsn, a.chain) < std::tie(b.lsn, b.chain);
  }
};
using PositionSet = std::set<wal::LogPosition, PositionOrder>;

// The positions of one incarnation at which a file begins or ends, linked by the archive.
class HistoryTree {
 public:
  struct Point {
    std::optional<wal::LogPosition> parent;  // Unset if no archived entry leads here.
    absl::Time time = absl::InfinitePast();
    std::string backup;  // The newest that ends here, if any.
    bool is_tip = true;
    bool is_abandoned = false;
  };

  // Also has points at the LSNs `cuts`. The arguments must outlive it. A file that cannot be read
  // links nothing, so check Directory::outage() before relying on a result.
  HistoryTree(Directory* directory, const DirectoryIndex& index, const StoreId& incarnation,
              std::set<wal::Lsn> cuts = {});

  const std::map<wal::LogPosition, Point, PositionOrder>& points() const { return points_; }
  // Adds `position` and its ancestors, up to the first one that `line` has already.
  void AddLine(const wal::LogPosition& position, PositionSet* line) const;
  // Unset if the incarnation has one history, apart from abandoned ones.
  std::optional<HistorySplit> FindSplit() const;
  // The points of the history that `options` names, or unset if it names none of this incarnation.
  std::optional<PositionSet> Select(const RestoreOptions& options) const;
  // What RestoreOptions::history calls the history that leads to `position`.
  std::string NameOf(const wal::LogPosition& position) const;

 private:
  void AddSegment(const SegmentFile& file, const std::set<wal::Lsn>& cuts);
  std::optional<wal::Lsn> LastSharedLsn() const;
  wal::Lsn FirstDifference(wal::Lsn differing) const;
  absl::Time FirstTimeAfter(wal::Lsn shared) const;
  PositionSet TipsFrom(const wal::LogPosition& start) const;
  std::vector<SegmentMark> MarksOf(const SegmentFile& file) const;

  Directory* const directory_;
  const DirectoryIndex& index_;
  const StoreId incarnation_;
  std::vector<HistoryNote> notes_;
  std::map<wal::LogPosition, Point, PositionOrder> points_;
};

// Loads the index without abandoned histories and the backups of empty nodes, and with its
// splits(). If `choice` names a history, the index has only that one.
// Errors: kNotFound if there is no such history; those of DirectoryIndex::Load().
absl::StatusOr<DirectoryIndex> LoadHistories(Directory* directory, DirectoryIndex::Scope scope,
                                             const RestoreOptions& choice = {});

// Names the histories, and says how to choose one.
std::string DescribeSplit(const HistorySplit& split);

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_SERVICES_BACKUP_HISTORY_TREE_H_
