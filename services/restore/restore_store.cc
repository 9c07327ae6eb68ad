// Restores a store from the backups and the archive.
#include <algorithm>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "services/backup_directory/directory_session.h"
#include "services/backup_directory/history_tree.h"
#include "services/restore/restore_plan.h"
#include "services/restore/restore_sources.h"
#include "services/restore/restore_target.h"
#include "services/restore/store_builder.h"
#include "storage/base/check.h"
#include "storage/bucket/long_command.h"
#include "storage/posix_file_system.h"
#include "storage/random.h"
#include "storage/status_macros.h"
#include "txn/backup.h"

namespace repotxn::txn {
namespace backup {
namespace {

// A store is built from at most so many backups whose own files turn out to be unreadable. After
// `backup verify` has marked those files, the first choice is right.
constexpr size_t kRestoreAttemptsMax = 3;

RestoreReport PlannedReport(const RestorePlan& plan) {
  const Descriptor& backup = *plan.route.backup;
  RestoreReport report;
  report.backup = backup.info.id;
  report.lsn = plan.lsn;
  report.time = plan.time;
  report.entries_replayed = plan.lsn.value() - backup.end.lsn.value();
  report.source_incarnation = backup.info.incarnation;
  report.warnings = plan.warnings;
  return report;
}

// Says what the restore leaves out, and why it does not start from the backup of `plan`.
void CompleteReport(const DirectoryIndex& index, const RestorePlan& plan, RestoreReport* report) {
  const BackupInfo planned = index.InfoOf(*plan.route.backup);
  if (!planned.problem.empty()) {
    report->warnings.push_back(
        absl::StrCat("backup ", planned.id, " is incomplete: ", planned.problem));
  } else if (planned.id != report->backup && !planned.damaged_source.empty()) {
    report->warnings.push_back(absl::StrCat("backup ", planned.id, " was passed over, because ",
                                            planned.damaged_source, " was damaged in the store"));
  }
  report->newest_lsn = plan.lsn;
  for (const Descriptor& backup : index.backups()) {
    if (backup.info.incarnation != planned.incarnation) continue;
    report->newest_lsn = std::max(report->newest_lsn, backup.end.lsn);
  }
  for (const SegmentFile& file : index.SegmentsOf(planned.incarnation)) {
    report->newest_lsn = std::max(report->newest_lsn, file.name.last);
  }
  if (report->newest_lsn == plan.lsn) return;
  report->warnings.push_back(absl::StrCat(
      "the restore stops at LSN ", plan.lsn.value(), ", but the directory goes on to LSN ",
      report->newest_lsn.value(), "; the later changes are not restored"));
}

RestoreReport PredictRestore(const RestoreSources& sources) {
  const RestorePlan& plan = sources.plans.front();
  RestoreReport report = PlannedReport(plan);
  report.files = plan.route.backup->info.files;
  report.bytes = plan.route.backup->info.bytes;
  for (const SegmentFile* file : plan.route.segments) {
    if (report.entries_replayed > 0 && file->name.first <= plan.lsn) {
      report.bytes += file->segment.entry_bytes;
    }
  }
  report.repositories = sources.expected;
  return report;
}

// Builds the store from the best backup, and takes what is damaged there from the others.
class StoreAssembler {
 public:
  StoreAssembler(Directory* directory, const DirectoryIndex& index, const RestoreSources& sources,
                 const RestoreOptions& options, RestoreTarget* output)
      : directory_(directory),
        index_(index),
        sources_(sources),
        options_(options),
        output_(output) {}

