#include "services/backup/backup_source.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/backup_directory/backup_format.h"
#include "services/backup_directory/directory_index.h"
#include "services/backup_directory/directory_session.h"
#include "services/backup_directory/history_claims.h"
#include "services/scan/copy_walk.h"
#include "storage/posix_file_system.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/format/store_file.h"
#include "wal/format/era.h"

namespace repotxn::txn::backup {
namespace {

std::string BackupStatusKey() { return absl::StrCat(kLocalBackupPrefix, "status"); }

}  // namespace

absl::StatusOr<BackupSource::Identity> BackupSource::ReadIdentity() const {
  REPOTXN_ASSIGN_OR_RETURN(const std::string content,
                           storage::ReadFile(*root_->file_system(), layout::StoreFile()));
  REPOTXN_ASSIGN_OR_RETURN(const auto ids, ParseStoreFile(content));
  // A cluster's first incarnation is its store id, also when a node's directory is opened alone.
  Identity identity{ids.first, role_->is_only_copy() ? ids.second : ids.first};
  identity.as_single = ids.second;
  if (root_->era() > 0) identity.incarnation = root_->incarnation();
  const auto family = state_->metadata()->Get(kFamilyKey);
  if (absl::IsNotFound(family.status())) return identity;
  REPOTXN_RETURN_IF_ERROR(family.status());
  REPOTXN_ASSIGN_OR_RETURN(identity.family, StoreId::FromBytes(*family));
  identity.is_restored = true;
  return identity;
}

absl::StatusOr<std::unique_ptr<Directory>> BackupSource::OpenDirectory(
    const std::string& location, const storage::CancellationToken& cancel,
    const storage::BucketOptions& options) const {
  const std::optional<std::string> host_path = HostPathOf(location);
  if (!host_path) return OpenBackupDirectory(location, cancel, options);
  const std::string& path = *host_path;
  if (path.empty()) return absl::InvalidArgumentError("the path of the backup directory is empty");
  const auto store = root_->file_system()->AbsolutePath(storage::StorePath());
  if (store.ok() && IsHostPathWithin(path, *store)) {
    return absl::InvalidArgumentError(
        absl::StrCat("backup directory ", path, " is inside the store; choose one outside it"));
  }
  REPOTXN_RETURN_IF_ERROR(store.ok() ? storage::MakeRootDirectoryLike(path, *store)
                                     : storage::MakeRootDirectory(path));
  return OpenBackupDirectory(path);
}

wal::Lsn BackupSource::NewestStarted() const {
  return std::max({state_->committed_lsn(), pipeline_->queue()->durable_lsn(), role_->LogHead()});
}

wal::Lsn BackupSource::ConfirmClusterEnd() const {
  if (!pipeline_->refusal().ok() || !log()->ReadBarrier().ok()) return wal::Lsn::Max();
  // A follower may apply an entry before the owner learns that it is committed.
  return std::max(NewestStarted(), pipeline_->queue()->reserved_lsn());
}

absl::StatusOr<std::optional<StoreId>> BackupSource::ClaimHistory(Directory* directory,
                                                                  bool insists) {
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<StoreId> holder, RenewClaim(directory, insists));
  if (!insists) was_current_.store(!holder);
  return holder;
}

