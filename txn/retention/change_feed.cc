// Reading the log for consumers. The contract is in txn/consumers.h, positions are in txn/retention/consumer_table.h.
#include "txn/retention/change_feed.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/ascii.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/retention/entry_changes.h"
#include "txn/retention/log_holds.h"
#include "wal/format/note_fields.h"

namespace repotxn::txn {
namespace {

constexpr size_t kNameBytesMax = 64;
constexpr int kEntriesMax = 10'000;
constexpr int64_t kEntryOverheadBytes = 200;

// About what the entry takes; bounds an answer.
int64_t BytesOf(const ConsumedEntry& entry) {
  size_t bytes = entry.actor.size() + entry.origin.size();
  for (const std::string& option : entry.push_options) bytes += option.size();
  for (const auto& change : entry.catalogue_changes) bytes += change.path.size() + change.old_path.size();
  for (const ConsumedRefChange& change : entry.ref_changes) bytes += change.ref.size() + change.path.size();
  for (const auto& change : entry.file_changes) bytes += change.path.size() + (change.content ? change.content->size() : 0);
  for (const auto& change : entry.key_changes) bytes += change.key.size() + (change.value ? change.value->size() : 0);
  const size_t items = 1 + entry.catalogue_changes.size() + entry.ref_changes.size() + entry.file_changes.size() +
                       entry.key_changes.size() + entry.ref_format_changes.size();
  return static_cast<int64_t>(bytes) + kEntryOverheadBytes * static_cast<int64_t>(items);
}

absl::Status CheckNextOptions(const NextOptions& options) {
  if (options.entries_max < 1 || options.entries_max > kEntriesMax || options.bytes_max < 1) {
    return absl::InvalidArgumentError(
        "invalid read limits: expected entries_max from 1 to 10000 and a positive bytes_max");
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckConsumerName(absl::string_view name) {
  const bool is_good = !name.empty() && name.size() <= kNameBytesMax &&
                       std::all_of(name.begin(), name.end(), [](char c) {
                         return absl::ascii_isalnum(static_cast<unsigned char>(c)) || c == '.' ||
                                c == '_' || c == '-';
                       });
  return is_good ? absl::OkStatus()
                 : absl::InvalidArgumentError(
                       "invalid consumer name: expected 1 to 64 characters from [A-Za-z0-9._-]");
}

absl::StatusOr<wal::LogPosition> ChangeFeed::PositionBefore(wal::Lsn from) {
  const wal::LogPosition mark = wal::LowWaterMark(consumers_->positions());
  if (from == wal::Lsn::Zero() || from > state_->committed_lsn().Next()) {
    return absl::InvalidArgumentError(
        "invalid start LSN: expected 1 to the committed LSN plus one");
  }
  const wal::Lsn before = from.Previous();
  if (before == mark.lsn) return mark;
  if (before < mark.lsn) return absl::OutOfRangeError("entry has been trimmed from the log");
  REPOTXN_ASSIGN_OR_RETURN(const auto cursor, log_->Follow(before));
  REPOTXN_ASSIGN_OR_RETURN(const wal::DecodedEntry entry, cursor->Next());
  return wal::LogPosition{entry.lsn, entry.chain};
}

absl::StatusOr<wal::LogPosition> ChangeFeed::StartPosition(const ConsumerStart& start) {
  if (start.from) return PositionBefore(*start.from);
  return state_->publisher()->committed_position();
}

absl::Status ChangeFeed::CreateConsumer(absl::string_view name, const ConsumerStart& start) {
  REPOTXN_RETURN_IF_ERROR(CheckConsumerName(name));
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const wal::LogPosition position, StartPosition(start));
    absl::Status created = consumers_->Create(name, position, start.large_files);
    if (!WasOvertaken(start, position, created)) return created;
  }
}

bool ChangeFeed::WasOvertaken(const ConsumerStart& start, const wal::LogPosition& position, const absl::Status& created) const {
  return absl::IsOutOfRange(created) && !start.from && position.lsn < state_->committed_lsn();
}

std::vector<ConsumerInfo> ChangeFeed::ListConsumers() {
  const uint64_t committed = state_->committed_lsn().value();
  std::vector<ConsumerInfo> list;
  for (const wal::ConsumerPosition& consumer : consumers_->positions().consumers) {
    if (IsLogHold(consumer)) continue;
    const wal::Lsn lsn = consumer.acknowledged.lsn;
    const bool large_files = consumers_->WantsLargeFiles(consumer.name);
    list.push_back({consumer.name, lsn, consumer.dropped,
                    static_cast<int64_t>(committed - std::min(committed, lsn.value())),
                    BytesHeldBy(lsn, large_files), large_files, wal::IsLost(consumer)});
  }
  return list;
}

int64_t ChangeFeed::BytesHeldBy(wal::Lsn acknowledged, bool large_files) const {
  return log_->BytesAbove(acknowledged) + payloads_->retention()->BytesAbove(acknowledged, large_files);
}

absl::Status ChangeFeed::AcknowledgeEntries(absl::string_view name, wal::Lsn lsn) {
  return consumers_->Acknowledge(name, lsn);
}

absl::Status ChangeFeed::DropConsumer(absl::string_view name) {
  REPOTXN_RETURN_IF_ERROR(consumers_->Remove(name));
  state_->publisher()->WakeWaiters();
  return absl::OkStatus();
}

absl::Status ChangeFeed::InterruptConsumer(absl::string_view name) {
  REPOTXN_RETURN_IF_ERROR(consumers_->Interrupt(name));
  state_->publisher()->WakeWaiters();
  return absl::OkStatus();
}

absl::StatusOr<std::vector<ConsumedEntry>> ChangeFeed::NextEntries(absl::string_view name, const NextOptions& options) {
  REPOTXN_RETURN_IF_ERROR(CheckNextOptions(options));
  wal::LogPosition acknowledged;
  REPOTXN_ASSIGN_OR_RETURN(const std::shared_ptr<ConsumerReader> reader,
                           consumers_->BeginRead(name, &acknowledged));
  std::vector<wal::LogPosition> delivered;
  auto entries = ReadEntries(name, reader.get(), acknowledged.lsn.Next(), options, &delivered);
  if (!entries.ok()) delivered.clear();
  consumers_->EndRead(reader.get(), delivered);
  if (entries.ok() && !entries->empty() && REPOTXN_PLANT("txn.acknowledge_before_delivery")) {
    REPOTXN_RETURN_IF_ERROR(consumers_->Acknowledge(name, entries->back().lsn));
  }
  return entries;
}

absl::StatusOr<bool> ChangeFeed::AwaitEntry(absl::string_view name, ConsumerReader* reader, wal::Lsn lsn,
                                            absl::Duration wait) {
  const absl::Duration until = root_->clock()->Monotonic() + wait;
  while (true) {
    if (reader->is_interrupted.exchange(false)) {
      // Dropped, removed, or the store closes: say so rather than "interrupted".
      REPOTXN_RETURN_IF_ERROR(consumers_->Check(name));
      return absl::CancelledError("consumer wait was interrupted");
    }
    if (state_->committed_lsn() >= lsn) return true;
    const absl::Duration left = until - root_->clock()->Monotonic();
    if (left <= absl::ZeroDuration()) return false;
    switch (state_->publisher()->AwaitChange(lsn, left, reader->is_interrupted)) {
      case Publisher::Wake::kChanged: break;
      case Publisher::Wake::kTimedOut: return state_->committed_lsn() >= lsn;
      case Publisher::Wake::kFailed:
        return absl::UnavailableError("store no longer accepts writes");
    }
  }
}

absl::StatusOr<std::vector<ConsumedEntry>> ChangeFeed::ReadEntries(absl::string_view name, ConsumerReader* reader,
                                                                   wal::Lsn from, const NextOptions& options,
                                                                   std::vector<wal::LogPosition>* delivered) {
  std::vector<ConsumedEntry> entries;
  REPOTXN_ASSIGN_OR_RETURN(const bool is_there, AwaitEntry(name, reader, from, options.wait));
  if (!is_there) return entries;
  if (reader->cursor == nullptr || reader->cursor_at != from) {
    REPOTXN_ASSIGN_OR_RETURN(reader->cursor, log_->Follow(from));
    reader->cursor_at = from;
  }
  // Never beyond what is committed: the log may hold entries that are not visible yet.
  const wal::Lsn committed = state_->committed_lsn();
  const bool large_files = consumers_->WantsLargeFiles(name);
  int64_t bytes = 0;
  while (reader->cursor_at <= committed && static_cast<int>(entries.size()) < options.entries_max &&
         bytes < options.bytes_max) {
    auto entry = reader->cursor->Next();
    if (!entry.ok()) {
      reader->cursor = nullptr;
      // Trimmed under our eyes: it has been dropped, which says more.
      REPOTXN_RETURN_IF_ERROR(consumers_->Check(name));
      return entry.status();
    }
    reader->cursor_at = entry->lsn.Next();
    REPOTXN_ASSIGN_OR_RETURN(ConsumedEntry consumed, Consume(*entry, large_files));
    bytes += BytesOf(consumed);
    entries.push_back(std::move(consumed));
    delivered->push_back({entry->lsn, entry->chain});
  }
  // A consumer that was dropped meanwhile may have lost content.
  if (large_files) REPOTXN_RETURN_IF_ERROR(consumers_->Check(name));
  return entries;
}

absl::StatusOr<ConsumedEntry> ChangeFeed::Consume(const wal::DecodedEntry& entry, bool large_files) {
  static_assert(wal::kNoteFields == 9, "Decide what consumers see of the new field.");
  const wal::Manifest& manifest = entry.manifest;
  ConsumedEntry consumed;
  consumed.lsn = entry.lsn;
  consumed.incarnation = root_->IncarnationOfEntry(entry.epoch);
  consumed.transaction_id = entry.transaction_id;
  consumed.created_at = manifest.created_at;
  consumed.actor = manifest.note.actor;
  consumed.origin = manifest.note.origin;
  consumed.push_options = manifest.note.push_options;
  consumed.catalogue_changes = DecodeCatalogueChanges(manifest);
  for (const wal::RefFormatChange& change : manifest.note.ref_formats) {
    consumed.ref_format_changes.push_back({change.id, change.format});
  }
  const auto read = [&](const wal::PayloadFile& file) -> absl::StatusOr<std::optional<std::string>> {
    if (!large_files) return std::nullopt;
    auto content = payloads_->store()->Read(entry.transaction_id, file);
    if (absl::IsNotFound(content.status())) return std::nullopt;
    REPOTXN_RETURN_IF_ERROR(content.status());
    return *std::move(content);
  };
  REPOTXN_ASSIGN_OR_RETURN(consumed.file_changes, DecodeFileChanges(manifest, read));
  REPOTXN_ASSIGN_OR_RETURN(consumed.key_changes, DecodeKeyChanges(manifest));
  std::map<RepositoryId, std::string> paths;
  for (const ConsumedCatalogueChange& change : consumed.catalogue_changes) {
    using enum ConsumedCatalogueChange::Kind;
    if (change.kind == kCreated || change.kind == kAdopted || change.kind == kUndeleted || change.kind == kMoved)
      paths[change.repository] = change.path;
  }
  const ScopedSnapshot snapshot(state_->registry());
  for (const wal::RefChange& change : manifest.note.ref_changes) {
    ConsumedRefChange ref;
    ref.repository = change.id;
    ref.ref = change.name;
    REPOTXN_ASSIGN_OR_RETURN(ref.old_value, refs::RefValue::FromLogged(change.old_value));
    REPOTXN_ASSIGN_OR_RETURN(ref.new_value, refs::RefValue::FromLogged(change.new_value));
    if (const auto known = paths.find(change.id); known != paths.end()) {
      ref.path = known->second;
    } else {
      auto row = state_->Describe(change.id, snapshot.lsn());
      if (!row.ok() && !absl::IsNotFound(row.status())) return row.status();
      ref.path = row.ok() ? row->path : "";
      paths.emplace(change.id, ref.path);
    }
    consumed.ref_changes.push_back(std::move(ref));
  }
  return consumed;
}

bool ChangeFeed::IsConsumerLagging(const wal::ConsumerPosition& consumer, bool large_files) const {
  if (IsLogHold(consumer)) return false;
  return BytesHeldBy(consumer.acknowledged.lsn, large_files) > root_->options().consumer_bytes_max;
}

}  // namespace repotxn::txn
