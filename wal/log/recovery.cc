// The I/O of recovery. The steps are numbered in the header.
#include "wal/log/recovery.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "wal/format/segment_window.h"
#include "wal/log/payload_store.h"
#include "wal/log/segment_seal.h"

namespace repotxn::wal {
namespace {

using storage::FileSystem;
using storage::ReadableFile;
using storage::StorePath;
using storage::WritableFile;

// A copied group ends before the entry that would bring it above one of these.
constexpr int64_t kCopyBytes = 1 << 20;
constexpr size_t kCopyEntries = 1024;
// How much is searched of a file without a header that follows an end mark.
constexpr int64_t kSpareSearchBytes = 1 << 20;

StorePath FileOf(const StorePath& directory, uint64_t number) {
  const std::string name = SegmentFileName(number);
  return directory / absl::string_view(name.data(), name.size());
}

absl::StatusOr<ScannedFile> ScanFile(FileSystem* file_system, const StorePath& directory,
                                     uint64_t number, bool follows_end_mark) {
  ScannedFile scanned;
  scanned.number = number;
  REPOTXN_ASSIGN_OR_RETURN(const std::unique_ptr<ReadableFile> file,
                           file_system->OpenPastCache(FileOf(directory, number)));
  REPOTXN_ASSIGN_OR_RETURN(scanned.size, file->Size());
  std::string head(static_cast<size_t>(kSegmentHeaderBytes), '\0');
  REPOTXN_ASSIGN_OR_RETURN(const size_t read,
                           file->ReadAt(0, absl::Span<char>(&head[0], head.size())));
  absl::StatusOr<SegmentHeader> header =
      DecodeSegmentHeader(absl::string_view(head.data(), read), number);
  if (header.ok()) {
    scanned.header = *header;
    REPOTXN_ASSIGN_OR_RETURN(scanned.scan, ScanSegment(*file, *header));
    return scanned;
  }
  if (!absl::IsNotFound(header.status())) return header.status();
  if (follows_end_mark) {
    // Recovery retires a marked segment or erases its mark before anything is appended, so this is a spare. Only if somebody
    // has put an old segment back can it be a newer one, whose groups then start at its beginning.
    const ReadAhead beginning(file.get(), std::min(scanned.size, kSpareSearchBytes));
    REPOTXN_ASSIGN_OR_RETURN(const OrphanTraces first, FindOrphanTraces(beginning, number));
    if (!first.has_entries && !first.proves_header) return scanned;
  }
  REPOTXN_ASSIGN_OR_RETURN(scanned.traces, FindOrphanTraces(*file, number));
  return scanned;
}

bool IsCopiedGroupFull(size_t entries, int64_t bytes, int64_t next_bytes) {
  return bytes + next_bytes > kCopyBytes || entries >= kCopyEntries;
}

// The size of a segment that holds copies of these entries, and `extra_bytes` behind them.
int64_t BytesOfCopy(absl::Span<const RecoveryPlan::Source> tail, int64_t extra_bytes = 0) {
  int64_t bytes = kSegmentHeaderBytes + extra_bytes, group_bytes = 0;
  size_t group_entries = 0;
  for (const RecoveryPlan::Source& source : tail) {
    for (const ScannedEntry& entry : source.entries) {
      const int64_t record_bytes = EntryRecordBytes(entry.entry_bytes - kEntryHeaderBytes, 0);
      if (group_entries == 0 || IsCopiedGroupFull(group_entries, group_bytes, record_bytes)) {
        bytes += kGroupRecordBytes;
        group_bytes = 0;
        group_entries = 0;
      }
      bytes += record_bytes;
      group_bytes += record_bytes;
      ++group_entries;
    }
  }
  return WholeBlocksOf(bytes);
}

// Steps 2 to 6 of one run.
class Rewriter {
 public:
  Rewriter(FileSystem* file_system, const LogPosition& base, const RecoveryOptions& options,
           std::vector<ScannedFile> files, RecoveryPlan plan)
      : file_system_(file_system),
        base_(base),
        options_(options),
        files_(std::move(files)),
        plan_(std::move(plan)) {}