absl::StatusOr<std::optional<StoreId>> BackupSource::RenewClaim(Directory* directory,
                                                                bool insists) const {
  REPOTXN_RETURN_IF_ERROR(RecoverFamily(directory));
  REPOTXN_ASSIGN_OR_RETURN(const Identity identity, ReadIdentity());
  REPOTXN_ASSIGN_OR_RETURN(HistoryClaims claims, HistoryClaims::Load(directory));
  const auto era_of = [this](const StoreId& incarnation) {
    return wal::EraOfIncarnation(root_->store_id(), incarnation);
  };
  const std::optional<uint32_t> era = era_of(identity.incarnation);
  // A cluster always claims, so that an image of the single server that it has grown from yields
  // to it as a drill does.
  const bool is_outgrown = !era && claims.Includes(root_->store_id());
  const bool has_predecessor = identity.is_restored || era > 0U || is_outgrown;
  if (!claims.current() && !has_predecessor && !is_replica()) return std::nullopt;
  // Among the histories of one cluster the later wins, whichever a lagging node still has.
  const auto claimed_era = claims.current() && era ? era_of(*claims.current()) : std::nullopt;
  if (claimed_era > era) return claims.current();
  if (claims.current() == identity.incarnation) return std::nullopt;
  REPOTXN_RETURN_IF_ERROR(ClaimDirectory(directory, identity.family));
  std::optional<StoreId> holder = claims.current();
  if (!holder && identity.is_restored && !insists) {
    // A single server makes no claim while it is alone.
    REPOTXN_ASSIGN_OR_RETURN(const auto index,
                             DirectoryIndex::Load(directory, DirectoryIndex::Scope::kBackups));
    if (!index.backups().empty()) holder = index.backups().back().info.incarnation;
  }
  const HistoryClaims::Claimant own{identity.incarnation, has_predecessor};
  // A command has begun the cluster, or its new era.
  const bool is_heir = claimed_era.has_value() || (is_replica() && holder == identity.as_single);
  const bool claims_back = was_current_.load() && claims.current() && claims.IsEarlier(own);
  if (insists || is_heir || claims_back || holder.value_or(own.incarnation) == own.incarnation) {
    REPOTXN_RETURN_IF_ERROR(claims.Take(directory, own));
    return std::nullopt;
  }
  REPOTXN_RETURN_IF_ERROR(claims.Yield(directory, own, *holder));
  return holder;
}

bool BackupSource::PredatesRebuild(const BackupInfo& backup) const {
  return last_rebuild_ &&
         std::pair(backup.lsn, backup.time) < std::pair(last_rebuild_->lsn, last_rebuild_->time);
}

absl::Status BackupSource::RecoverFamily(Directory* directory) const {
  if (!last_rebuild_) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const Identity identity, ReadIdentity());
  if (identity.is_restored ||
      !absl::IsFailedPrecondition(CheckMayClaimDirectory(directory, identity.family))) {
    return absl::OkStatus();
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto index,
                           DirectoryIndex::Load(directory, DirectoryIndex::Scope::kBackups));
  for (const Descriptor& backup : index.backups()) {
    if (backup.info.incarnation != identity.incarnation || backup.family == identity.family)
      continue;
    storage::MetadataBatch batch;
    batch.Put(kFamilyKey, backup.family.bytes());
    return state_->metadata()->Write(batch, storage::MetadataSync::kSynced);
  }
  return absl::OkStatus();
}

absl::Status BackupSource::LoadStatus() {
  REPOTXN_ASSIGN_OR_RETURN(last_rebuild_, ReadRebuildMark(*state_->metadata()));
  const auto stored = state_->metadata()->Get(BackupStatusKey());
  if (absl::IsNotFound(stored.status())) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(stored.status());
  const storage::MutexLock lock(&status_mutex_);
  REPOTXN_ASSIGN_OR_RETURN(status_, DecodeBackupStatus(*stored));
  return absl::OkStatus();
}

BackupStatus BackupSource::status() const {
  const storage::MutexLock lock(&status_mutex_);
  return status_;
}

void BackupSource::UpdateStatus(absl::FunctionRef<void(BackupStatus&)> update) {
  const storage::MutexLock lock(&status_mutex_);
  update(status_);
}

void BackupSource::SaveStatus(storage::MetadataSync sync) {
  const storage::MutexLock lock(&save_mutex_);
  storage::MetadataBatch batch;
  batch.Put(BackupStatusKey(), EncodeBackupStatus(status()));
  WarnOnFailure("cannot save the status of backups", state_->metadata()->Write(batch, sync));
}

}  // namespace repotxn::txn::backup
