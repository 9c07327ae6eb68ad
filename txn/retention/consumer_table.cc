#include "txn/retention/consumer_table.h"

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/base/status_payload.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"

namespace repotxn::txn {
namespace {

// Every program has started by then. Without an end, one that makes up new names would fail for ever.
constexpr absl::Duration kLossPresumedFor = absl::Hours(7 * 24);

constexpr absl::string_view kAcknowledgedUrl = "repotxn/acknowledged_lsn";

absl::Status Dropped(const wal::ConsumerPosition& consumer) {
  absl::Status status = absl::OutOfRangeError(
      wal::IsLost(consumer) ? "consumer may have missed entries, because the store was copied, restored or rebuilt: drop it, "
                              "and create it again"
                            : "consumer exceeded its lag limit and was dropped");
  storage::SetPayloadText(status, kAcknowledgedUrl, absl::StrCat(consumer.acknowledged.lsn.value()));
  return status;
}

}  // namespace

ConsumerTable::ConsumerTable(storage::MetadataStore* metadata, wal::Positions stored)
    : metadata_(metadata), positions_(std::move(stored)) {}

absl::StatusOr<wal::Positions> ConsumerTable::Load(storage::MetadataStore* metadata) {
  const auto stored = metadata->Get(kPositionsKey);
  if (absl::IsNotFound(stored.status())) return wal::Positions();
  if (!stored.ok()) return stored.status();
  return wal::DecodePositions(*stored);
}

wal::Positions ConsumerTable::positions() const {
  const storage::MutexLock lock(&mutex_);
  return positions_;
}

absl::Status ConsumerTable::LoadOptions() {
  std::set<std::string> names;
  REPOTXN_RETURN_IF_ERROR(metadata_->Scan(kLargeFilesPrefix, storage::PrefixEnd(kLargeFilesPrefix),
                                          [&](absl::string_view key, absl::string_view) {
                                            names.emplace(key.substr(kLargeFilesPrefix.size()));
                                            return true;
                                          }));
  const storage::MutexLock lock(&mutex_);
  large_files_ = std::move(names);
  return absl::OkStatus();
}

bool ConsumerTable::WantsLargeFiles(absl::string_view name) const {
  const storage::MutexLock lock(&mutex_);
  return large_files_.contains(std::string(name));
}

wal::Lsn ConsumerTable::FilesMarkOf(const wal::Positions& positions) const {
  wal::Lsn mark = wal::Lsn::Max();
  for (const wal::ConsumerPosition& consumer : positions.consumers) {
    if (!consumer.dropped && large_files_.contains(consumer.name)) mark = std::min(mark, consumer.acknowledged.lsn);
  }
  return mark;
}

wal::Lsn ConsumerTable::FilesMark() const {
  const storage::MutexLock lock(&mutex_);
  return FilesMarkOf(positions_);
}

wal::Lsn ConsumerTable::DurableFilesMark() const {
  const storage::MutexLock lock(&mutex_);
  return durable_files_mark_;
}

absl::Status ConsumerTable::Write(wal::Positions next, storage::MetadataSync sync, storage::MetadataBatch batch) {
  batch.Put(kPositionsKey, wal::EncodePositions(next));
  // The log cannot restore the positions, so they must not stay where damage would look like a torn write.
  const bool needs_flush = sync == storage::MetadataSync::kSynced &&
                           (batch.edits().size() > 1 || batch.edits().back().value != flushed_);
  REPOTXN_RETURN_IF_ERROR(metadata_->Write(batch, sync));
  if (sync == storage::MetadataSync::kSynced) durable_files_mark_ = FilesMarkOf(next);
  if (needs_flush) {
    const absl::Status flushed = metadata_->Flush();
    if (flushed.ok()) flushed_ = batch.edits().back().value;
    // The batch is durable, and resuming flushes too. On a full disk the log has to be truncated first.
    if (!metadata_->CanResume()) REPOTXN_RETURN_IF_ERROR(flushed);
  }
  positions_ = std::move(next);
  return absl::OkStatus();
}

absl::Status ConsumerTable::Create(absl::string_view name, const wal::LogPosition& acknowledged, bool large_files) {
  const storage::MutexLock lock(&mutex_);
  if (is_closed_) return absl::UnavailableError("store is closing");
  if (wal::FindConsumer(positions_, name) != nullptr) {
    return absl::AlreadyExistsError("a consumer with this name already exists");
  }
  if (acknowledged.lsn < wal::LowWaterMark(positions_).lsn) {
    return absl::OutOfRangeError("entry has been trimmed from the log");
  }
  wal::Positions next = positions_;
  REPOTXN_RETURN_IF_ERROR(wal::Acknowledge(&next, name, acknowledged));
  storage::MetadataBatch batch;
  if (large_files) {
    large_files_.emplace(name);
    batch.Put(absl::StrCat(kLargeFilesPrefix, name), "");
  } else {
    large_files_.erase(std::string(name));
    batch.Delete(absl::StrCat(kLargeFilesPrefix, name));
  }
  return Write(std::move(next), storage::MetadataSync::kSynced, std::move(batch));
}

absl::StatusOr<bool> ConsumerTable::IsLossPresumed(absl::string_view key, absl::Time now) {
  const absl::StatusOr<std::string> mark = metadata_->Get(key);
  if (absl::IsNotFound(mark.status())) return false;
  REPOTXN_RETURN_IF_ERROR(mark.status());
  storage::MetadataBatch batch;
  int64_t since = 0;
  const bool has_begun = absl::SimpleAtoi(*mark, &since);
  if (has_begun && now < absl::FromUnixSeconds(since) + kLossPresumedFor) return true;
  if (has_begun) {
    batch.Delete(key);
  } else {
    batch.Put(key, absl::StrCat(absl::ToUnixSeconds(now)));
  }
  REPOTXN_RETURN_IF_ERROR(Write(positions_, storage::MetadataSync::kSynced, std::move(batch)));
  return !has_begun;
}

absl::Status ConsumerTable::PresumeLoss() {
  storage::MetadataBatch batch;
  batch.Put(kLostConsumersPrefix, "");
  return WriteDurably(std::move(batch));
}

absl::StatusOr<bool> ConsumerTable::CreateIfPresumedLost(absl::string_view name, bool is_replicated, absl::Time now) {
  const storage::MutexLock lock(&mutex_);
  if (is_closed_) return false;
  REPOTXN_ASSIGN_OR_RETURN(bool is_presumed, IsLossPresumed(kRestoredConsumersKey, now));
  if (!is_replicated) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_presumed_here, IsLossPresumed(kLostConsumersPrefix, now));
    is_presumed |= is_presumed_here;
  }
  if (!is_presumed || wal::FindConsumer(positions_, name) != nullptr) return false;
  const absl::Status told = metadata_->Get(absl::StrCat(kLostConsumersPrefix, name)).status();
  if (told.ok()) return false;
  if (!absl::IsNotFound(told)) return told;
  wal::Positions next = positions_;
  wal::AddLostConsumer(&next, name, wal::Lsn::Zero());
  if (next == positions_) return false;
  REPOTXN_RETURN_IF_ERROR(Write(std::move(next), storage::MetadataSync::kSynced));
  return true;
}

