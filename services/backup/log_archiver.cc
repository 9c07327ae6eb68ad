#include "services/backup/log_archiver.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "services/backup_directory/directory_index.h"
#include "services/backup_directory/entry_stream.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/retention/log_holds.h"

namespace repotxn::txn::backup {
namespace {

constexpr int64_t kSegmentFileBytes = 64 << 20;
// The records of a segment are held in memory, unlike its payload.
constexpr int64_t kSegmentRecordBytes = 16 << 20;
// A store that is open this long without an archive directory has stopped archiving.
constexpr absl::Duration kUnusedHoldLifetime = absl::Hours(24);
// Bounds the time that measuring takes from the background work.
constexpr int kMeasuredEntriesMax = 20'000;

bool IsLostFromLog(const absl::Status& status) {
  return absl::IsDataLoss(status) || absl::IsNotFound(status) || absl::IsOutOfRange(status);
}

// What the names of the segments that start between `newest` and `next` begin with. Another node's
// segment that starts earlier was seen before, and listing it again would cost a bucket many pages.
std::string SegmentPrefixSince(const std::optional<storage::StorePath>& newest, wal::Lsn next) {
  const auto name = newest ? ParseSegmentName(newest->Name()) : std::nullopt;
  if (!name) return "";
  const std::string from = absl::StrCat(name->first.value()), to = absl::StrCat(next.value());
  if (from.size() != to.size()) return "";
  return {from.begin(), std::mismatch(from.begin(), from.end(), to.begin()).first};
}

// The writer of a segment may have lost its lease before the segment appeared. A prune that has not
// seen the segment may then be running, or have removed a source.
absl::StatusOr<bool> HasSourcesOfSplices(Directory* directory, const SegmentFile& file) {
  if (file.splices.empty()) return true;
  const auto lock = directory->Begin(DirectorySession::Purpose::kBackup);
  if (!lock.ok()) return false;
  for (const Splice& splice : file.splices) {
    REPOTXN_ASSIGN_OR_RETURN(
        const bool exists,
        HasFile(directory, SegmentPath(file.segment.incarnation, splice.source)));
    if (!exists) return false;
  }
  return true;
}

}  // namespace

struct LogArchiver::Batch {
  Segment segment;
  std::vector<std::pair<wal::LogPosition, EncodedEntry>> entries;
  std::string marks;
};

struct LogArchiver::Round {
  Directory* directory = nullptr;
  std::unique_ptr<DirectorySession> session;
  BackupSource::Identity identity;
  wal::LogPosition end;
};

LogArchiver::LogArchiver(BackupSource* source)
    : source_(source),
      opened_at_(source->root()->clock()->Monotonic()),
      era_(source->root()->era()) {}

absl::StatusOr<wal::LogPosition> LogArchiver::EnsureHold() {
  ConsumerTable* const positions = source_->positions();
  const auto hold = positions->Find(kArchiveHold);
  if (hold && !hold->dropped) return hold->acknowledged;
  if (hold) REPOTXN_RETURN_IF_ERROR(positions->Remove(kArchiveHold));
  const wal::LogPosition applied = positions->positions().applied;
  REPOTXN_RETURN_IF_ERROR(positions->Create(kArchiveHold, applied, /*large_files=*/false));
  if (hold && hold->acknowledged.lsn < applied.lsn) {
    NoteGap(hold->acknowledged.lsn.Next(), applied.lsn, GapReason::kLag);
  }
  is_interrupted_.store(true);
  return applied;
}

absl::Status LogArchiver::Archive(Directory* directory) {
  Round round;
  round.directory = directory;
  round.end = source_->state()->publisher()->committed_position();
  // A new incarnation needs a backup of its own to continue from.
  const uint32_t era = source_->root()->era();
  if (std::exchange(era_, era) != era) is_interrupted_.store(true);
  REPOTXN_ASSIGN_OR_RETURN(wal::LogPosition held, EnsureHold());
  REPOTXN_RETURN_IF_ERROR(CheckNewestFile(directory, held.lsn < round.end.lsn));
  const std::optional<ArchiveGap> gap = source_->status().archive_gap;
  const bool has_unrecorded_gap = gap && gap->last > recorded_gap_end_ && gap->last == held.lsn &&
                                  gap->reason == GapReasonText(GapReason::kLag);
  REPOTXN_ASSIGN_OR_RETURN(round.identity, source_->ReadIdentity());
  if (is_claimed_ && !has_unrecorded_gap && held.lsn >= round.end.lsn) {
    // A copy of an idle store continues its archive without any conflict.
    return source_->is_only_copy() ? ListNext(round, held.lsn).status() : absl::OkStatus();
  }

  // A directory that still has the newest segment is the one that was claimed.
  const bool was_claimed = std::exchange(is_claimed_, false) && newest_file_.has_value();
  if (!was_claimed) REPOTXN_RETURN_IF_ERROR(ClaimDirectory(directory, round.identity.family));
  REPOTXN_ASSIGN_OR_RETURN(round.session, directory->Begin(DirectorySession::Purpose::kArchive));
  if (has_unrecorded_gap) {
    REPOTXN_RETURN_IF_ERROR(WriteGap(&round, gap->first, gap->last, GapReason::kLag));
  }
  while (held.lsn < round.end.lsn) {
    REPOTXN_RETURN_IF_ERROR(ArchiveFrom(&round, held));
    REPOTXN_ASSIGN_OR_RETURN(held, EnsureHold());
    if (held.lsn < archived_.lsn) held = archived_;
  }
  is_claimed_ = true;
  return absl::OkStatus();
}

// The directory may have been unmounted for a while, replaced by an older copy, or pruned by
// another incarnation. Writing then succeeds, but continues no backup.
absl::Status LogArchiver::CheckNewestFile(Directory* directory, bool has_entries) {
  if (newest_file_) {
    REPOTXN_ASSIGN_OR_RETURN(const bool exists, HasFile(directory, *newest_file_));
    if (exists) return absl::OkStatus();
  }
  if (newest_file_ || has_entries) is_interrupted_.store(true);
  newest_file_.reset();
  return absl::OkStatus();
}

absl::Status LogArchiver::ArchiveFrom(Round* round, const wal::LogPosition& held) {
  REPOTXN_ASSIGN_OR_RETURN(const auto archived, FindArchived(round, held));
  if (archived) return MoveHold(*archived);

  const wal::Lsn first = held.lsn.Next();
  const wal::Lsn bucket_end((first.value() / kBucketEntries + 1) * kBucketEntries - 1);
  std::optional<Skipped> skipped;
  REPOTXN_ASSIGN_OR_RETURN(
      wal::LogPosition written,
      WriteSegment(round, held, std::min(bucket_end, round->end.lsn), &skipped));
  while (skipped && skipped->first > first) {
    // The next call meets the obstacle again, as its first entry. A damaged payload before it shows
    // only now, when the entries are written.
    const wal::Lsn last = std::exchange(skipped, std::nullopt)->first.Previous();
    REPOTXN_ASSIGN_OR_RETURN(written, WriteSegment(round, held, last, &skipped));
  }
  if (!skipped) return MoveHold(written);
  REPOTXN_RETURN_IF_ERROR(WriteGap(round, first, skipped->last.lsn, skipped->reason));
  NoteGap(first, skipped->last.lsn, skipped->reason);
  return MoveHold(skipped->last);
}

absl::StatusOr<std::vector<SegmentName>> LogArchiver::ListNext(const Round& round, wal::Lsn held) {
  REPOTXN_ASSIGN_OR_RETURN(
      const auto texts, round.directory->List(BucketPath(round.identity.incarnation, held.Next()),
                                              SegmentPrefixSince(newest_file_, held.Next())));
  std::vector<SegmentName> names;
  const std::vector<FileId> known = std::exchange(listed_next_, {});
  for (const std::string& text : texts) {
    const auto name = ParseSegmentName(text);
    if (!name || name->first > held.Next() || name->last <= held) continue;
    names.push_back(*name);
    listed_next_.push_back(name->id);
  }
  if (source_->is_only_copy() && !names.empty() && listed_next_ != known)
    is_suspicious_.store(true);
  return names;
}

absl::StatusOr<std::optional<wal::LogPosition>> LogArchiver::FindArchived(
    Round* round, const wal::LogPosition& held) {
  Directory* const directory = round->directory;
  const StoreId& incarnation = round->identity.incarnation;
  const storage::StorePath folder = BucketPath(incarnation, held.lsn.Next());
  REPOTXN_ASSIGN_OR_RETURN(const auto names, ListNext(*round, held.lsn));
  for (const SegmentName& name : names) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_marked,
                             HasFile(directory, DamagedDirectory() / FileIdText(name.id)));
    REPOTXN_ASSIGN_OR_RETURN(const SegmentFile file, LoadSegmentFile(directory, incarnation, name));
    if (is_marked || !file.has_entries()) continue;
    REPOTXN_ASSIGN_OR_RETURN(const bool has_sources, HasSourcesOfSplices(directory, file));
    if (!has_sources) continue;
    const wal::Lsn last = std::min(name.last, round->end.lsn);
    const auto marks = ReadSegmentMarks(directory, file);
    const auto ours = ReadLogEntry(last);
    if (!marks.ok() || !ours.ok()) continue;
    if ((*marks)[last.value() - name.first.value()].chain != ours->chain) {
      is_interrupted_.store(true);  // The store was set back, and reuses these LSNs.
      is_suspicious_.store(true);
      continue;
    }
    newest_file_ = file.path;
    // Its writer may have died right after the rename.
    REPOTXN_RETURN_IF_ERROR(directory->Sync(folder));
    return wal::LogPosition{last, ours->chain};
  }
  return std::nullopt;
}