  absl::StatusOr<RecoveredLog> Run() {
    if (options_.checks.plan) REPOTXN_RETURN_IF_ERROR(options_.checks.plan(plan_));
    if (options_.checks.entry) REPOTXN_RETURN_IF_ERROR(ForEachEntry(&Rewriter::CheckEntry));
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*file_system_, options_.directory));
    REPOTXN_RETURN_IF_ERROR(file_system_->SyncDirectory(options_.directory.Parent()));
    DescribeLog();
    absl::Status taken = TakeFreshFile();
    if (storage::IsOutOfSpace(taken) && CanSeal()) {
      REPOTXN_RETURN_IF_ERROR(SealAndDescribeNextSegment());
      taken = TakeFreshFile();
    }
    REPOTXN_RETURN_IF_ERROR(taken);
    REPOTXN_RETURN_IF_ERROR(file_system_->SyncDirectory(options_.directory));
    REPOTXN_ASSIGN_OR_RETURN(file_,
                             file_system_->OpenForWrite(FreshPath(), storage::OpenMode::kExisting));
    REPOTXN_RETURN_IF_ERROR(CopyTail());
    REPOTXN_RETURN_IF_ERROR(file_->Sync());
    // Only now: whoever sees this header may believe all that is behind it.
    const std::string header = EncodeSegmentHeader(log_.header);
    REPOTXN_DCHECK(DecodeSegmentHeader(header, log_.header.number).ok());
    REPOTXN_RETURN_IF_ERROR(file_->WriteAt(0, absl::string_view(header.data(), header.size())));
    REPOTXN_RETURN_IF_ERROR(file_->Sync());
    REPOTXN_RETURN_IF_ERROR(file_->Close());
    REPOTXN_RETURN_IF_ERROR(RetireOlderFiles());
    if (log_.header.number != fresh_number_) {
      REPOTXN_RETURN_IF_ERROR(file_system_->Rename(FreshPath(), FileOf(options_.directory, log_.header.number)));
      REPOTXN_RETURN_IF_ERROR(file_system_->SyncDirectory(options_.directory));
    }
    return std::move(log_);
  }

 private:
  StorePath FreshPath() const { return FileOf(options_.directory, fresh_number_); }

  void DescribeLog() {
    fresh_number_ = log_.number_max = files_.empty() ? 1 : files_.back().number + 1;
    log_.end = plan_.end;
    log_.torn_bytes = plan_.torn_bytes;
    log_.groups = 1;  // what is copied has the ordinal 1, what follows more
    log_.end_offset = kSegmentHeaderBytes;
    SegmentHeader& header = log_.header;
    header.number = log_.number_max;
    header.salt = options_.random_salt();
    header.epoch = plan_.newest_epoch + 1;
    header.first_lsn = base_.lsn.Next();
    header.supersedes_from = header.first_lsn;
    header.durable_lsn = plan_.end.lsn;
    header.previous_chain = base_.chain;
    if (options_.keeps_full_segments && plan_.tail.size() > 1 && BytesOfCopy(plan_.tail) > options_.segment_bytes) {
      KeepFullSegments();
    }
    log_.file_bytes = std::max(options_.segment_bytes, BytesOfCopy(plan_.tail, log_.kept.empty() ? 0 : kGroupRecordBytes));
  }

  // Leaves only the last segment to be copied.
  void KeepFullSegments() {
    for (size_t i = 0; i + 1 < plan_.tail.size(); ++i) log_.kept.push_back(FileNumbered(plan_.tail[i].number));
    plan_.tail.erase(plan_.tail.begin(), plan_.tail.end() - 1);
    SegmentHeader header = *FileNumbered(plan_.tail.back().number).header;
    REPOTXN_DCHECK(!header.is_recovered() && header.first_lsn > base_.lsn);
    header.salt = log_.header.salt;
    header.epoch = log_.header.epoch;
    log_.header = header;
    log_.groups = 0;
  }

  bool CanSeal() const { return options_.keeps_full_segments && !plan_.tail.empty(); }