absl::Status ConsumerTable::Remove(absl::string_view name) {
  const storage::MutexLock lock(&mutex_);
  if (is_closed_) return absl::UnavailableError("store is closing");
  wal::Positions next = positions_;
  REPOTXN_RETURN_IF_ERROR(wal::RemoveConsumer(&next, name));
  storage::MetadataBatch batch;
  batch.Delete(absl::StrCat(kLargeFilesPrefix, name));
  // Whoever removes a consumer knows that its next one starts anew.
  if (metadata_->Get(kLostConsumersPrefix).ok() || metadata_->Get(kRestoredConsumersKey).ok())
    batch.Put(absl::StrCat(kLostConsumersPrefix, name), "");
  REPOTXN_RETURN_IF_ERROR(Write(std::move(next), storage::MetadataSync::kSynced, std::move(batch)));
  large_files_.erase(std::string(name));
  ResetReader(name);
  return absl::OkStatus();
}

void ConsumerTable::ResetReader(absl::string_view name) {
  const auto reader = readers_.find(std::string(name));
  if (reader == readers_.end()) return;
  reader->second->is_interrupted = true;
  readers_.erase(reader);
}

std::optional<wal::ConsumerPosition> ConsumerTable::Find(absl::string_view name) const {
  const storage::MutexLock lock(&mutex_);
  const wal::ConsumerPosition* found = wal::FindConsumer(positions_, name);
  return found == nullptr ? std::nullopt : std::optional(*found);
}