absl::StatusOr<wal::DecodedEntry> LogArchiver::ReadLogEntry(wal::Lsn lsn) {
  // Finding an LSN scans a log segment from its start, so the cursor is kept between rounds.
  if (cursor_ == nullptr || cursor_at_ != lsn) {
    REPOTXN_ASSIGN_OR_RETURN(cursor_, source_->log()->Follow(lsn));
  }
  cursor_at_ = lsn.Next();
  absl::StatusOr<wal::DecodedEntry> entry = cursor_->Next();
  if (!entry.ok()) cursor_.reset();
  return entry;
}

absl::StatusOr<LogArchiver::Batch> LogArchiver::ReadBatch(const Round& round,
                                                          const wal::LogPosition& held,
                                                          wal::Lsn last,
                                                          std::optional<Skipped>* skipped) {
  Batch batch;
  Segment& segment = batch.segment;
  segment.before = segment.last = held;
  int64_t record_bytes = 0, payload_bytes = 0;
  while (segment.last.lsn < last && record_bytes < kSegmentRecordBytes &&
         record_bytes + payload_bytes < kSegmentFileBytes) {
    const wal::Lsn lsn = segment.last.lsn.Next();
    const auto entry = ReadLogEntry(lsn);
    if (IsLostFromLog(entry.status())) {
      // The chain of the entry is unknown, so the archive resumes at the end of the log.
      *skipped = Skipped{round.end, lsn, GapReason::kUnreadable};
      break;
    }
    REPOTXN_RETURN_IF_ERROR(entry.status());
    segment.last = {lsn, entry->chain};
    if (AdoptsDirectory(entry->manifest)) {
      *skipped = Skipped{segment.last, lsn, GapReason::kAdoption};
      break;
    }
    REPOTXN_ASSIGN_OR_RETURN(const bool bridges_rebuild, BridgesRebuild(round, lsn));
    if (bridges_rebuild) {
      *skipped = Skipped{segment.last, lsn, GapReason::kUnreadable};
      break;
    }
    EncodedEntry encoded = EncodeStoredEntry(*entry);
    record_bytes += std::ssize(encoded.records);
    for (const wal::PayloadFile& file : encoded.payload) payload_bytes += file.size;
    batch.entries.emplace_back(segment.last, std::move(encoded));
    segment.last_time = entry->manifest.created_at;
    AppendSegmentMark({entry->chain, segment.last_time}, &batch.marks);
  }
  return batch;
}