  // Keeps every segment, and leaves nothing to be copied.
  absl::Status SealAndDescribeNextSegment() {
    for (const RecoveryPlan::Source& source : std::exchange(plan_.tail, {})) log_.kept.push_back(FileNumbered(source.number));
    ScannedFile& last = log_.kept.back();
    REPOTXN_RETURN_IF_ERROR(SealSegment(*file_system_, FileOf(options_.directory, last.number), &last));
    for (ScannedFile& file : files_) {
      if (Counts(file) || file.number == 0) continue;
      REPOTXN_RETURN_IF_ERROR(file_system_->Remove(FileOf(options_.directory, std::exchange(file.number, 0))));
    }
    // Some file systems give the blocks back only now.
    REPOTXN_RETURN_IF_ERROR(file_system_->SyncDirectory(options_.directory));
    SegmentHeader& header = log_.header;
    header.number = fresh_number_;
    header.first_lsn = plan_.end.lsn.Next();
    header.supersedes_from = Lsn::Zero();
    header.durable_lsn = plan_.end.lsn;
    header.previous_chain = plan_.end.chain;
    header.previous_number = last.number;
    header.previous_salt = last.header->salt;
    log_.groups = 0;
    // The rest of the opening needs room too.
    REPOTXN_ASSIGN_OR_RETURN(const int64_t free_bytes, file_system_->FreeBytes());
    log_.file_bytes = std::max(WholeBlocksOf(std::min(free_bytes, options_.segment_bytes) / 4), 2 * kSegmentHeaderBytes);
    return absl::OkStatus();
  }

  bool Counts(const ScannedFile& file) const { return file.header.has_value() && file.number >= plan_.first_needed; }

  // A file that does not hold entries that count, and has the wanted size; 0 when there is none.
  uint64_t FileToReuse(int64_t bytes) {
    for (ScannedFile& file : files_) {
      if (Counts(file) || file.size != bytes || file.number == 0) continue;
      return std::exchange(file.number, 0);
    }
    return 0;
  }

  // Step 2. Whatever a reused file holds has another number and another salt, so it does not count
  // under its new name.
  absl::Status TakeFreshFile() {
    const uint64_t reused = FileToReuse(log_.file_bytes);
    if (reused != 0) return file_system_->Rename(FileOf(options_.directory, reused), FreshPath());
    if (CanSeal() && file_system_->FreeBytes().value_or(INT64_MAX) < log_.file_bytes) {
      return storage::ErrnoStatus(ENOSPC, "copy the log");
    }
    absl::Status made = MakeZeroFilled(file_system_, FreshPath(), log_.file_bytes);
    if (!made.ok()) made.Update(file_system_->Remove(FreshPath()));  // A partial file would keep the disk full.
    return made;
  }

  // Step 3.
  absl::Status CopyTail() {
    REPOTXN_RETURN_IF_ERROR(ForEachEntry(&Rewriter::CopyEntry));
    REPOTXN_RETURN_IF_ERROR(WriteCopies());
    if (log_.header.is_recovered()) return absl::OkStatus();
    // The header of an ordinary segment cannot say that its entries are durable, so an empty group does (R3).
    return WriteGroup(plan_.end.lsn.Next(), plan_.end.lsn);
  }

  absl::Status ForEachEntry(absl::Status (Rewriter::*visit)(const ReadableFile&, uint64_t, const ScannedEntry&)) {
    for (const RecoveryPlan::Source& source : plan_.tail) {
      if (source.entries.empty()) continue;
      const ScannedFile& from = FileNumbered(source.number);
      REPOTXN_ASSIGN_OR_RETURN(
          const std::unique_ptr<ReadableFile> in,
          file_system_->OpenPastCache(FileOf(options_.directory, source.number)));
      // Past the page cache each small record would cost a read of its own.
      const ReadAhead ahead(in.get(), from.size);
      for (const ScannedEntry& entry : source.entries) {
        REPOTXN_RETURN_IF_ERROR((this->*visit)(ahead, from.header->salt, entry));
      }
    }
    return absl::OkStatus();
  }

  absl::Status CheckEntry(const ReadableFile& in, uint64_t salt, const ScannedEntry& entry) {
    if (entry.lsn <= options_.durable.lsn) return absl::OkStatus();
    std::string bytes;
    REPOTXN_ASSIGN_OR_RETURN(const EntryHeader header, ReadEntryRecord(in, salt, entry.offset, entry.lsn, &bytes));
    PayloadStore payloads(file_system_, options_.checks.payload_directory);
    const absl::StatusOr<DecodedEntry> decoded = payloads.Decode(header, bytes);
    if (header.body_is_payload && (absl::IsNotFound(decoded.status()) || absl::IsDataLoss(decoded.status()))) {
      return absl::DataLossError(absl::StrCat(payloads.path(header.transaction_id, header.payload_index).text(),
                                              ", the manifest of entry ", entry.lsn.value(), ", is missing or damaged"));
    }
    return decoded.ok() ? options_.checks.entry(*decoded) : decoded.status();
  }