absl::Status ConsumerTable::Advance(absl::string_view name, const wal::LogPosition& acknowledged) {
  const storage::MutexLock lock(&mutex_);
  if (is_closed_) return absl::UnavailableError("store is closing");
  const wal::ConsumerPosition* found = wal::FindConsumer(positions_, name);
  if (found == nullptr || found->dropped || acknowledged.lsn <= found->acknowledged.lsn) return absl::OkStatus();
  wal::Positions next = positions_;
  REPOTXN_RETURN_IF_ERROR(wal::Acknowledge(&next, name, acknowledged));
  return Write(std::move(next), storage::MetadataSync::kUnsynced);
}

absl::Status ConsumerTable::Replace(const wal::ConsumerPosition& consumer, const Replacement& how,
                                    storage::MetadataBatch batch) {
  const storage::MutexLock lock(&mutex_);
  if (is_closed_) return absl::UnavailableError("store is closing");
  if (!consumer.dropped && !how.is_retained && consumer.acknowledged.lsn < wal::LowWaterMark(positions_).lsn) {
    return absl::OutOfRangeError("entry has been trimmed from the log");
  }
  const wal::ConsumerPosition* old = wal::FindConsumer(positions_, consumer.name);
  const bool resets = consumer.dropped || (old != nullptr && consumer.acknowledged.lsn < old->acknowledged.lsn);
  wal::Positions next = positions_;
  std::erase_if(next.consumers, [&](const auto& each) { return each.name == consumer.name || each.name == how.former; });
  REPOTXN_RETURN_IF_ERROR(wal::Acknowledge(&next, consumer.name, consumer.acknowledged));
  wal::DropConsumers(&next, [&](const auto& each) { return consumer.dropped && each.name == consumer.name; });
  if (how.large_files) {
    large_files_.insert(consumer.name);
    batch.Put(absl::StrCat(kLargeFilesPrefix, consumer.name), "");
  } else {
    large_files_.erase(consumer.name);
    batch.Delete(absl::StrCat(kLargeFilesPrefix, consumer.name));
  }
  REPOTXN_RETURN_IF_ERROR(Write(std::move(next), storage::MetadataSync::kSynced, std::move(batch)));
  ResetReader(how.former);
  if (resets) ResetReader(consumer.name);
  return absl::OkStatus();
}

absl::Status ConsumerTable::WriteDurably(storage::MetadataBatch batch) {
  const storage::MutexLock lock(&mutex_);
  if (is_closed_) return absl::UnavailableError("store is closing");
  return Write(positions_, storage::MetadataSync::kSynced, std::move(batch));
}

absl::StatusOr<std::shared_ptr<ConsumerReader>> ConsumerTable::Usable(absl::string_view name) {
  if (is_closed_) return absl::UnavailableError("store is closing");
  const wal::ConsumerPosition* found = wal::FindConsumer(positions_, name);
  if (found == nullptr) return absl::NotFoundError("no such consumer");
  if (found->dropped) return Dropped(*found);
  std::shared_ptr<ConsumerReader>& reader = readers_[found->name];
  if (reader == nullptr) reader = std::make_shared<ConsumerReader>();
  return reader;
}

