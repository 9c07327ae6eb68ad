#include "services/restore/log_replay.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/base/checksum.h"
#include "storage/clock.h"
#include "storage/random.h"
#include "storage/status_macros.h"
#include "txn/commit/feature_level.h"
#include "txn/format/layout.h"
#include "txn/format/store_file.h"
#include "wal/format/manifest_codec.h"
#include "wal/log/payload_store.h"
#include "wal/log/recovery.h"

namespace repotxn::txn::backup {
namespace {

constexpr int64_t kReplayBatchBytes = 32 << 20;
// About what an entry takes in memory beyond its manifest.
constexpr int64_t kReplayedEntryOverheadBytes = 1 << 10;
constexpr int64_t kReplayGroupBytes = 256 << 10;

}  // namespace

absl::Status LogReplay::StartLog() {
  has_log_ = true;
  REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*store_, layout::Log()));
  return wal::BeginLogBehind(store_, layout::Log(), applied_,
                             storage::NextUint64(*storage::SystemRandom()));
}

absl::Status LogReplay::OpenLog() {
  log_.reset();
  if (!has_log_) REPOTXN_RETURN_IF_ERROR(StartLog());
  wal::LocalReplicator::Options options;
  options.segment_bytes = segment_bytes_;
  REPOTXN_ASSIGN_OR_RETURN(log_, wal::LocalReplicator::Create(store_, applied_, options));
  return log_->Acquire().status();
}

absl::StatusOr<wal::PreparedEntry> LogReplay::Prepare(const wal::Manifest& manifest) {
  std::string body = wal::EncodeManifest(manifest);
  pending_bytes_ += std::ssize(body) + kReplayedEntryOverheadBytes;
  const TransactionId& id = manifest.transaction_id;
  if (std::ssize(body) <= wal::kManifestInlineBytesMax) {
    return wal::PrepareEncodedEntry(id, std::move(body));
  }
  wal::PayloadFile file{0, std::ssize(body), storage::Sha256(body), ""};
  for (const wal::PayloadFile& other : wal::PayloadFilesOf(manifest)) {
    file.index = std::max(file.index, other.index + 1);
  }
  const storage::StorePath path = wal::PayloadPath(layout::Payload(), id, file.index);
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*store_, path.Parent()));
  REPOTXN_RETURN_IF_ERROR(storage::WriteFile(*store_, path, body));
  return wal::PreparePayloadEntry(id, file);
}

void LogReplay::RequireLevel(wal::FormatLevel level) {
  level_ = std::max(level_, level);
  feature_level_ = std::max(feature_level_, level);
}

absl::Status LogReplay::WriteFeatureLevel() {
  const wal::FormatLevel level = std::exchange(feature_level_, wal::kBaseFormatLevel);
  if (level_ < wal::kCompactFormatLevel || level == wal::kBaseFormatLevel) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(
      const auto metadata,
      storage::MetadataStore::OpenWith(store_, layout::Metadata(), {.is_synchronous = true}));
  REPOTXN_RETURN_IF_ERROR(RaiseFeatureLevel(*metadata, level));
  return metadata->Close();
}

absl::Status LogReplay::Add(const wal::DecodedEntry& entry) {
  RequireLevel(wal::FormatLevelOf(entry.manifest));
  for (const wal::Operation& operation : entry.manifest.operations) {
    const auto* const put = std::get_if<wal::PutFile>(&operation);
    if (put != nullptr) pending_bytes_ += put->content.payload.size;
  }
  REPOTXN_ASSIGN_OR_RETURN(wal::PreparedEntry prepared, Prepare(entry.manifest));
  wal::SealedEntry sealed = wal::SealEntry(std::move(prepared), last_.lsn.Next(), /*epoch=*/1,
                                           last_.chain, wal::EncodeDropped(entry.dropped));
  const int64_t bytes = wal::EntryRecordBytes(std::ssize(sealed.body), std::ssize(sealed.dropped));
  if (log_ == nullptr || bytes > segment_bytes_ / 4) {
    REPOTXN_RETURN_IF_ERROR(WriteGroup());
    while (bytes > segment_bytes_ / 4) segment_bytes_ *= 4;
    REPOTXN_RETURN_IF_ERROR(OpenLog());
  }
  if (group_bytes_ + bytes > kReplayGroupBytes) REPOTXN_RETURN_IF_ERROR(WriteGroup());
  if (!log_->HasSpareSpace()) REPOTXN_RETURN_IF_ERROR(log_->PrepareSpace());
  REPOTXN_RETURN_IF_ERROR(log_->ReserveSpace(bytes));
  last_ = {sealed.lsn, sealed.chain};
  group_bytes_ += bytes;
  group_.push_back(std::move(sealed));
  return absl::OkStatus();
}

absl::Status LogReplay::WriteGroup() {
  if (group_.empty()) return absl::OkStatus();
  group_bytes_ = 0;
  absl::Status status;
  const wal::AppendOutcome outcome = log_->Append(std::exchange(group_, {}))->Wait(&status);
  return outcome == wal::AppendOutcome::kCommitted ? absl::OkStatus() : status;
}

bool LogReplay::is_full() const { return pending_bytes_ >= kReplayBatchBytes; }

absl::Status LogReplay::Apply(const Inspector& inspect) {
  REPOTXN_RETURN_IF_ERROR(WriteGroup());
  log_.reset();
  if (!has_log_) REPOTXN_RETURN_IF_ERROR(StartLog());
  // A cluster that is founded on the store takes its id as the incarnation, so both are new.
  REPOTXN_RETURN_IF_ERROR(
      storage::WriteFile(*store_, layout::StoreFile(), StoreFileContent(id_, id_, level_)));
  REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*store_, layout::CleanMarker()));
  REPOTXN_RETURN_IF_ERROR(WriteFeatureLevel());
  REPOTXN_RETURN_IF_ERROR(Recover(inspect));
  applied_ = last_;
  pending_bytes_ = 0;
  return StartLog();
}

absl::Status LogReplay::Recover(const Inspector& inspect) {
  StoreOptions options;
  options.segment_bytes = segment_bytes_;
  options.reserve_bytes = 0;
  // Nothing may be purged, pruned or expired: the server applies its own settings later.
  options.background_thread = false;
  const absl::Duration since_epoch = storage::Clock::System()->Now() - absl::UnixEpoch();
  options.outcome_retention = since_epoch;
  options.ref_history_retention = since_epoch;
  Environment environment;
  environment.file_system = store_;
  environment.has_prepared_log = true;
  REPOTXN_ASSIGN_OR_RETURN(const auto store, Store::Open(environment, options));
  if (const auto& damage = store->recovery_report().damage; !damage.empty()) {
    return absl::DataLossError(damage.front());
  }
  if (store->committed_lsn() != last_.lsn) {
    return absl::DataLossError(absl::StrCat("the replay stopped at LSN ",
                                            store->committed_lsn().value(), " instead of ",
                                            last_.lsn.value()));
  }
  if (inspect) REPOTXN_RETURN_IF_ERROR(inspect(*store));
  return store->Close();
}

}  // namespace repotxn::txn::backup