  absl::Status CopyEntry(const ReadableFile& in, uint64_t salt, const ScannedEntry& entry) {
    std::string bytes;
    // Checked again after reading, so that what is written is what was decided upon.
    REPOTXN_ASSIGN_OR_RETURN(const EntryHeader header,
                             ReadEntryRecord(in, salt, entry.offset, entry.lsn, &bytes));
    if (header.chain != entry.chain) return absl::DataLossError("log entry is damaged");
    const int64_t record_bytes =
        EntryRecordBytes(static_cast<int64_t>(bytes.size()) - kEntryHeaderBytes, 0);
    if (IsCopiedGroupFull(copied_.size(), std::ssize(copies_), record_bytes)) REPOTXN_RETURN_IF_ERROR(WriteCopies());
    ScannedEntry copy = entry;
    copy.offset = log_.end_offset + kGroupRecordBytes + static_cast<int64_t>(copies_.size());
    AppendEntryRecord(log_.header.salt, absl::string_view(bytes.data(), bytes.size()), &copies_);
    copied_.push_back(copy);
    return absl::OkStatus();
  }

  // Writes the collected entries as one group.
  absl::Status WriteCopies() {
    return copied_.empty() ? absl::OkStatus() : WriteGroup(copied_.front().lsn, base_.lsn);
  }

  absl::Status WriteGroup(Lsn first_lsn, Lsn durable_before) {
    GroupHeader group;
    group.segment_number = log_.header.number;
    group.first_lsn = first_lsn;
    group.entries = static_cast<uint32_t>(copied_.size());
    group.durable_before = durable_before;
    group.known_committed = base_.lsn;
    if (!log_.header.is_recovered()) group.ordinal = ++log_.groups;
    std::string bytes;
    AppendGroupRecord(log_.header.salt, group, &bytes);
    bytes.append(copies_);
    REPOTXN_DCHECK(log_.end_offset + static_cast<int64_t>(bytes.size()) <= log_.file_bytes);
    REPOTXN_RETURN_IF_ERROR(
        file_->WriteAt(log_.end_offset, absl::string_view(bytes.data(), bytes.size())));
    log_.end_offset += static_cast<int64_t>(bytes.size());
    log_.entries.insert(log_.entries.end(), copied_.begin(), copied_.end());
    copied_.clear();
    copies_.clear();
    return absl::OkStatus();
  }

  const ScannedFile& FileNumbered(uint64_t number) const {
    return *std::find_if(files_.begin(), files_.end(),
                         [&](const ScannedFile& file) { return file.number == number; });
  }

  // Step 5. Renamed, not kept: a spare's number is above that of the segment before it.
  absl::Status RetireOlderFiles() {
    bool changed = false;
    for (const ScannedFile& file : files_) {
      if (file.number == 0 || (!log_.kept.empty() && Counts(file))) continue;
      const StorePath path = FileOf(options_.directory, file.number);
      const bool keep = file.size == options_.segment_bytes &&
                        log_.spares.size() < static_cast<size_t>(options_.spare_segments);
      if (keep) {
        const uint64_t number = ++log_.number_max;
        REPOTXN_RETURN_IF_ERROR(file_system_->Rename(path, FileOf(options_.directory, number)));
        log_.spares.push_back(number);
      } else {
        REPOTXN_RETURN_IF_ERROR(file_system_->Remove(path));
      }
      changed = true;
    }
    return changed ? file_system_->SyncDirectory(options_.directory) : absl::OkStatus();
  }

  FileSystem* const file_system_;
  const LogPosition base_;
  const RecoveryOptions& options_;
  std::vector<ScannedFile> files_;  // number 0: taken as the fresh file
  RecoveryPlan plan_;
  uint64_t fresh_number_ = 0;
  RecoveredLog log_;
  std::unique_ptr<WritableFile> file_;
  std::string copies_;                // records of the group being collected
  std::vector<ScannedEntry> copied_;  // their places
};

}  // namespace

