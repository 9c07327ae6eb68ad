#include "wal/log/local_replicator.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/log.h"
#include "storage/random.h"
#include "storage/status_macros.h"
#include "wal/format/segment_window.h"
#include "wal/log/payload_store.h"

namespace repotxn::wal {
namespace {

using storage::MutexLock;
using storage::StorePath;

constexpr int kSpareSegmentsMax = 64;
constexpr int64_t kCursorReadBytes = 64 << 10;

}  // namespace

// Reads segments record by record. A segment may be retired under it and written anew; then its
// salt is another, the record does not match, and the look at what is retained tells that from
// damage.
class LocalReplicator::Cursor : public EntryCursor {
 public:
  Cursor(LocalReplicator* replicator, Lsn from) : replicator_(replicator), next_(from) {}

  absl::StatusOr<DecodedEntry> Next() override {
    std::string bytes;
    REPOTXN_ASSIGN_OR_RETURN(const EntryHeader header, NextBytes(&bytes));
    absl::StatusOr<DecodedEntry> entry =
        PayloadStore(replicator_->file_system_, replicator_->options_.payload_directory).Decode(header, bytes);
    if (entry.ok()) return entry;
    next_ = header.lsn;
    return Again(entry.status());
  }

  // The next entry as it is; `bytes` gets all of it.
  absl::StatusOr<EntryHeader> NextBytes(std::string* bytes) {
    const absl::Status located = Locate();
    absl::StatusOr<EntryHeader> header = located.ok() ? ReadHere(bytes) : located;
    if (header.ok()) {
      next_ = next_.Next();
      return header;
    }
    return Again(header.status());
  }

 private:
  // What to say instead of an entry; the next call begins at a segment's start again.
  absl::Status Again(const absl::Status& why) {
    ahead_.reset();
    file_ = nullptr;
    return replicator_->retained_from() > next_ ? Trimmed() : why;
  }
  static absl::Status Trimmed() {
    return absl::OutOfRangeError("entry has been trimmed from the log");
  }

  // Opens the segment that holds next_, unless it is open.
  absl::Status Locate() {
    SegmentHeader header;
    int64_t used_bytes = 0;
    Lsn last;
    {
      MutexLock lock(&replicator_->mutex_);
      if (next_ > replicator_->committed_) {
        return absl::OutOfRangeError("cannot read past the last committed entry");
      }
      const Segment* const segment = replicator_->SegmentHolding(next_);
      if (segment == nullptr) return Trimmed();
      header = segment->header;
      used_bytes = segment->used_bytes;
      last = segment->last_lsn;
    }
    if (file_ == nullptr || header.number != number_) {
      number_ = header.number;
      salt_ = header.salt;
      offset_ = kSegmentHeaderBytes;
      ahead_.reset();
      REPOTXN_ASSIGN_OR_RETURN(file_, replicator_->file_system_->OpenForRead(replicator_->PathOf(number_)));
    }
    if (!ahead_ || next_ > ahead_last_) {
      ahead_.emplace(file_.get(), used_bytes, kCursorReadBytes);
      ahead_last_ = last;
    }
    return absl::OkStatus();
  }

  absl::StatusOr<EntryHeader> ReadHere(std::string* bytes) {
    while (true) {
      REPOTXN_ASSIGN_OR_RETURN(const RecordAt record, ReadRecordAt(*ahead_, salt_, offset_));
      if (record.kind == RecordAt::Kind::kNone) return absl::DataLossError("log entry is damaged");
      const bool is_wanted = record.kind == RecordAt::Kind::kEntry && record.entry.lsn >= next_;
      if (is_wanted) break;
      offset_ += record.record_bytes;
    }
    REPOTXN_ASSIGN_OR_RETURN(const EntryHeader header,
                             ReadEntryRecord(*ahead_, salt_, offset_, next_, bytes));
    offset_ += EntryRecordBytes(header.body_bytes, header.dropped_bytes);
    return header;
  }

  LocalReplicator* const replicator_;
  Lsn next_;
  uint64_t number_ = 0;
  uint64_t salt_ = 0;
  int64_t offset_ = 0;
  std::unique_ptr<storage::ReadableFile> file_;
  // As much of it as was committed when there was nothing left to be read.
  std::optional<ReadAhead> ahead_;
  Lsn ahead_last_;  // Its last entry, which an empty group may follow.
};

class LocalReplicator::BytesCursor : public EntryBytesCursor {
 public:
  BytesCursor(LocalReplicator* replicator, Lsn from) : cursor_(replicator, from) {}
  absl::StatusOr<std::string> Next() override {
    std::string bytes;
    REPOTXN_RETURN_IF_ERROR(cursor_.NextBytes(&bytes).status());
    return bytes;
  }

