// What a backup directory holds, and which LSNs can be restored from it.
// Thread-compatible. The directory must outlive the index.
#ifndef REPOTXN_TXN_BACKUP_DIRECTORY_INDEX_H_
#define REPOTXN_TXN_BACKUP_DIRECTORY_INDEX_H_

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "services/backup_directory/backup_format.h"
#include "services/backup_directory/directory.h"
#include "services/backup_directory/history_claims.h"
#include "txn/backup.h"

namespace repotxn::txn::backup {

struct SegmentFile {
  storage::StorePath path;
  SegmentName name;
  Segment segment;      // Valid if `problem` is empty.
  std::string problem;  // Begins with the path.
  // In the file. `name` and `segment` end earlier if the rest belongs to an excluded history.
  uint64_t entries = 0;
  std::vector<Splice> splices = {};

  bool has_entries() const { return problem.empty() && segment.gap == GapReason::kNone; }
};

// Reads the end of a segment. A failure is reported in `problem`.
absl::StatusOr<SegmentFile> LoadSegmentFile(Directory* directory, const StoreId& incarnation,
                                            const SegmentName& name);
absl::StatusOr<std::vector<SegmentMark>> ReadSegmentMarks(Directory* directory,
                                                          const SegmentFile& file);

// The archive that follows a backup without a gap.
struct Route {
  const Descriptor* backup = nullptr;
  std::vector<const SegmentFile*> segments;  // They may overlap.
  wal::LogPosition end;
  absl::Time end_time;
};

// Why a route ends although the directory knows of later entries.
struct Obstacle {
  ArchiveGap gap;
  bool is_damage = false;  // A file that was written is missing or unreadable.
  bool has_file = false;
};

// An incarnation has several histories, and nobody has chosen one.
struct HistorySplit {
  StoreId incarnation;
  wal::Lsn shared;        // They are the same up to here.
  absl::Time first_time;  // Of the earliest entry or backup after that.
  std::vector<BackupHistory> histories;
};

class DirectoryIndex {
 public:
  // kRecent adds to the backups only the archive after the newest complete one of each history.
  enum class Scope : uint8_t { kBackups, kRecent, kAll };
  // Whether files that verification has marked as damaged may be used as a last resort.
  enum class Marked : uint8_t { kAvoid, kTry };

  // A file that cannot be read is recorded as such, and is no error. An outage is one.
  static absl::StatusOr<DirectoryIndex> Load(Directory* directory, Scope scope);

  // Oldest first.
  const std::vector<Descriptor>& backups() const { return backups_; }
  // The problems of unreadable descriptors, by backup id.
  const std::map<std::string, std::string>& unreadable() const { return unreadable_; }
  // By first LSN.
  const std::map<StoreId, std::vector<SegmentFile>>& archive() const { return archive_; }
  const std::vector<SegmentFile>& SegmentsOf(const StoreId& incarnation) const;
  const std::map<FileId, std::string>& marks() const { return marks_; }
  void set_marks(std::map<FileId, std::string> marks) { marks_ = std::move(marks); }
  // Also those that no backup needs.
  const std::vector<FileId>& data_files() const { return data_files_; }
  // False if its writer may have lost its lease. A stalled prune may then still remove its data, so
  // no backup may share that data or make way for it.
  bool IsConfirmed(const Descriptor& backup) const;
  bool has_several_families() const;
  const HistoryClaims& claims() const { return claims_; }
  const std::vector<HistoryNote>& notes() const { return notes_; }

  // LoadHistories() narrows the index with these. `excludes` may shorten a segment that it keeps.
  void ExcludeBackups(absl::FunctionRef<bool(const Descriptor&)> excludes);
  void ExcludeSegments(const StoreId& incarnation, absl::FunctionRef<bool(SegmentFile&)> excludes);
  void AddSplit(HistorySplit split) { splits_.push_back(std::move(split)); }
  void AddAbandoned(BackupHistory history) { abandoned_.push_back(std::move(history)); }
  const std::vector<Descriptor>& excluded_backups() const { return excluded_backups_; }
  const std::vector<SegmentFile>& excluded_segments() const { return excluded_segments_; }
  const std::vector<HistorySplit>& splits() const { return splits_; }
  const std::vector<BackupHistory>& abandoned() const { return abandoned_; }
  // Whether a later incarnation, such as a restore of one of its histories, has taken its place.
  bool IsReplaced(const StoreId& incarnation) const;

  // Empty, or what is wrong, beginning with the name of the file.
  std::string ProblemOfData(FileId id, int64_t size, Marked marked) const;
  std::string ProblemOf(const Descriptor& backup, Marked marked) const;
  BackupInfo InfoOf(const Descriptor& backup) const;

  Route Follow(const Descriptor& backup, Marked marked) const;
  // Whether the route has that entry, and not another one with its LSN.
  bool Reaches(const Route& route, const wal::LogPosition& position) const;
  std::optional<Obstacle> ObstacleAfter(const Route& route) const;
  // The routes from complete backups, leaving out those that lie within another.
  std::vector<Route> Routes() const;
  BackupListing List() const;

 private:
  explicit DirectoryIndex(Directory* directory) : directory_(directory) {}
  absl::Status LoadBackup(const std::string& id);
  absl::Status LoadArchive(Scope scope);
  std::string ProblemOfSegment(const SegmentFile& file) const;
  std::string MarkOf(FileId id, const storage::StorePath& path) const;
  bool Continues(const SegmentFile& file, const wal::LogPosition& position) const;

  Directory* directory_;
  std::vector<Descriptor> backups_;
  std::set<std::string> completed_;
  std::vector<FileId> data_files_;
  std::map<std::string, std::string> unreadable_;
  std::map<FileId, absl::StatusOr<int64_t>> data_sizes_;
  std::map<StoreId, std::vector<SegmentFile>> archive_;
  std::map<FileId, std::string> marks_;  // The text is empty if it is not known.
  HistoryClaims claims_;
  std::vector<HistoryNote> notes_;
  std::vector<Descriptor> excluded_backups_;
  std::vector<SegmentFile> excluded_segments_;
  std::vector<HistorySplit> splits_;
  std::vector<BackupHistory> abandoned_;
};

// Such as "entries 5 to 9 are not in the archive: ...".
std::string DescribeGap(const ArchiveGap& gap);

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_TXN_BACKUP_DIRECTORY_INDEX_H_