absl::StatusOr<std::vector<ScannedFile>> ScanLog(FileSystem* file_system,
                                                 const StorePath& directory) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<storage::DirectoryEntry> entries,
                           file_system->List(directory));
  std::vector<uint64_t> numbers;
  for (const storage::DirectoryEntry& entry : entries) {
    const uint64_t number =
        SegmentNumberOf(absl::string_view(entry.name.data(), entry.name.size()));
    if (number != 0 && entry.kind == storage::FileKind::kRegular) numbers.push_back(number);
  }
  std::sort(numbers.begin(), numbers.end());
  std::vector<ScannedFile> files;
  bool follows_end_mark = false;
  for (const uint64_t number : numbers) {
    REPOTXN_ASSIGN_OR_RETURN(ScannedFile file, ScanFile(file_system, directory, number, follows_end_mark));
    if (file.header) follows_end_mark = file.scan.has_end_mark;
    files.push_back(std::move(file));
  }
  return files;
}

absl::Status MakeZeroFilled(FileSystem* file_system, const StorePath& path, int64_t bytes) {
  constexpr int64_t kChunk = 1 << 20;
  REPOTXN_ASSIGN_OR_RETURN(const std::unique_ptr<WritableFile> file,
                           file_system->OpenForWrite(path, storage::OpenMode::kCreateTruncate));
  const std::string zeros(static_cast<size_t>(std::min(bytes, kChunk)), '\0');
  for (int64_t written = 0; written < bytes;) {
    const int64_t chunk = std::min(bytes - written, kChunk);
    REPOTXN_RETURN_IF_ERROR(
        file->Append(absl::string_view(zeros.data(), static_cast<size_t>(chunk))));
    written += chunk;
    // A write of the log waits for whatever the disk was given before it.
    if (written < bytes) REPOTXN_RETURN_IF_ERROR(file->Sync());
  }
  REPOTXN_RETURN_IF_ERROR(file->Sync());
  return file->Close();
}

absl::StatusOr<RecoveredLog> RecoverLog(FileSystem* file_system, const LogPosition& base,
                                        const RecoveryOptions& options) {
  std::vector<ScannedFile> files;
  REPOTXN_ASSIGN_OR_RETURN(const bool has_log, storage::Exists(*file_system, options.directory));
  if (has_log) {
    REPOTXN_ASSIGN_OR_RETURN(files, ScanLog(file_system, options.directory));
  }
  const LogPosition& durable = options.durable.lsn > base.lsn ? options.durable : base;
  REPOTXN_ASSIGN_OR_RETURN(RecoveryPlan plan, PlanRecovery(base, durable, files));
  if (REPOTXN_PLANT("wal.drop_last_entry") && !plan.tail.empty() &&
      !plan.tail.back().entries.empty()) {
    plan.tail.back().entries.pop_back();
    plan.end.lsn = plan.end.lsn.Previous();
  }
  if (plan.torn_bytes > 0) {
    const std::string message = absl::StrCat("truncated the torn tail of the log after LSN ",
                                             plan.end.lsn.value(), ": ", plan.torn_bytes, " bytes");
    storage::LogWarning(absl::string_view(message.data(), message.size()));
  }
  return Rewriter(file_system, base, options, std::move(files), std::move(plan)).Run();
}

absl::Status BeginLogBehind(storage::FileSystem* file_system, const storage::StorePath& directory,
                            const LogPosition& position, uint64_t salt) {
  SegmentHeader header;
  header.number = 1;
  header.salt = salt;
  header.epoch = 1;
  header.first_lsn = position.lsn.Next();
  header.supersedes_from = header.first_lsn;
  header.durable_lsn = position.lsn;
  header.previous_chain = position.chain;
  const StorePath path = FileOf(directory, header.number);
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*file_system, directory));
  REPOTXN_RETURN_IF_ERROR(MakeZeroFilled(file_system, path, kSegmentBytesMin));
  REPOTXN_ASSIGN_OR_RETURN(const auto file, file_system->OpenForWrite(path, storage::OpenMode::kExisting));
  const std::string bytes = EncodeSegmentHeader(header);
  REPOTXN_RETURN_IF_ERROR(file->WriteAt(0, absl::string_view(bytes.data(), bytes.size())));
  REPOTXN_RETURN_IF_ERROR(file->Sync());
  REPOTXN_RETURN_IF_ERROR(file->Close());
  return file_system->SyncDirectory(directory);
}

}  // namespace repotxn::wal
