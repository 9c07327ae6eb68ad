// Stores a pack once in the archive, although the entry of each fork has it as payload. A later
// entry gets a Splice (services/backup_directory/backup_format.h) in its place.
//
// Pruning keeps the sources of the splices that it sees, and is locked out while a new one is being
// written. No splice reaches behind a known backup, so that each backup frees the archive before
// it.
//
// Not thread-safe. The arguments must outlive the objects.
#ifndef REPOTXN_SERVICES_BACKUP_ARCHIVED_PACKS_H_
#define REPOTXN_SERVICES_BACKUP_ARCHIVED_PACKS_H_

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "services/backup/backup_source.h"
#include "services/backup_directory/directory_index.h"
#include "services/backup_directory/entry_stream.h"

namespace repotxn::txn::backup {

struct ArchivedPack {
  RepositoryId owner;
  SegmentName segment;
  Extent extent;
};
// The files of packs, by partition and SHA-256.
using ArchivedPacks = std::map<std::pair<wal::PartitionId, std::string>, ArchivedPack>;

// Writes the entries of one segment. Whatever prevents a splice only makes it write the pack again.
class SegmentEntryWriter {
 public:
  SegmentEntryWriter(BackupSource* source, Directory* directory, const StoreId& incarnation,
                     const SegmentName& name, FrameWriter* file, ArchivedPacks* known)
      : source_(source),
        directory_(directory),
        incarnation_(incarnation),
        name_(name),
        file_(file),
        known_(known) {}

  // Errors: as for WriteEntry().
  absl::Status Write(const EncodedEntry& entry);
  const std::vector<Splice>& splices() const { return splices_; }
  // OK if no source of a splice can have been pruned so far.
  absl::Status Confirm() { return lock_ != nullptr ? lock_->Confirm() : absl::OkStatus(); }

 private:
  absl::Status WriteFile(const EncodedEntry& entry, const wal::PayloadFile& file);
  absl::StatusOr<bool> MaySplice(const ArchivedPack& pack);

  BackupSource* const source_;
  Directory* const directory_;
  const StoreId incarnation_;
  const SegmentName name_;
  FrameWriter* const file_;
  ArchivedPacks* const known_;
  std::vector<Splice> splices_;
  bool has_obstacle_ = false;
  // These two are set when an earlier segment is first needed.
  std::unique_ptr<DirectorySession> lock_;
  std::optional<DirectoryIndex> index_;
};

// Reads the entries of a segment, with its splices in place. kDataLoss if a file is missing or
// damaged.
absl::StatusOr<PieceReader::Source> OpenSegmentEntries(Directory* directory,
                                                       const SegmentFile& file);

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_SERVICES_BACKUP_ARCHIVED_PACKS_H_
