#include "services/engine/store_open.h"

#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/apply/empty_directories.h"
#include "txn/apply/payload_recovery.h"
#include "txn/apply/released_directory.h"
#include "txn/apply/set_aside.h"
#include "txn/apply/short_lived_packs.h"
#include "txn/format/layout.h"
#include "txn/retention/consumer_table.h"
#include "txn/retention/pack_deletion.h"
#include "txn/state/open_checks.h"
#include "txn/state/stored_level.h"

namespace repotxn::txn {
namespace {

absl::Status ReplaceMissingLog(storage::FileSystem* fs, const wal::LogPosition& applied, storage::Random* random) {
  const auto segments = fs->List(layout::Log());
  if (segments.ok() ? !segments->empty() : !absl::IsNotFound(segments.status())) return segments.status();
  storage::LogWarning("log/ is missing or empty; the store was closed cleanly, so a new log is started");
  return wal::BeginLogBehind(fs, layout::Log(), applied, storage::NextUint64(*random));
}

wal::RecoveryChecks LogChecks(storage::FileSystem* fs, storage::MetadataStore* metadata, bool is_replica) {
  wal::RecoveryChecks checks;
  checks.entry = [fs, is_replica](const wal::DecodedEntry& entry) {
    REPOTXN_RETURN_IF_ERROR(ValidateManifest(entry.manifest));
    if (is_replica) return absl::OkStatus();  // It fetches damaged payload from its peers.
    for (const wal::Operation& operation : entry.manifest.operations) {
      const auto* const put = std::get_if<wal::PutFile>(&operation);
      if (put == nullptr || !put->content.is_payload()) continue;
      REPOTXN_RETURN_IF_ERROR(PayloadRecovery(fs, entry.transaction_id).ReadContent(*put).status());
    }
    return absl::OkStatus();
  };
  // The log of a replica may lag behind its rows: the sequencer has the rest.
  if (is_replica) return checks;
  checks.plan = [fs, metadata](const wal::RecoveryPlan& plan) {
    if (plan.first_needed == 0) {
      const auto repositories = fs->List(layout::RepositoryDirectories());
      if (!absl::IsNotFound(repositories.status())) REPOTXN_RETURN_IF_ERROR(repositories.status());
      if (repositories.ok() && !repositories->empty()) return absl::DataLossError("log/ has no segment although repositories exist");
    }
    return CheckLogReachesRows(*metadata, plan.end.lsn);
  };
  return checks;
}

absl::Status LoadSetAside(CommittedState& committed, EntryApplier& applier, wal::Lsn applied,
                          std::set<RepositoryId>* set_aside) {
  std::vector<RepositoryEffects> all;
  REPOTXN_RETURN_IF_ERROR(committed.metadata()->VisitPrefix(kSetAsidePrefix, [&](auto key, auto value) {
    REPOTXN_ASSIGN_OR_RETURN(all.emplace_back(), DecodeSetAside(key, value));
    return absl::OkStatus();
  }));
  for (const RepositoryEffects& effects : all) {
    set_aside->insert(effects.id);
    REPOTXN_ASSIGN_OR_RETURN(const auto row, committed.RowOf(effects.id, applied));
    const auto state = row ? committed.repositories()->Get(effects.id, *row) : committed.repositories()->Find(effects.id);
    if (state == nullptr) continue;  // purged
    storage::LogWarning(absl::StrCat("repository ", effects.id.ToHex(), " was set aside; reapplying its changes"));
    state->Publish(effects, applied);
    committed.repositories()->MarkDirty(effects.id);
    if (applier.checksums() != nullptr) {
      applier.checksums()->NoteReplayed(effects.id, FileChecksums::Replayed::kPackingsOrDeletions);
    }
  }
  return absl::OkStatus();
}

absl::Status VisitTail(wal::Replicator& log, wal::Lsn applied, wal::Lsn last,
                       absl::FunctionRef<absl::Status(const wal::DecodedEntry&)> visit) {
  if (last <= applied) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto cursor, log.Follow(applied.Next()));
  while (applied < last) {
    REPOTXN_ASSIGN_OR_RETURN(const wal::DecodedEntry entry, cursor->Next());
    REPOTXN_RETURN_IF_ERROR(visit(entry));
    applied = entry.lsn;
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::unique_ptr<storage::MetadataStore>> OpenMetadata(const StoreRoot& root, bool is_new) {
  const storage::MetadataStore::OpenOptions options{
      .create_if_missing = is_new, .start_read_only = !is_new, .is_synchronous = !root.options().background_thread};
  return storage::MetadataStore::OpenWith(root.file_system(), layout::Metadata(), options);
}

absl::StatusOr<LocalLog> OpenLocalLog(const StoreRoot& root, storage::MetadataStore* metadata, bool is_only_copy) {
  storage::FileSystem* const fs = root.file_system();
  LocalLog opened;
  REPOTXN_ASSIGN_OR_RETURN(opened.positions, ConsumerTable::Load(metadata));
  const wal::Positions& positions = opened.positions;
  REPOTXN_ASSIGN_OR_RETURN(opened.was_clean, CheckCleanMarker(*fs, positions.applied));
  // Recovery drops the log below the consumers' positions, so a power cut must not take those back.
  if (!opened.was_clean) REPOTXN_RETURN_IF_ERROR(metadata->Sync());
  opened.may_be_dropped = opened.was_clean && wal::LowWaterMark(positions) == positions.applied && is_only_copy;
  if (opened.may_be_dropped) REPOTXN_RETURN_IF_ERROR(ReplaceMissingLog(fs, positions.applied, root.random()));
  wal::LocalReplicator::Options options;
  options.segment_bytes = root.options().segment_bytes;
  options.directory = layout::Log();
  options.payload_directory = layout::Payload();
  options.random_salt = [random = root.random()] { return storage::NextUint64(*random); };
  options.durable = positions.applied;
  options.checks = LogChecks(fs, metadata, !is_only_copy);
  REPOTXN_ASSIGN_OR_RETURN(opened.log, wal::LocalReplicator::Create(fs, wal::LowWaterMark(positions), options));
  return opened;
}

absl::StatusOr<wal::LogTail> AcquireLog(wal::Replicator& log, bool may_drop_log) {
  absl::StatusOr<wal::LogTail> acquired = log.Acquire();
  if (may_drop_log && absl::IsDataLoss(acquired.status())) {
    return absl::DataLossError(absl::StrCat(acquired.status().message(),
                                            ". The store was closed cleanly: move log/ out of it to start a new log"));
  }
  if (acquired.ok() && log.torn_bytes() > 0) {
    storage::LogWarning(
        absl::StrCat("truncated a torn tail of ", log.torn_bytes(), " bytes from the log"));
  }
  return acquired;
}

absl::Status PrepareForWriting(StoreRoot& root, storage::MetadataStore& metadata, bool is_metadata_on_disk) {
  storage::FileSystem& fs = *root.file_system();
  REPOTXN_RETURN_IF_ERROR(root.PrepareDirectories([&] { return RestoreEmptyDirectories(fs, metadata); }));
  // Completes a raise that a crash interrupted.
  REPOTXN_ASSIGN_OR_RETURN(const wal::FormatLevel level, ReadStoredLevel(fs));
  REPOTXN_RETURN_IF_ERROR(root.RaiseFormatLevel(level));
  REPOTXN_RETURN_IF_ERROR(metadata.Resume());
  if (!is_metadata_on_disk) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const std::string content, storage::ReadFile(fs, layout::StoreFile()));
  return WriteStoreFileCopy(fs, content);
}

absl::StatusOr<std::set<RepositoryId>> LoadTail(CommittedState& committed, EntryApplier& applier, wal::Replicator& log,
                                                wal::Lsn last, RecoveryReport* report) {
  const wal::Lsn applied = applier.materialized_lsn();
  REPOTXN_RETURN_IF_ERROR(applier.checksums_or_hints()->DropUnlessAt(applied));
  REPOTXN_RETURN_IF_ERROR(applier.materializer()->LoadOwedPaths(committed.metadata(), applied));
  if (absl::Status emptied = applier.RemovePurgedDirectories(); !emptied.ok()) {
    storage::LogError(
        absl::StrCat("cannot free the space of purged repositories: ", emptied.message()));
  }
  REPOTXN_RETURN_IF_ERROR(committed.LoadRemovedPacks());
  ShortLivedPacks short_lived;
  std::set<RepositoryId> created;
  REPOTXN_RETURN_IF_ERROR(VisitTail(log, applied, last, [&](const wal::DecodedEntry& entry) {
    short_lived.Note(entry);
    return OpenReleased(*committed.file_system(), entry.manifest, &created, committed.repositories());
  }));
  std::set<RepositoryId> set_aside;
  REPOTXN_RETURN_IF_ERROR(LoadSetAside(committed, applier, applied, &set_aside));
  // Nobody is older any more, and nobody may be answered from them. Those of the tail go with its rows.
  REPOTXN_RETURN_IF_ERROR(DeleteRemovedPacks(committed, applier));
  // Those that could not be: whether objects went with them is not remembered.
  for (const PackRecord& pack : committed.packs().RemovedUpTo(applied)) {
    REPOTXN_ASSIGN_OR_RETURN(const auto row, committed.RowOf(pack.id, applied));
    if (row) committed.repositories()->Get(pack.id, *row)->NoteObjectsRemoved(pack.removed);
  }
  const int64_t step_bytes = committed.root().options().overlay_bytes_high / 2;
  int64_t kept_bytes = 0;
  const auto replay = [&](const wal::DecodedEntry& entry) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(applier.ApplyRecovered(entry, report, &short_lived));
    // Nothing can be written yet, because the disk may be ahead of this entry.
    if (committed.OverlayBytes() > kept_bytes + std::max(step_bytes, kept_bytes / 8))
      kept_bytes = committed.DropReplacedVersions();
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(VisitTail(log, applied, last, replay));
  if (!report->damage.empty()) {
    REPOTXN_RETURN_IF_ERROR(
        VisitTail(log, applied, last, [&](const wal::DecodedEntry& entry) { return applier.RestoreLeftOut(entry, short_lived); }));
  }
  // Only now do the directories match the log.
  committed.packs().RelistAll();
  return set_aside;
}

}  // namespace repotxn::txn