  absl::StatusOr<RestoreReport> Run(const RestorePlan& wanted, DirectorySession* session) {
    REPOTXN_ASSIGN_OR_RETURN(
        offloader_, cache::Offloader::Open(options_.bucket, options_.control.cancellation));
    // With Cancel() instead of this flag, GCC 12 warns of an uninitialized capture.
    bool keeps_packs = false;
    const absl::Cleanup abandon = [this, &keeps_packs] {
      if (!keeps_packs && offloader_ != nullptr)
        WarnOnFailure("cannot delete the packs of the unfinished restore", offloader_->Abandon());
    };
    REPOTXN_RETURN_IF_ERROR(output_->Begin());
    REPOTXN_ASSIGN_OR_RETURN(const size_t first, BuildFirst());
    // A backup that has recorded damage comes last. The replay may replace the damaged file.
    for (const bool is_recorded : {false, true}) {
      for (size_t i = first + 1; i < sources_.plans.size(); ++i) {
        REPOTXN_RETURN_IF_ERROR(TakeFrom(sources_.plans[i], is_recorded));
      }
    }
    std::vector<RestoredRepository> lost;
    for (const auto& [id, repository] : built_.damaged) {
      lost.push_back(repository);
      built_.set_aside.erase(id);
    }
    if (!lost.empty()) REPOTXN_RETURN_IF_ERROR(session->Confirm());
    if (!lost.empty() && !options_.allow_damaged) {
      return NoIntactCopyError(directory_, index_, wanted, options_, lost, found_);
    }
    report_.repositories.insert(report_.repositories.end(), lost.begin(), lost.end());
    report_.files = built_.files;
    report_.bytes = built_.bytes;
    report_.incarnation = incarnation_;
    if (!built_.set_aside.empty()) {
      report_.warnings.push_back(absl::StrCat("repositories that cannot be written are set aside: ",
                                              built_.set_aside.size()));
    }
    REPOTXN_RETURN_IF_ERROR(ProgressMeter(options_.control).Begin("syncing"));
    if (offloader_ != nullptr)
      REPOTXN_RETURN_IF_ERROR(offloader_->Finish(output_->work(), report_.lsn));
    // After a failure from here on the store may be complete, and need them.
    keeps_packs = true;
    REPOTXN_RETURN_IF_ERROR(output_->Finish());
    return std::move(report_);
  }

 private:
  absl::StatusOr<BuiltStore> Build(storage::FileSystem* store, const RestorePlan& plan,
                                   const RestoreFilter& filter) {
    REPOTXN_ASSIGN_OR_RETURN(BuiltStore built,
                             BuildStore(directory_, store, incarnation_, plan, filter,
                                        options_.control, offloader_.get()));
    for (const auto& [id, repository] : built.damaged) found_[plan.route.backup].insert(id);
    return built;
  }

  // Returns the index of the plan that has worked.
  absl::StatusOr<size_t> BuildFirst() {
    std::vector<std::string> failures;
    for (size_t i = 0; i < std::min(sources_.plans.size(), kRestoreAttemptsMax); ++i) {
      const RestorePlan& plan = sources_.plans[i];
      if (i > 0) REPOTXN_RETURN_IF_ERROR(output_->Clear());
      absl::StatusOr<BuiltStore> built = Build(output_->work(), plan, sources_.filter);
      if (absl::IsDataLoss(built.status())) {
        failures.push_back(absl::StrCat("cannot restore from backup ", plan.route.backup->info.id,
                                        ": ", built.status().message()));
        continue;
      }
      REPOTXN_ASSIGN_OR_RETURN(built_, std::move(built));
      report_ = PlannedReport(plan);
      report_.warnings.insert(report_.warnings.end(), failures.begin(), failures.end());
      return i;
    }
    return absl::DataLossError(failures.front() +
                               ". `backup verify` shows what can still be restored");
  }

  // Tries the damaged repositories for which the plan's backup has, or has not, recorded damage.
  absl::Status TakeFrom(const RestorePlan& plan, bool is_recorded) {
    const BackupInfo& backup = plan.route.backup->info;
    std::set<RepositoryId> ids;
    for (const auto& [id, repository] : built_.damaged) {
      if (RecordedDamage(backup, id).empty() != is_recorded) ids.insert(id);
    }
    if (ids.empty()) return absl::OkStatus();
    storage::FileSystem* const store = output_->work();
    const storage::StorePath other = storage::StorePath::Literal("other-backup");
    REPOTXN_RETURN_IF_ERROR(store->MakeDirectory(other));
    const auto built = Build(FileSystemBelow(store, other).get(), plan, RestoreFilter(ids));
    if (absl::IsDataLoss(built.status())) {
      found_[plan.route.backup].merge(ids);
      return storage::RemoveTree(*store, other);
    }
    REPOTXN_RETURN_IF_ERROR(built.status());
    std::erase_if(ids, [&built](const RepositoryId& id) { return built->damaged.contains(id); });
    REPOTXN_RETURN_IF_ERROR(GraftRepositories(store, other, ids));
    for (const RepositoryId& id : ids) {
      report_.repositories.push_back({id, built_.damaged.at(id).path, backup.id, ""});
      built_.damaged.erase(id);
      built_.set_aside.erase(id);
      if (built->set_aside.contains(id)) built_.set_aside.insert(id);
    }
    return storage::RemoveTree(*store, other);
  }

