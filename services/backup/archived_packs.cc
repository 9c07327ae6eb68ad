#include "services/backup/archived_packs.h"

#include <algorithm>

#include "services/backup_directory/directory_session.h"
#include "storage/status_macros.h"
#include "txn/state/file_hold.h"

namespace repotxn::txn::backup {
namespace {

// A smaller file is not worth the requests that a splice costs.
constexpr int64_t kSplicedFileBytesMin = 16 << 10;
// The list must fit in one frame.
constexpr size_t kSplicesMax = 20'000;
// Bounds the table to about 20 MiB.
constexpr size_t kArchivedPacksMax = 100'000;

}  // namespace

absl::Status SegmentEntryWriter::Write(const EncodedEntry& entry) {
  REPOTXN_RETURN_IF_ERROR(file_->Append(entry.records));
  for (const wal::PayloadFile& file : entry.payload)
    REPOTXN_RETURN_IF_ERROR(WriteFile(entry, file));
  return absl::OkStatus();
}

absl::Status SegmentEntryWriter::WriteFile(const EncodedEntry& entry,
                                           const wal::PayloadFile& file) {
  const auto copy = [&] {
    return WritePayloadFile(source_->root()->file_system(), entry.transaction_id, file,
                            [this](absl::string_view piece) { return file_->Append(piece); });
  };
  const auto owner = entry.pack_owners.find(file.index);
  if (owner == entry.pack_owners.end() || file.size < kSplicedFileBytesMin) return copy();
  CommittedState* const state = source_->state();
  const auto row =
      state->RowOf(owner->second, ScopedSnapshot(state->registry()).lsn()).value_or(std::nullopt);
  if (!row) return copy();

  // A splice consists of whole frames, and stands between two.
  REPOTXN_RETURN_IF_ERROR(file_->EndExtent().status());
  const std::pair key(row->partition, file.sha256);
  const auto known = known_->find(key);
  // Without forks the archive keeps format 1, even if a repository gets the same pack twice.
  if (known != known_->end() && known->second.owner != owner->second && !has_obstacle_) {
    const ArchivedPack& pack = known->second;
    const absl::StatusOr<bool> may_splice = MaySplice(pack);
    has_obstacle_ = !may_splice.ok();
    if (may_splice.value_or(false)) {
      splices_.push_back({file_->size(), pack.segment, pack.extent.offset, pack.extent.bytes});
      return absl::OkStatus();
    }
  }
  REPOTXN_RETURN_IF_ERROR(copy());
  REPOTXN_ASSIGN_OR_RETURN(const Extent extent, file_->EndExtent());
  if (known_->size() >= kArchivedPacksMax) known_->clear();
  (*known_)[key] = {owner->second, name_, extent};
  return absl::OkStatus();
}

absl::StatusOr<bool> SegmentEntryWriter::MaySplice(const ArchivedPack& pack) {
  if (splices_.size() >= kSplicesMax) return false;
  if (pack.segment.id != name_.id) {
    if (!index_) {
      REPOTXN_ASSIGN_OR_RETURN(lock_, directory_->Begin(DirectorySession::Purpose::kBackup));
      REPOTXN_ASSIGN_OR_RETURN(auto index,
                               DirectoryIndex::Load(directory_, DirectoryIndex::Scope::kBackups));
      index_.emplace(std::move(index));
    }
    const auto is_between = [&](const Descriptor& backup) {
      return backup.info.incarnation == incarnation_ && backup.end.lsn >= pack.segment.last &&
             backup.end.lsn < name_.last;
    };
    if (std::ranges::any_of(index_->backups(), is_between) ||
        index_->marks().contains(pack.segment.id))
      return false;
    // The directory may have been pruned or replaced, and the incarnation may have changed.
    REPOTXN_ASSIGN_OR_RETURN(const bool exists,
                             HasFile(directory_, SegmentPath(incarnation_, pack.segment)));
    if (!exists) return false;
  }
  return true;
}

absl::StatusOr<PieceReader::Source> OpenSegmentEntries(Directory* directory,
                                                       const SegmentFile& file) {
  REPOTXN_ASSIGN_OR_RETURN(const auto own, FrameReader::Open(directory, file.path, file.name.id));
  return PieceReader::Source(
      [directory, &file, own, left = Extent{file.name.id, 0, file.segment.entry_bytes},
       next = file.splices.begin(), source = std::shared_ptr<FrameReader>(),
       spliced = Extent()](std::string* buffer) mutable -> absl::StatusOr<absl::string_view> {
        for (; spliced.bytes == 0 && next != file.splices.end() && next->at == left.offset;
             ++next) {
          spliced = {next->source.id, next->offset, next->bytes};
          const storage::StorePath path = SegmentPath(file.segment.incarnation, next->source);
          REPOTXN_ASSIGN_OR_RETURN(source, FrameReader::Open(directory, path, spliced.file));
        }
        if (spliced.bytes > 0) return source->ReadFrame(&spliced, buffer);
        if (left.bytes == 0) return absl::string_view();
        return own->ReadFrame(&left, buffer);
      });
}

}  // namespace repotxn::txn::backup