absl::StatusOr<wal::LogPosition> LogArchiver::WriteSegment(Round* round,
                                                           const wal::LogPosition& held,
                                                           wal::Lsn last,
                                                           std::optional<Skipped>* skipped) {
  REPOTXN_ASSIGN_OR_RETURN(Batch batch, ReadBatch(*round, held, last, skipped));
  if (*skipped) return held;
  Segment& segment = batch.segment;
  REPOTXN_ASSIGN_OR_RETURN(const auto file, BeginSegment(round, segment));
  SegmentEntryWriter entries(source_, round->directory, round->identity.incarnation,
                             {held.lsn.Next(), segment.last.lsn, file->id()}, file.get(), &packs_);
  // After a failure the segment may exist without being durable.
  absl::Cleanup forget = [&] {
    std::erase_if(packs_, [&](const auto& each) { return each.second.segment.id == file->id(); });
  };
  for (const auto& [position, entry] : batch.entries) {
    const absl::Status written = entries.Write(entry);
    if (absl::IsDataLoss(written)) {
      storage::LogError(
          absl::StrCat("cannot archive entry ", position.lsn.value(), ": ", written.message()));
      *skipped = Skipped{position, position.lsn, GapReason::kUnreadable};
      return held;
    }
    REPOTXN_RETURN_IF_ERROR(written);
  }
  REPOTXN_RETURN_IF_ERROR(file->EndExtent().status());
  segment.entry_bytes = file->size();
  REPOTXN_RETURN_IF_ERROR(file->AppendFrame(batch.marks).status());
  segment.has_splices = !entries.splices().empty();
  if (segment.has_splices)
    REPOTXN_RETURN_IF_ERROR(file->AppendFrame(EncodeSplices(entries.splices())).status());
  REPOTXN_RETURN_IF_ERROR(FinishSegment(round, file.get(), segment));
  REPOTXN_RETURN_IF_ERROR(entries.Confirm());
  std::move(forget).Cancel();
  return segment.last;
}