  Directory* const directory_;
  const DirectoryIndex& index_;
  const RestoreSources& sources_;
  const RestoreOptions& options_;
  RestoreTarget* const output_;
  const StoreId incarnation_ = storage::NewId<StoreId>(*storage::SystemRandom());
  std::unique_ptr<cache::Offloader> offloader_;
  BuiltStore built_;
  FoundDamage found_;
  RestoreReport report_;
};

absl::StatusOr<RestoreReport> RestoreInSession(Directory* directory, DirectorySession* session,
                                               RestoreTarget* output,
                                               const RestoreOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(const auto index,
                           LoadHistories(directory, DirectoryIndex::Scope::kAll, options));
  REPOTXN_ASSIGN_OR_RETURN(const auto plan, PlanRestore(directory, index, options));
  REPOTXN_ASSIGN_OR_RETURN(const auto sources, ChooseSources(directory, index, plan, options));
  // A plan from an incomplete view of the directory might stop short of the newest state.
  REPOTXN_RETURN_IF_ERROR(session->Confirm());
  absl::StatusOr<RestoreReport> report =
      options.dry_run
          ? PredictRestore(sources)
          : StoreAssembler(directory, index, sources, options, output).Run(plan, session);
  if (report.ok()) {
    CompleteReport(index, plan, &*report);
  } else {
    WarnOnFailure("cannot remove the unfinished restore", output->Abandon());
  }
  return report;
}

// `output` may be null in a dry run.
absl::StatusOr<RestoreReport> RunRestore(Directory* directory, RestoreTarget* output,
                                         const RestoreOptions& options) {
  REPOTXN_DCHECK(output != nullptr || options.dry_run);
  const storage::LongCommand patient;
  if (output != nullptr) REPOTXN_RETURN_IF_ERROR(output->Check());
  REPOTXN_RETURN_IF_ERROR(directory->CheckHoldsBackups());
  REPOTXN_ASSIGN_OR_RETURN(const auto session, directory->Begin(DirectorySession::Purpose::kRead));
  absl::StatusOr<RestoreReport> report =
      RestoreInSession(directory, session.get(), output, options);
  // After an outage or the loss of the lease, a failure says nothing about the backups.
  if (!report.ok()) REPOTXN_RETURN_IF_ERROR(session->Confirm());
  return report;
}

// Removes the directory `path` if it is empty.
absl::Status RemoveHostDirectory(const std::string& path) {
  REPOTXN_ASSIGN_OR_RETURN(const auto fs, storage::OpenPosixFileSystem(path));
  REPOTXN_ASSIGN_OR_RETURN(const std::string real, fs->AbsolutePath(storage::StorePath()));
  REPOTXN_ASSIGN_OR_RETURN(const auto parent, storage::OpenPosixFileSystem(real + "/.."));
  REPOTXN_ASSIGN_OR_RETURN(const auto name,
                           storage::StorePath::Parse(real.substr(real.rfind('/') + 1)));
  return parent->RemoveDirectory(name);
}

}  // namespace
}  // namespace backup

absl::StatusOr<RestoreReport> RestoreBackup(storage::FileSystem* directory,
                                            storage::FileSystem* target,
                                            const RestoreOptions& options) {
  backup::RestoreTarget output(target);
  return backup::RunRestore(backup::DirectoryOnDisk(directory).get(), &output, options);
}

absl::StatusOr<RestoreReport> RestoreBackup(const std::string& directory, const std::string& target,
                                            const RestoreOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(const auto source,
                           backup::OpenBackupDirectory(directory, options.control.cancellation));
  if (storage::IsBucketUrl(target)) {
    return absl::InvalidArgumentError("invalid target: expected a path, not a URL");
  }
  const std::optional<std::string> path = backup::HostPathOf(directory);
  if (target.empty() || (path && backup::IsHostPathWithin(target, *path))) {
    return absl::InvalidArgumentError(
        "invalid target: expected a directory outside the backup directory");
  }
  const bool is_new = absl::IsNotFound(storage::OpenPosixFileSystem(target).status());
  if (is_new && options.dry_run) return backup::RunRestore(source.get(), nullptr, options);
  REPOTXN_RETURN_IF_ERROR(storage::MakeRootDirectory(target));
  REPOTXN_ASSIGN_OR_RETURN(const auto fs, storage::OpenPosixFileSystem(target));
  backup::RestoreTarget output(fs.get());
  absl::StatusOr<RestoreReport> report = backup::RunRestore(source.get(), &output, options);
  if (!report.ok() && is_new) {
    backup::WarnOnFailure("cannot remove the target directory",
                          backup::RemoveHostDirectory(target));
  }
  return report;
}

}  // namespace repotxn::txn
