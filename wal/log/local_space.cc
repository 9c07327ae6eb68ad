// LocalReplicator: record space, files made ahead, and trimming.
#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/status_macros.h"
#include "wal/log/local_replicator.h"

namespace repotxn::wal {

using storage::MutexLock;

absl::Status LocalReplicator::CheckRecordSize(int64_t bytes) const {
  REPOTXN_DCHECK(bytes >= 0);
  if (bytes > options_.segment_bytes / 4) {
    return absl::ResourceExhaustedError("log record exceeds a quarter of a segment");
  }
  return absl::OkStatus();
}

absl::Status LocalReplicator::ReserveSpace(int64_t bytes) {
  REPOTXN_RETURN_IF_ERROR(CheckRecordSize(bytes));
  const int64_t needed = kGroupRecordBytes + (bytes + 7) / 8 * 8;
  MutexLock lock(&mutex_);
  REPOTXN_RETURN_IF_ERROR(AppendRefusal());
  Place place = planned_;
  const int64_t capacity =
      place.segment == 0 ? segments_.back().file_bytes : options_.segment_bytes;
  if (place.offset + needed > capacity) {
    place = Place{place.segment + 1, kSegmentHeaderBytes};
    if (place.segment > spares_.size()) {
      REPOTXN_PROBE("wal.no_space");
      refused_bytes_ = needed;
      return absl::ResourceExhaustedError("no space in the log's segments");
    }
  }
  place.offset += needed;
  planned_ = place;
  refused_bytes_ = 0;
  reserved_bytes_ += needed;
  return absl::OkStatus();
}

bool LocalReplicator::PlanAnewIn(size_t segment) {
  if (kSegmentHeaderBytes + reserved_bytes_ > options_.segment_bytes) return false;
  planned_ = Place{segment, kSegmentHeaderBytes + reserved_bytes_};
  return true;
}

bool LocalReplicator::HasSpareSpaceLocked() const {
  REPOTXN_DCHECK(planned_.segment <= spares_.size());
  return spares_.size() - planned_.segment >= static_cast<size_t>(options_.spare_segments);
}

bool LocalReplicator::HasSpareSpace() const {
  MutexLock lock(&mutex_);
  return HasSpareSpaceLocked();
}

void LocalReplicator::BeginMaintenance() {
  MutexLock lock(&mutex_);
  while (maintenance_) maintenance_done_.Wait(&mutex_);
  maintenance_ = true;
}

void LocalReplicator::EndMaintenance() {
  MutexLock lock(&mutex_);
  maintenance_ = false;
  maintenance_done_.Signal();
}

absl::Status LocalReplicator::PrepareSpace() {
  BeginMaintenance();
  absl::Status status;
  while (true) {
    bool has_unused = false;
    {
      MutexLock lock(&mutex_);
      has_unused = !unused_.empty();
      status = AppendRefusal();
      if (!status.ok() || HasSpareSpaceLocked()) break;
    }
    status = has_unused ? RetireOldest() : AddSpare();
    if (!status.ok()) break;
  }
  if (storage::IsOutOfSpace(status)) status = GrowCurrent(std::move(status));
  EndMaintenance();
  return status;
}

// Die here: zeros behind the end of the log.
absl::Status LocalReplicator::GrowCurrent(absl::Status no_spare) {
  constexpr int64_t kStepsPerSegment = 256;
  uint64_t number = 0;
  int64_t size = 0, more = 0;
  {
    MutexLock lock(&mutex_);
    number = segments_.back().header.number;
    size = segments_.back().file_bytes;
    more = WholeBlocksOf(std::max(refused_bytes_, options_.segment_bytes / kStepsPerSegment));
    // Without a spare, the writer stays in this segment. It is freed only whole, so it must not grow for ever.
    if (refused_bytes_ == 0 || !spares_.empty() || size + more > 2 * options_.segment_bytes || !AppendRefusal().ok()) return no_spare;
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto file, file_system_->OpenForWrite(PathOf(number), storage::OpenMode::kExisting));
  REPOTXN_RETURN_IF_ERROR(file->Truncate(size));
  REPOTXN_RETURN_IF_ERROR(file->Append(std::string(static_cast<size_t>(more), '\0')));
  if (const absl::Status synced = file->Sync(); !synced.ok()) return PoisonWith(synced);
  MutexLock lock(&mutex_);
  REPOTXN_DCHECK(segments_.back().header.number == number);
  segments_.back().file_bytes += more;
  refused_bytes_ = 0;
  return absl::OkStatus();
}

absl::Status LocalReplicator::GiveUpSpace() {
  BeginMaintenance();
  absl::Status status = ShrinkFiles();
  EndMaintenance();
  return status;
}

// Removes a spare, or else half of what the current segment has left. Die here: neither holds a record.
absl::Status LocalReplicator::ShrinkFiles() {
  std::optional<Spare> spare;
  uint64_t number = 0;
  int64_t size = 0;
  {
    MutexLock lock(&mutex_);
    REPOTXN_RETURN_IF_ERROR(AppendRefusal());
    if (spares_.size() > planned_.segment) {
      spare = std::move(spares_.back());
      spares_.pop_back();
      number = spare->number;
      unused_.push_back(number);
    } else if (planned_.segment == 0) {
      Segment& current = segments_.back();
      number = current.header.number;
      size = current.file_bytes = WholeBlocksOf((planned_.offset + current.file_bytes) / 2);
    } else {
      return absl::OkStatus();
    }
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto file, file_system_->OpenForWrite(PathOf(number), storage::OpenMode::kExisting));
  REPOTXN_RETURN_IF_ERROR(file->Truncate(size));
  return file->Close();
}

// Die here: a file without a valid header, which does not exist for recovery.
absl::Status LocalReplicator::AddSpare() {
  // The attempt alone would fill the disk for everybody else.
  if (file_system_->FreeBytes().value_or(INT64_MAX) < options_.segment_bytes) return storage::ErrnoStatus(ENOSPC, "make a log segment");
  uint64_t number = 0;
  {
    MutexLock lock(&mutex_);
    number = ++number_max_;
  }
  const storage::StorePath path = PathOf(number);
  const absl::Status made = MakeZeroFilled(file_system_, path, options_.segment_bytes);
  if (!made.ok()) {
    // A full disk must not be kept full by half a segment.
    IgnoreBecause(file_system_->Remove(path), "recovery removes it as well");
    return made;
  }
  return TakeAsSpare(number);
}

absl::Status LocalReplicator::TakeAsSpare(uint64_t number) {
  // A name that may vanish must not carry entries: used only after this.
  const absl::Status synced = file_system_->SyncDirectory(options_.directory);
  if (storage::IsFailedSync(synced)) return PoisonWith(synced);
  absl::StatusOr<Spare> spare = synced.ok() ? OpenSpare(number) : synced;
  MutexLock lock(&mutex_);
  if (!spare.ok()) {
    unused_.push_back(number);
    return spare.status();
  }
  spares_.push_back(*std::move(spare));
  return absl::OkStatus();
}

bool LocalReplicator::OldestIsBelow(Lsn lsn) const {
  if (segments_.size() <= 1 || segments_.front().last_lsn > lsn) return false;
  // A segment without a committed group may be the one that is being begun: its predecessor stays
  // until then.
  return segments_[1].header.first_lsn <= committed_ || segments_[1].used_bytes > 0;
}

bool LocalReplicator::HasSegmentsBelow(Lsn lsn) const {
  MutexLock lock(&mutex_);
  return OldestIsBelow(lsn) || !unused_.empty();
}

int64_t LocalReplicator::BytesAbove(Lsn lsn) const {
  MutexLock lock(&mutex_);
  int64_t bytes = 0;
  for (const Segment& segment : segments_) {
    if (segment.last_lsn <= lsn) continue;
    const uint64_t first = segment.header.first_lsn.value();
    const uint64_t entries = segment.last_lsn.value() - first + 1;
    if (entries == 0) continue;  // A segment that was just begun has nothing to apportion.
    const uint64_t above = segment.last_lsn.value() - std::max(lsn.value(), first - 1);
    const double share = static_cast<double>(above) / static_cast<double>(entries);
    bytes += static_cast<int64_t>(static_cast<double>(segment.used_bytes) * share);
  }
  return bytes;
}

// The low-water mark is durable by now [B15]. Die between the steps: the older segments still count
// or are gone one by one; recovery starts at the last segment that begins at or below its base, and
// that one is never among them.
absl::Status LocalReplicator::Applied(Lsn lsn) {
  BeginMaintenance();
  size_t count = 0;
  {
    MutexLock lock(&mutex_);
    while (OldestIsBelow(lsn)) {
      unused_.push_back(segments_.front().header.number);
      segments_.pop_front();
    }
    count = unused_.size();
  }
  absl::Status status;
  for (; count > 0 && status.ok(); --count) status = RetireOldest();
  EndMaintenance();
  return status;
}

absl::Status LocalReplicator::RetireOldest() {
  uint64_t number = 0, spare = 0;
  {
    MutexLock lock(&mutex_);
    number = unused_.front();
    if (!HasSpareSpaceLocked() && number > last_old_file_) spare = ++number_max_;
  }
  const absl::StatusOr<storage::FileInfo> info = file_system_->Stat(PathOf(number));
  if (!absl::IsNotFound(info.status())) REPOTXN_RETURN_IF_ERROR(info.status());
  const bool is_recycled = spare != 0 && info.ok() && info->size == options_.segment_bytes;
  REPOTXN_RETURN_IF_ERROR(is_recycled ? file_system_->Rename(PathOf(number), PathOf(spare))
                                      : storage::RemoveTree(*file_system_, PathOf(number)));
  {
    MutexLock lock(&mutex_);
    unused_.pop_front();
  }
  if (is_recycled) return TakeAsSpare(spare);
  const absl::Status synced = file_system_->SyncDirectory(options_.directory);
  return storage::IsFailedSync(synced) ? PoisonWith(synced) : synced;
}

absl::Status LocalReplicator::RenewFiles() {
  BeginMaintenance();
  const absl::Status replaced = ReplaceSpares();
  EndMaintenance();
  REPOTXN_RETURN_IF_ERROR(replaced);
  return PrepareSpace();
}

absl::Status LocalReplicator::ReplaceSpares() {
  uint64_t last_old = 0;
  {
    MutexLock lock(&mutex_);
    REPOTXN_RETURN_IF_ERROR(AppendRefusal());
    last_old = number_max_;
  }
  REPOTXN_RETURN_IF_ERROR(AddSpare());
  MutexLock lock(&mutex_);
  // The writer may have taken the new file already.
  const bool is_taken = segments_.back().header.number > last_old;
  if (!is_taken && !PlanAnewIn(1)) return absl::AbortedError("too many entries are waiting for the log");
  last_old_file_ = last_old;
  last_old_lsn_ = committed_;
  for (; !spares_.empty() && spares_.front().number <= last_old; spares_.pop_front()) {
    unused_.push_back(spares_.front().number);
  }
  REPOTXN_DCHECK(planned_.segment <= spares_.size());  // L2
  return absl::OkStatus();
}

Renewal LocalReplicator::renewal() const {
  MutexLock lock(&mutex_);
  if (last_old_file_ == 0) return {};
  const auto is_old = [last = last_old_file_](uint64_t number) { return number <= last; };
  const bool has_old_segment = is_old(segments_.front().header.number);
  return {.last_old_file = last_old_file_,
          .last_old_lsn = last_old_lsn_,
          .awaits_entry = has_old_segment && (is_old(segments_.back().header.number) || committed_ <= last_old_lsn_),
          .has_old_files = has_old_segment || std::ranges::any_of(unused_, is_old)};
}

}  // namespace repotxn::wal