absl::Status ConsumerTable::Acknowledge(absl::string_view name, wal::Lsn lsn) {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_ASSIGN_OR_RETURN(const std::shared_ptr<ConsumerReader> reader, Usable(name));
  if (lsn <= wal::FindConsumer(positions_, name)->acknowledged.lsn) return absl::OkStatus();  // I3
  std::deque<wal::LogPosition>& delivered = reader->delivered;
  if (delivered.empty() || lsn > delivered.back().lsn) {
    return absl::FailedPreconditionError("entry has not been delivered to this consumer");
  }
  REPOTXN_DCHECK(lsn >= delivered.front().lsn);
  const size_t index = static_cast<size_t>(lsn.value() - delivered.front().lsn.value());
  wal::Positions next = positions_;
  REPOTXN_RETURN_IF_ERROR(wal::Acknowledge(&next, name, delivered[index]));
  REPOTXN_RETURN_IF_ERROR(Write(std::move(next), storage::MetadataSync::kUnsynced));
  delivered.erase(delivered.begin(), delivered.begin() + static_cast<std::ptrdiff_t>(index) + 1);
  return absl::OkStatus();
}

absl::StatusOr<std::shared_ptr<ConsumerReader>> ConsumerTable::BeginRead(absl::string_view name,
                                                                         wal::LogPosition* acknowledged) {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_ASSIGN_OR_RETURN(std::shared_ptr<ConsumerReader> reader, Usable(name));
  if (reader->is_taken) {
    return absl::FailedPreconditionError("another call is already reading for this consumer");
  }
  reader->is_taken = true;
  *acknowledged = wal::FindConsumer(positions_, name)->acknowledged;
  return reader;
}

void ConsumerTable::EndRead(ConsumerReader* reader, const std::vector<wal::LogPosition>& delivered) {
  const storage::MutexLock lock(&mutex_);
  reader->is_taken = false;
  for (const wal::LogPosition& position : delivered) {
    std::deque<wal::LogPosition>& known = reader->delivered;
    // Acknowledged while the reader was out, or delivered before.
    if (!known.empty() && position.lsn <= known.back().lsn) continue;
    // Another node has acknowledged the entries in between.
    if (!known.empty() && position.lsn != known.back().lsn.Next()) known.clear();
    known.push_back(position);
  }
}

absl::Status ConsumerTable::Check(absl::string_view name) {
  const storage::MutexLock lock(&mutex_);
  return Usable(name).status();
}

absl::Status ConsumerTable::Interrupt(absl::string_view name) {
  const storage::MutexLock lock(&mutex_);
  const wal::ConsumerPosition* found = wal::FindConsumer(positions_, name);
  if (found == nullptr) return absl::NotFoundError("no such consumer");
  std::shared_ptr<ConsumerReader>& reader = readers_[found->name];
  if (reader == nullptr) reader = std::make_shared<ConsumerReader>();
  reader->is_interrupted = true;
  return absl::OkStatus();
}

absl::StatusOr<wal::LogPosition> ConsumerTable::AdvanceApplied(const wal::LogPosition& applied,
                                                               storage::MetadataBatch batch) {
  const storage::MutexLock lock(&mutex_);
  wal::Positions next = positions_;
  next.applied = applied;
  REPOTXN_RETURN_IF_ERROR(Write(std::move(next), storage::MetadataSync::kSynced, std::move(batch)));
  return wal::LowWaterMark(positions_);
}

absl::StatusOr<wal::LogPosition> ConsumerTable::SyncMark(
    absl::FunctionRef<bool(const wal::ConsumerPosition&, bool large_files)> lags) {
  const storage::MutexLock lock(&mutex_);
  wal::Positions next = positions_;
  const std::vector<std::string> dropped = wal::DropConsumers(
      &next, [&](const wal::ConsumerPosition& consumer) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
        return lags(consumer, large_files_.contains(consumer.name));
      });
  if (REPOTXN_PLANT("txn.low_water_from_memory")) {
    positions_ = std::move(next);
  } else {
    REPOTXN_RETURN_IF_ERROR(Write(std::move(next), storage::MetadataSync::kSynced));  // I1
  }
  for (const std::string& name : dropped) {
    storage::LogWarning(absl::StrCat("consumer ", name, " exceeded its lag limit and was dropped"));
    if (const auto reader = readers_.find(name); reader != readers_.end()) {
      reader->second->is_interrupted = true;
    }
  }
  return wal::LowWaterMark(positions_);
}

void ConsumerTable::Close() {
  const storage::MutexLock lock(&mutex_);
  is_closed_ = true;
  for (const auto& [name, reader] : readers_) reader->is_interrupted = true;
}

}  // namespace repotxn::txn
