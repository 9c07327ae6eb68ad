#include "services/repair/scrubber.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "services/repair/index_rebuild.h"
#include "services/scan/git_check.h"
#include "storage/kv/metadata_damage.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/damage.h"
#include "txn/format/layout.h"

namespace repotxn::txn {
namespace {

constexpr size_t kDamagedFilesNamedMax = 16;
constexpr size_t kDamagedRepositoriesListedMax = 100;
constexpr int64_t kMetadataScanStepBytes = 256 << 10;
// A failed write stops the metadata store, which these records are not worth.
constexpr int64_t kScrubRecordFreeBytesMin = 1 << 20;

bool IsFindingOfGit(const FileDamage& damage) { return damage.kind == DamageKind::kFailsFsck; }

}  // namespace

absl::StatusOr<Scrubber::Result> Scrubber::ScrubRepository(const RepositoryId& id,
                                                           const Options& options) {
  Result result;
  auto damage = FindAndRepair(id, options, &result);
  // A purge shows in the open repository first, and in the catalogue when it is published.
  RepositoryTable* const repositories = inspector_->state()->repositories();
  // Find() would open the repository that the scan has just closed.
  const auto state = repositories->IsOpen(id) ? repositories->Find(id) : nullptr;
  if ((state != nullptr && !state->CheckNotPurged().ok()) ||
      absl::IsNotFound(inspector_->RowOf(id).status())) {
    RecordDamage(id, {}, /*has_run_git=*/true);
    if (options.peers != nullptr) REPOTXN_RETURN_IF_ERROR(Disputes(fs_).Remove(id));
    return Result();
  }
  REPOTXN_RETURN_IF_ERROR(damage.status());
  const bool is_conclusive = options.may_clear_damage && options.reads_checksums &&
                             (!result.needs_comparison || result.files_repaired > 0);
  if (!damage->empty() || is_conclusive) RecordDamage(id, *std::move(damage), result.has_run_git);

  const storage::MutexLock lock(&mutex_);
  result.is_damaged = Damage().contains(id);
  totals_.files_repaired += result.files_repaired;
  if (!options.reads_checksums) return result;
  ++totals_.repositories_checked;
  if (!result.is_damaged) Persist([&] { return records_.SetVerifiedAt(id, clock_->Now()); });
  return result;
}

absl::StatusOr<std::vector<FileDamage>> Scrubber::FindAndRepair(const RepositoryId& id,
                                                                const Options& options,
                                                                Result* result) {
  const objects::ReadPacer count = [&](int64_t bytes) {
    {
      const storage::MutexLock lock(&mutex_);
      totals_.bytes_read += bytes;
    }
    return options.pacer(bytes);
  };
  REPOTXN_RETURN_IF_ERROR(options.pacer(0));
  // This comes first, because every ref of a borrower looks damaged without its pools.
  if (options.rebuilds_indexes) result->files_repaired += inspector_->RepairAlternates(id);
  ScanDepth depth = options.reads_checksums ? ScanDepth::kChecksums : ScanDepth::kNames;
  result->has_run_git = options.reads_checksums && HasFinding(id, IsFindingOfGit);
  if (result->has_run_git) depth = ScanDepth::kFsck;
  REPOTXN_ASSIGN_OR_RETURN(std::vector<FileDamage> damage, inspector_->Scan(id, depth, count));
  const auto note_repaired = [&](const std::vector<std::string>& files, absl::string_view how) {
    for (const std::string& file : files) {
      storage::LogWarning(
          absl::StrCat("repaired ", absl::CHexEscape(file), " of repository ", id.ToHex(), how));
    }
    result->files_repaired += std::ssize(files);
    // Only a scan of the checksums lifts the block that a corrupt file has caused.
    if (!files.empty()) depth = std::max(depth, ScanDepth::kChecksums);
    return !files.empty();
  };
  // A repair can take long. The damage is visible meanwhile, unless it may be that of a fresh copy.
  const auto is_in_objects = [](const FileDamage& one) { return objects::IsObjectFile(one.file); };
  if (absl::c_any_of(damage, is_in_objects)) RecordDamage(id, damage, result->has_run_git);

  PackGate* const gate = inspector_->state()->gate();
  // Also without damage, because a file that was lost beside its marker passes the scan.
  if (gate != nullptr && options.rebuilds_indexes &&
      note_repaired(gate->Restore(id, damage), " from the bucket")) {
    REPOTXN_ASSIGN_OR_RETURN(damage, inspector_->Scan(id, depth, count));
  }
  PeerRepair::Result repair;
  if (options.peers != nullptr) {
    repair = options.peers->Run(id, damage, options.pacer);
    result->needs_comparison = !repair.status.ok();
    // Also without a repair: a fresh copy is inconsistent until the node has caught up, as it now
    // has.
    if (note_repaired(repair.repaired, " from another node") || !damage.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(damage, inspector_->Scan(id, depth, count));
    }
  }
  if (options.rebuilds_indexes && options.reads_checksums) {
    if (note_repaired(RebuildPackIndexes(*inspector_, id, damage, count), " from its pack")) {
      REPOTXN_ASSIGN_OR_RETURN(damage, inspector_->Scan(id, depth, count));
    }
    if (note_repaired(RebuildDerivedFiles(id, damage), " by writing new indexes")) {
      REPOTXN_ASSIGN_OR_RETURN(damage, inspector_->Scan(id, depth, count));
    }
  }
  damage.insert(damage.end(), repair.differences.begin(), repair.differences.end());
  if (gate != nullptr && options.reads_checksums &&
      (options.checks_bucket || (options.may_clear_damage && HasFinding(id, IsDamageInBucket)))) {
    const auto checked = gate->CheckCopies(
        id, options.rebuilds_indexes ? PackGate::Check::kRepair : PackGate::Check::kContent, count);
    // An outage must not hide what was found on the disk.
    if (!checked.ok() && !damage.empty()) RecordDamage(id, damage, result->has_run_git);
    REPOTXN_RETURN_IF_ERROR(checked.status());
    damage.insert(damage.end(), checked->damage.begin(), checked->damage.end());
    result->files_repaired += checked->repaired;
  }
  if (!damage.empty() && !repair.status.ok()) {
    storage::LogWarning(absl::StrCat("cannot repair repository ", id.ToHex(),
                                     " yet: ", absl::CHexEscape(repair.status.message())));
  }
  return damage;
}

void Scrubber::SetDerivedWriter(DerivedWriter write) {
  const storage::MutexLock lock(&mutex_);
  write_derived_ = std::move(write);
}

std::vector<std::string> Scrubber::RebuildDerivedFiles(const RepositoryId& id,
                                                       const std::vector<FileDamage>& damage) {
  DerivedWriter write;
  {
    const storage::MutexLock lock(&mutex_);
    write = write_derived_;
  }
  const auto is_pack_bitmap = [](absl::string_view file) {
    return objects::ClassifyPath(file).kind == objects::PathKind::kPackBitmap;
  };
  // Indexes of a repository with other damage could be wrong.
  if (!write || damage.empty() || !absl::c_all_of(damage, IsDerivedDamage)) return {};
  const storage::StorePath directory = layout::RepositoryDirectory(id);
  absl::Status status = write(id);
  std::vector<std::string> files;
  for (const FileDamage& one : damage) {
    if (!status.ok()) break;
    // Only an adoption brings the bitmap of a single pack, and no task writes it again.
    if (is_pack_bitmap(one.file)) status = storage::RemoveTree(*fs_, directory / one.file);
    const absl::Status now = objects::VerifyObjectFile(*fs_, directory / one.file, one.file);
    if (now.ok() || absl::IsNotFound(now)) files.push_back(one.file);
  }
  if (!status.ok()) {
    storage::LogWarning(absl::StrCat("cannot write new indexes for repository ", id.ToHex(), ": ",
                                     absl::CHexEscape(status.message())));
  }
  return files;
}

absl::Status Scrubber::Doubt(const std::set<RepositoryId>& ids) {
  const std::vector<FileDamage> doubt = {MakeDamage(
      DamageKind::kFailsFsck, kObjectsItem, "not checked since the loss of objects was accepted")};
  for (const RepositoryId& id : ids) {
    const storage::MutexLock lock(&mutex_);
    REPOTXN_RETURN_IF_ERROR(records_.SetDamage(id, doubt));
    Damage()[id] = doubt;
  }
  return metadata_->Sync();
}

void Scrubber::NoteLossInBucket(const RepositoryId& id, std::vector<FileDamage> damage) {
  for (const FileDamage& known : StatusOf(id).damage) {
    if (!IsDamageInBucket(known) && !IsFindingOfGit(known)) damage.push_back(known);
  }
  RecordDamage(id, std::move(damage), /*has_run_git=*/false);
  Sync();
}

bool Scrubber::HasFinding(const RepositoryId& id, bool (*is_of_kind)(const FileDamage&)) {
  const storage::MutexLock lock(&mutex_);
  const auto known = Damage().find(id);
  return known != Damage().end() && absl::c_any_of(known->second, is_of_kind);
}

void Scrubber::RecordDamage(const RepositoryId& id, std::vector<FileDamage> damage,
                            bool has_run_git) {
  const storage::MutexLock lock(&mutex_);
  const auto known = Damage().find(id);
  if (!has_run_git && known != Damage().end())
    absl::c_copy_if(known->second, std::back_inserter(damage), IsFindingOfGit);
  // One such finding must stay, since it decides the depth of the next scrub.
  const auto of_git = absl::c_find_if(damage, IsFindingOfGit);
  if (of_git != damage.end() &&
      of_git - damage.begin() >= static_cast<ptrdiff_t>(kDamagedFilesNamedMax))
    std::iter_swap(damage.begin(), of_git);
  damage.resize(std::min(damage.size(), kDamagedFilesNamedMax));
  if (known == Damage().end() ? damage.empty() : known->second == damage) return;
  for (const FileDamage& one : damage) {
    storage::LogError(absl::StrCat("repository ", id.ToHex(),
                                   " is damaged: ", absl::CHexEscape(one.file), ": ",
                                   absl::CHexEscape(one.problem)));
  }
  Persist([&] { return records_.SetDamage(id, damage); });
  if (damage.empty()) {
    Damage().erase(known);
  } else {
    Damage()[id] = std::move(damage);
  }
}

absl::Status Scrubber::ScrubMetadata(const objects::ReadPacer& pacer) {
  // In steps, so that no iterator is held while the pacer sleeps.
  for (std::optional<std::string> next = ""; next;) {
    const std::string begin = *std::exchange(next, std::nullopt);
    int64_t bytes = 0;
    const absl::Status scanned =
        metadata_->Scan(begin, "", [&](absl::string_view key, absl::string_view value) {
          if (bytes >= kMetadataScanStepBytes) next = std::string(key);
          bytes += static_cast<int64_t>(key.size() + value.size());
          return !next;
        });
    if (absl::IsDataLoss(scanned)) {
      storage::LogError(absl::StrCat("meta/ is damaged: ", scanned.message()));
      const storage::MutexLock lock(&mutex_);
      totals_.metadata = scanned;
      return absl::OkStatus();
    }
    REPOTXN_RETURN_IF_ERROR(scanned);
    REPOTXN_RETURN_IF_ERROR(pacer(bytes));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::optional<RepositoryId>> Scrubber::NextAfter(const RepositoryId& id) {
  auto next = inspector_->NextAfter(id);
  if (next.ok()) Persist([&] { return records_.ForgetBetween(id, *next); });
  if (absl::IsDataLoss(next.status())) {
    const storage::MutexLock lock(&mutex_);
    totals_.metadata = next.status();
  }
  return next;
}

void Scrubber::SaveCursor(const RepositoryId& id) {
  Persist([&] { return records_.SetCursor(id); });
}

void Scrubber::CompletePass() {
  Persist([&] { return records_.SetPassCompletedAt(clock_->Now()); });
}

void Scrubber::Sync() {
  Persist([&] { return metadata_->Sync(); });
}

void Scrubber::Persist(absl::FunctionRef<absl::Status()> write) {
  if (fs_->FreeBytes().value_or(0) < kScrubRecordFreeBytesMin) return;
  if (const absl::Status status = write(); !status.ok()) {
    storage::LogWarning(absl::StrCat("cannot record the result of a scrub: ", status.message()));
  }
}

ScrubRecords::DamageMap& Scrubber::Damage() {
  if (!damage_loaded_.ok()) {
    absl::StatusOr<ScrubRecords::DamageMap> stored = records_.LoadDamage();
    damage_loaded_ = stored.status();
    if (stored.ok()) damage_.merge(*stored);
  }
  return damage_;
}

RepositoryScrub Scrubber::StatusOf(const RepositoryId& id) {
  RepositoryScrub status;
  status.id = id;
  status.path = inspector_->RowOf(id).value_or(RepositoryRow()).path;
  status.verified_at = records_.VerifiedAt(id);
  const storage::MutexLock lock(&mutex_);
  if (const auto known = Damage().find(id); known != Damage().end()) status.damage = known->second;
  return status;
}

std::vector<RepositoryId> Scrubber::DamagedRepositories() {
  std::vector<RepositoryId> ids;
  const storage::MutexLock lock(&mutex_);
  for (const auto& [id, damage] : Damage()) ids.push_back(id);
  return ids;
}

ScrubOverview Scrubber::Overview() {
  ScrubOverview overview;
  {
    const storage::MutexLock lock(&mutex_);
    overview = totals_;
    // Records that cannot be read must not pass for a store without damage.
    Damage();
    overview.metadata.Update(damage_loaded_);
  }
  // A compaction may find a damaged table days before a pass does.
  if (!metadata_->CanResume()) {
    const absl::Status health = metadata_->Health();
    if (storage::IsStoppedByDamage(health))
      overview.metadata.Update(absl::DataLossError(health.message()));
  }
  overview.pass_completed_at = records_.PassCompletedAt();
  for (const RepositoryId& id : DamagedRepositories()) {
    if (overview.damaged.size() < kDamagedRepositoriesListedMax) {
      if (absl::IsNotFound(inspector_->RowOf(id).status())) continue;
      overview.damaged.push_back(StatusOf(id));
    }
    ++overview.repositories_damaged;
  }
  return overview;
}

}  // namespace repotxn::txn