 private:
  Cursor cursor_;
};

absl::StatusOr<std::unique_ptr<LocalReplicator>> LocalReplicator::Create(
    storage::FileSystem* file_system, const LogPosition& base, Options options) {
  if (options.segment_bytes < kSegmentBytesMin || options.segment_bytes > kSegmentBytesMax ||
      options.segment_bytes % kSegmentHeaderBytes != 0) {
    return absl::InvalidArgumentError(
        "segment size is out of range: expected a multiple of 4 KiB from 64 KiB to 1 GiB");
  }
  if (options.spare_segments < 1 || options.spare_segments > kSpareSegmentsMax) {
    return absl::InvalidArgumentError("number of spare segments is out of range: expected 1 to 64");
  }
  if (!options.random_salt) {
    options.random_salt = [] { return storage::NextUint64(*storage::SystemRandom()); };
  }
  return std::unique_ptr<LocalReplicator>(
      new LocalReplicator(file_system, base, std::move(options)));
}

LocalReplicator::LocalReplicator(storage::FileSystem* file_system, const LogPosition& base,
                                 Options options)
    : file_system_(file_system), base_(base), options_(std::move(options)) {}

LocalReplicator::~LocalReplicator() = default;

StorePath LocalReplicator::PathOf(uint64_t number) const {
  const std::string name = SegmentFileName(number);
  return options_.directory / name;
}

absl::StatusOr<LocalReplicator::Spare> LocalReplicator::OpenSpare(uint64_t number) {
  Spare spare;
  spare.number = number;
  REPOTXN_ASSIGN_OR_RETURN(spare.file, file_system_->OpenLog(PathOf(number)));
  return spare;
}

absl::StatusOr<LogTail> LocalReplicator::Acquire() {
  {
    MutexLock lock(&mutex_);
    if (acquired_ || !poison_.ok()) {
      return absl::FailedPreconditionError("log was already acquired");
    }
  }
  RecoveryOptions options;
  options.directory = options_.directory;
  options.segment_bytes = options_.segment_bytes;
  options.spare_segments = options_.spare_segments;
  options.random_salt = options_.random_salt;
  options.durable = options_.durable;
  options.checks = options_.checks;
  options.keeps_full_segments = true;
  REPOTXN_ASSIGN_OR_RETURN(RecoveredLog recovered, RecoverLog(file_system_, base_, options));
  REPOTXN_ASSIGN_OR_RETURN(Spare current, OpenSpare(recovered.header.number));
  std::deque<Spare> spares;
  for (const uint64_t number : recovered.spares) {
    REPOTXN_ASSIGN_OR_RETURN(Spare spare, OpenSpare(number));
    spares.push_back(std::move(spare));
  }
  return Adopt(std::move(recovered), std::move(current.file), std::move(spares));
}

LogTail LocalReplicator::Adopt(RecoveredLog recovered, std::unique_ptr<storage::WritableFile> file,
                               std::deque<Spare> spares) {
  current_ = recovered.header;
  file_ = std::move(file);
  file_bytes_ = recovered.file_bytes;
  end_offset_ = recovered.end_offset;
  ordinal_ = recovered.groups;
  written_ = recovered.end;
  Segment segment;
  segment.header = recovered.header;
  segment.file_bytes = recovered.file_bytes;
  segment.used_bytes = recovered.end_offset;
  segment.last_lsn = recovered.end.lsn;
  for (const ScannedEntry& entry : recovered.entries) {
    segment.ids.push_back(entry.transaction_id);
  }
  MutexLock lock(&mutex_);
  for (const ScannedFile& kept : recovered.kept) {
    Segment& full = segments_.emplace_back();
    full.header = *kept.header;
    full.file_bytes = kept.size;
    full.used_bytes = kept.scan.end_offset;
    full.last_lsn = kept.scan.next_lsn.Previous();
    for (const ScannedEntry& entry : kept.scan.entries) full.ids.push_back(entry.transaction_id);
  }
  segments_.push_back(std::move(segment));
  spares_ = std::move(spares);
  number_max_ = recovered.number_max;
  planned_ = Place{0, recovered.end_offset};
  committed_ = recovered.end.lsn;
  torn_bytes_ = recovered.torn_bytes;
  acquired_ = true;
  return LogTail{recovered.end.lsn, recovered.end.chain, recovered.header.epoch};
}

absl::Status LocalReplicator::Release() {
  std::string mark;
  {
    MutexLock lock(&mutex_);
    if (!acquired_) return absl::FailedPreconditionError("log was not acquired");
    if (std::exchange(released_, true) || is_appending_ || maintenance_ || !poison_.ok()) return absl::OkStatus();
    // No group can begin any more, so the members of the appending thread are ours.
    REPOTXN_DCHECK(!header_pending_);
    mark = EncodeEndMark(current_, end_offset_);
    if (end_offset_ + std::ssize(mark) > segments_.back().file_bytes) return absl::OkStatus();
  }
  absl::Status marked = file_->WriteAt(end_offset_, mark);
  if (marked.ok()) marked = file_->Sync();
  // The mark only saves time, so the rest of the close must not depend on it.
  if (!marked.ok()) storage::LogWarning(absl::StrCat("cannot mark the end of the log: ", marked.message()));
  return absl::OkStatus();
}

absl::Status LocalReplicator::StagePayload(const TransactionId& /*id*/,
                                           absl::Span<const PayloadFile> /*files*/) {
  return absl::OkStatus();  // Staging synced them here, and there is no other node.
}

absl::Status LocalReplicator::AppendRefusal() const {
  if (!poison_.ok()) return poison_;
  if (!acquired_ || released_) return absl::UnavailableError("log is not owned");
  return absl::OkStatus();
}

absl::Status LocalReplicator::PoisonWith(const absl::Status& why) {
  MutexLock lock(&mutex_);
  if (poison_.ok()) {
    poison_ = absl::UnavailableError("log is poisoned: a write or sync failed");
    REPOTXN_PROBE("wal.poisoned");
  }
  return why;
}

std::optional<Lsn> LocalReplicator::Segment::Find(const TransactionId& id) {
  for (; indexed < ids.size(); ++indexed) index.emplace(ids[indexed], Lsn(header.first_lsn.value() + indexed));
  const auto found = index.find(id);
  return found == index.end() ? std::nullopt : std::optional<Lsn>(found->second);
}

absl::StatusOr<Resolution> LocalReplicator::Resolve(const TransactionId& id) {
  MutexLock lock(&mutex_);
  if (!acquired_) return absl::FailedPreconditionError("log was not acquired");
  for (auto segment = segments_.rbegin(); segment != segments_.rend(); ++segment) {
    if (const auto found = segment->Find(id)) return Resolution{ProposalState::kCommitted, *found};
  }
  if (unknown_.contains(id)) return Resolution{ProposalState::kUnknown, Lsn::Zero()};
  return Resolution{ProposalState::kNotCommitted, Lsn::Zero()};
}

const LocalReplicator::Segment* LocalReplicator::SegmentHolding(Lsn lsn) const {
  for (auto segment = segments_.rbegin(); segment != segments_.rend(); ++segment) {
    if (segment->header.first_lsn <= lsn) return &*segment;
  }
  return nullptr;
}

absl::StatusOr<std::unique_ptr<EntryCursor>> LocalReplicator::Follow(Lsn from) {
  MutexLock lock(&mutex_);
  if (!acquired_) return absl::FailedPreconditionError("log was not acquired");
  if (SegmentHolding(from) == nullptr) {
    return absl::OutOfRangeError("entry has been trimmed from the log");
  }
  return std::unique_ptr<EntryCursor>(std::make_unique<Cursor>(this, from));
}

absl::StatusOr<std::unique_ptr<EntryBytesCursor>> LocalReplicator::FollowBytes(Lsn from) {
  REPOTXN_RETURN_IF_ERROR(Follow(from).status());
  return std::unique_ptr<EntryBytesCursor>(std::make_unique<BytesCursor>(this, from));
}

absl::Status LocalReplicator::ReadBarrier() {
  MutexLock lock(&mutex_);
  return AppendRefusal();
}

int64_t LocalReplicator::torn_bytes() const {
  MutexLock lock(&mutex_);
  return torn_bytes_;
}

Lsn LocalReplicator::retained_from() const {
  MutexLock lock(&mutex_);
  return segments_.empty() ? base_.lsn.Next() : segments_.front().header.first_lsn;
}

LogPosition LocalReplicator::retained_behind() const {
  MutexLock lock(&mutex_);
  if (segments_.empty()) return base_;
  const SegmentHeader& oldest = segments_.front().header;
  return LogPosition{oldest.first_lsn.Previous(), oldest.previous_chain};
}

}  // namespace repotxn::wal