absl::StatusOr<bool> LogArchiver::BridgesRebuild(const Round& round, wal::Lsn lsn) {
  const std::optional<RebuildMark>& rebuild = source_->last_rebuild();
  if (!rebuild || lsn != rebuild->lsn.Next()) return false;
  REPOTXN_ASSIGN_OR_RETURN(const auto index,
                           DirectoryIndex::Load(round.directory, DirectoryIndex::Scope::kBackups));
  bool has_earlier = false;
  for (const Descriptor& backup : index.backups()) {
    if (backup.info.incarnation != round.identity.incarnation || backup.end.lsn >= lsn) continue;
    if (!source_->PredatesRebuild(backup.info)) return false;
    has_earlier = true;
  }
  return has_earlier;
}

absl::Status LogArchiver::WriteGap(Round* round, wal::Lsn first, wal::Lsn last, GapReason reason) {
  Segment segment;
  segment.before.lsn = first.Previous();
  segment.last.lsn = last;
  segment.gap = reason;
  REPOTXN_ASSIGN_OR_RETURN(const auto file, BeginSegment(round, segment));
  REPOTXN_RETURN_IF_ERROR(FinishSegment(round, file.get(), segment));
  recorded_gap_end_ = last;
  return absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<FrameWriter>> LogArchiver::BeginSegment(Round* round,
                                                                       const Segment& segment) {
  const SegmentName name{segment.before.lsn.Next(), segment.last.lsn, NewFileId()};
  REPOTXN_ASSIGN_OR_RETURN(auto output,
                           round->session->Create(SegmentPath(round->identity.incarnation, name)));
  return std::make_unique<FrameWriter>(std::move(output), name.id);
}

absl::Status LogArchiver::FinishSegment(Round* round, FrameWriter* file, Segment segment) {
  segment.family = round->identity.family;
  segment.incarnation = round->identity.incarnation;
  segment.written_at = source_->root()->clock()->Now();
  segment.has_predecessor = source_->status().archived_lsn == segment.before.lsn;
  REPOTXN_RETURN_IF_ERROR(file->AppendFrame(EncodeSegment(segment)).status());
  REPOTXN_RETURN_IF_ERROR(file->Close());
  const SegmentName name{segment.before.lsn.Next(), segment.last.lsn, file->id()};
  newest_file_ = SegmentPath(segment.incarnation, name);
  return round->session->Publish();
}

absl::Status LogArchiver::MoveHold(const wal::LogPosition& position) {
  const absl::Time now = source_->root()->clock()->Now();
  source_->UpdateStatus([&](BackupStatus& status) {
    status.archived_lsn = position.lsn;
    status.archived_time = now;
  });
  source_->SaveStatus(storage::MetadataSync::kUnsynced);
  payload_bytes_.store(0);
  archived_ = position;
  const absl::Status moved = source_->positions()->Advance(kArchiveHold, position);
  // A closing store accepts no more positions. The next opening finds the segment.
  return source_->root()->is_closed() ? absl::OkStatus() : moved;
}

void LogArchiver::NoteGap(wal::Lsn first, wal::Lsn last, GapReason reason) {
  ArchiveGap gap{source_->root()->incarnation(), first, last, GapReasonText(reason)};
  source_->UpdateStatus([&](BackupStatus& status) {
    const std::optional<ArchiveGap>& old = status.archive_gap;
    if (old && old->last.Next() == first && old->reason == gap.reason) gap.first = old->first;
    status.archive_gap = gap;
  });
  source_->SaveStatus(storage::MetadataSync::kUnsynced);
  storage::LogWarning(DescribeGap(gap));
  is_interrupted_.store(true);
}

int64_t LogArchiver::LagBytes() const {
  const auto hold = source_->positions()->Find(kArchiveHold);
  if (!hold || hold->dropped) return 0;
  return source_->log()->BytesAbove(hold->acknowledged.lsn) + payload_bytes_.load();
}

absl::Status LogArchiver::LimitLag() {
  const auto hold = source_->positions()->Find(kArchiveHold);
  if (!hold) return absl::OkStatus();
  const storage::MutexLock lock(&lag_mutex_);
  const StoreOptions& options = source_->root()->options();
  const absl::Duration now = source_->root()->clock()->Monotonic();
  if (options.archive_directory.empty() &&
      (hold->dropped || now - opened_at_ > kUnusedHoldLifetime)) {
    storage::LogWarning("log archiving is off; the log is no longer kept for the archive");
    return source_->positions()->Remove(kArchiveHold);
  }
  const wal::LogPosition committed = source_->state()->publisher()->committed_position();
  const wal::Lsn held = hold->acknowledged.lsn;
  if (hold->dropped) return absl::OkStatus();
  if (held != measured_from_ || held >= committed.lsn) {
    measured_from_ = measured_to_ = held;
    stalled_at_ = now + 2 * options.archive_interval;
    payload_bytes_.store(0);
  }
  int64_t limit = options.archive_lag_bytes_max;
  // Measuring reads the log a second time, so it is done only while the archiver is stalled.
  if (now >= stalled_at_) {
    if (now >= measure_at_) {
      measure_at_ = now + std::min(options.archive_interval, absl::Seconds(1));
      MeasurePayload(committed.lsn);
    }
    // On a full disk, commits matter more than a complete archive.
    const bool holds_space =
        payload_bytes_.load() > 0 || source_->log()->HasSegmentsBelow(committed.lsn);
    if (holds_space && source_->root()->space()->is_full()) limit = 0;
  }
  if (held >= committed.lsn || LagBytes() <= limit) return absl::OkStatus();
  NoteGap(held.Next(), committed.lsn, GapReason::kLag);
  return source_->positions()->Advance(kArchiveHold, committed);
}

void LogArchiver::MeasurePayload(wal::Lsn last) {
  const auto cursor = source_->log()->Follow(measured_to_.Next());
  for (int i = 0; cursor.ok() && i < kMeasuredEntriesMax && measured_to_ < last; ++i) {
    const auto entry = (*cursor)->Next();
    measured_to_ = measured_to_.Next();
    if (!entry.ok()) return;
    payload_bytes_ += entry->body_payload_bytes;
    for (const wal::PayloadFile& file : PayloadFilesBeside(entry->manifest)) {
      payload_bytes_ += file.size;
    }
  }
}

}  // namespace repotxn::txn::backup
