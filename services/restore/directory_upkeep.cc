// Lists, verifies and prunes a backup directory.
#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "services/backup_directory/directory_index.h"
#include "services/backup_directory/directory_session.h"
#include "services/backup_directory/history_tree.h"
#include "services/restore/restore_sources.h"
#include "storage/base/errno_status.h"
#include "storage/bucket/long_command.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/backup.h"

namespace repotxn::txn {
namespace backup {
namespace {

using Marked = DirectoryIndex::Marked;

// Returns what is wrong with the file, or "".
absl::StatusOr<std::string> CheckAllFrames(Directory* directory, const storage::StorePath& path,
                                           FileId id, ProgressMeter* meter, int64_t* bytes) {
  const auto reader = FrameReader::Open(directory, path, id);
  REPOTXN_RETURN_IF_ERROR(directory->outage());
  if (!reader.ok()) return std::string(reader.status().message());
  std::string buffer;
  for (Extent left{id, 0, (*reader)->size()}; left.bytes > 0;) {
    const auto frame = (*reader)->ReadFrame(&left, &buffer);
    REPOTXN_RETURN_IF_ERROR(directory->outage());
    if (!frame.ok()) return std::string(frame.status().message());
    *bytes += std::ssize(buffer);
    REPOTXN_RETURN_IF_ERROR(meter->Add(std::ssize(buffer)));
  }
  return std::string();
}

// Makes damaged/ hold exactly `marks`.
absl::Status StoreMarks(Directory* directory, const std::map<FileId, std::string>& old,
                        const std::map<FileId, std::string>& marks) {
  if (old.empty() && marks.empty()) return absl::OkStatus();
  for (const auto& [id, problem] : marks) {
    if (old.contains(id)) continue;
    REPOTXN_RETURN_IF_ERROR(directory->Mark(DamagedDirectory() / FileIdText(id)));
  }
  for (const auto& [id, problem] : old) {
    if (marks.contains(id)) continue;
    REPOTXN_RETURN_IF_ERROR(directory->Remove(DamagedDirectory() / FileIdText(id)));
  }
  return directory->Sync(DamagedDirectory());
}

class DirectoryVerifier {
 public:
  DirectoryVerifier(Directory* directory, DirectoryIndex index, const BackupControl& control)
      : directory_(directory), index_(std::move(index)), meter_(control) {}

  absl::StatusOr<BackupVerifyReport> Run(DirectorySession* session) {
    for (const auto& [id, problem] : index_.unreadable()) {
      AddFinding(DescriptorPath(id), problem).backups.push_back(id);
    }
    report_.files = std::ssize(index_.backups()) + std::ssize(index_.unreadable());
    REPOTXN_RETURN_IF_ERROR(CheckData());
    REPOTXN_RETURN_IF_ERROR(CheckArchive());
    // Files that were pruned after the lease ran out are not damage.
    REPOTXN_RETURN_IF_ERROR(session->Confirm());
    const absl::Status stored = StoreMarks(directory_, index_.marks(), marks_);
    index_.set_marks(marks_);
    FindMissingSegments();
    REPOTXN_RETURN_IF_ERROR(FindMissingSources());
    for (const HistorySplit& split : index_.splits()) {
      if (!index_.IsReplaced(split.incarnation))
        AddFinding(BackupsDirectory(), DescribeSplit(split));
    }
    if (report_.ok()) CheckNewestState();
    report_.listing = index_.List();
    REPOTXN_RETURN_IF_ERROR(report_.ok() ? directory_->outage() : session->Confirm());
    if (!stored.ok()) {
      report_.listing.problems.push_back(
          absl::StrCat("damaged/: cannot record the result, so make the next backup a full one: ",
                       stored.message()));
    }
    return std::move(report_);
  }

 private:
  BackupFinding& AddFinding(const storage::StorePath& path, absl::string_view problem) {
    BackupFinding& finding = report_.findings.emplace_back();
    finding.file = path.text();
    finding.problem = std::string(absl::StripPrefix(problem, path.text() + ": "));
    return finding;
  }

  // `problem` is what is known without reading the file. Returns null if it is intact.
  absl::StatusOr<BackupFinding*> CheckFile(const storage::StorePath& path, FileId id,
                                           std::string problem) {
    ++report_.files;
    if (problem.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(problem,
                               CheckAllFrames(directory_, path, id, &meter_, &report_.bytes));
      if (problem.empty()) return nullptr;
      marks_[id] = problem;
    } else if (index_.marks().contains(id)) {
      marks_[id] = problem;
    }
    return &AddFinding(path, problem);
  }

  absl::Status CheckData() {
    int64_t total = 0;
    for (const Descriptor& backup : index_.backups()) {
      for (const auto& [id, use] : backup.data) {
        if (data_.emplace(id, use.size).second) total += use.size;
      }
    }
    REPOTXN_RETURN_IF_ERROR(meter_.Begin("verifying backups", total));
    for (const auto& [id, size] : data_) {
      REPOTXN_ASSIGN_OR_RETURN(
          BackupFinding* const finding,
          CheckFile(DataPath(id), id, index_.ProblemOfData(id, size, Marked::kTry)));
      if (finding == nullptr) continue;
      for (const Descriptor& backup : index_.backups()) {
        if (backup.data.contains(id)) finding->backups.push_back(backup.info.id);
      }
    }
    return absl::OkStatus();
  }

  absl::Status CheckArchive() {
    REPOTXN_RETURN_IF_ERROR(meter_.Begin("verifying the archive"));
    for (const auto& [incarnation, files] : index_.archive()) {
      for (const SegmentFile& file : files) {
        REPOTXN_ASSIGN_OR_RETURN(BackupFinding* const finding,
                                 CheckFile(file.path, file.name.id, file.problem));
        if (finding == nullptr) continue;
        finding->entries.push_back(
            {incarnation, file.name.first, file.name.last, finding->problem});
      }
    }
    return absl::OkStatus();
  }

  // Intact files do not help if what they hold was damaged in the store.
  void CheckNewestState() {
    auto plan = PlanRestore(directory_, index_, {});
    // A trial that makes a restore ask for a choice must not turn this check off.
    if (absl::IsFailedPrecondition(plan.status()))
      plan = PlanRestore(directory_, index_, {.own_incarnation = index_.claims().current()});
    if (!plan.ok()) return;  // The listing shows what the directory covers.
    const absl::Status chosen = ChooseSources(directory_, index_, *plan, {}).status();
    if (chosen.ok()) return;
    const std::string& id = plan->route.backup->info.id;
    AddFinding(DescriptorPath(id), chosen.message()).backups.push_back(id);
  }

  // The source of a splice may lie before the route, where its loss leaves no gap.
  absl::Status FindMissingSources() {
    std::map<storage::StorePath, const SegmentFile*> users;
    for (const Route& route : index_.Routes()) {
      for (const SegmentFile* file : route.segments) {
        for (const Splice& splice : file->splices)
          users.emplace(SegmentPath(file->segment.incarnation, splice.source), file);
      }
    }
    for (const auto& [path, user] : users) {
      REPOTXN_ASSIGN_OR_RETURN(const bool exists, HasFile(directory_, path));
      if (exists) continue;
      const std::string problem = "is missing, and has packs of " + user->path.text();
      AddFinding(path, problem)
          .entries.push_back(
              {user->segment.incarnation, user->name.first, user->name.last, problem});
    }
    return absl::OkStatus();
  }

  void FindMissingSegments() {
    for (const Route& route : index_.Routes()) {
      const auto obstacle = index_.ObstacleAfter(route);
      if (!obstacle || !obstacle->is_damage || obstacle->has_file) continue;
      const ArchiveGap& gap = obstacle->gap;
      const storage::StorePath pattern =
          BucketPath(gap.incarnation, gap.first) / absl::StrCat("*-", gap.last.value(), "-*.log");
      AddFinding(pattern, gap.reason).entries.push_back(gap);
    }
  }

  Directory* const directory_;
  DirectoryIndex index_;
  ProgressMeter meter_;
  std::map<FileId, int64_t> data_;
  std::map<FileId, std::string> marks_;
  BackupVerifyReport report_;
};

// Removes descriptors first, durably, so that no remaining backup ever lacks a file. It removes
// only what its index lists, and names are never reused, so a removal may take effect at any time.
class DirectoryPruner {
 public:
  DirectoryPruner(Directory* directory, DirectorySession* session, DirectoryIndex index,
                  const PruneBackupsOptions& options)
      : session_(session),
        directory_(directory),
        index_(std::move(index)),
        options_(options),
        meter_(options.control) {}

  absl::StatusOr<PruneBackupsReport> Run() {
    if (index_.has_several_families()) {
      return absl::FailedPreconditionError(
          "the directory holds backups of several stores; separate them before pruning");
    }
    REPOTXN_RETURN_IF_ERROR(CheckSplits());
    ChooseBackups();
    ChooseUnreadable();
    ChooseExcluded();
    for (const Descriptor* backup : relied_on_) {
      if (!report_.removed.empty()) REPOTXN_RETURN_IF_ERROR(CheckIntact(*backup));
    }
    REPOTXN_RETURN_IF_ERROR(meter_.Begin("removing files"));
    REPOTXN_RETURN_IF_ERROR(session_->Confirm());
    for (const BackupInfo& info : report_.removed) {
      REPOTXN_RETURN_IF_ERROR(Remove(CompletedDirectory() / info.id));
    }
    REPOTXN_RETURN_IF_ERROR(Sync(CompletedDirectory()));
    for (const BackupInfo& info : report_.removed) {
      REPOTXN_RETURN_IF_ERROR(Remove(DescriptorPath(info.id)));
    }
    // Also if none was removed now: an earlier run may have died before this sync.
    REPOTXN_RETURN_IF_ERROR(Sync(BackupsDirectory()));
    // No backup that begins after this can share the data of a removed one.
    REPOTXN_RETURN_IF_ERROR(session_->Confirm());
    // What an unreadable descriptor needs is unknown, and another copy may repair it. The same goes
    // for a copy of the directory that has no descriptor yet.
    if (!keeps_unreadable_ && !kept_.empty()) {
      REPOTXN_RETURN_IF_ERROR(RemoveData());
      REPOTXN_RETURN_IF_ERROR(RemoveArchive());
      REPOTXN_RETURN_IF_ERROR(RemoveExcluded());
    }
    REPOTXN_ASSIGN_OR_RETURN(const auto leftovers, session_->ListLeftovers());
    for (const storage::StorePath& path : leftovers) REPOTXN_RETURN_IF_ERROR(Remove(path));
    if (!options_.dry_run)
      WarnOnFailure("cannot free abandoned uploads", session_->DropUnfinished());
    return std::move(report_);
  }

 private:
  absl::Status CheckSplits() {
    for (const HistorySplit& split : index_.splits()) {
      if (IsInUse(split.incarnation) || !index_.IsReplaced(split.incarnation)) {
        return absl::FailedPreconditionError("nothing was pruned, because " + DescribeSplit(split));
      }
      report_.warnings.push_back(absl::StrCat("the replaced incarnation ",
                                              split.incarnation.ToHex(),
                                              " has several histories, which are pruned as one"));
    }
    return absl::OkStatus();
  }

  // Abandoned histories stay until the rules keep nothing that is as old as they are, so that a
  // wrong choice can be undone for that long.
  void ChooseExcluded() {
    absl::Time newest = absl::InfinitePast();
    for (const Descriptor& backup : index_.excluded_backups()) {
      newest = std::max(newest, backup.info.time);
    }
    for (const SegmentFile& file : index_.excluded_segments()) {
      newest = std::max(newest, file.segment.written_at);
    }
    keeps_excluded_ = (!options_.keep_last && !options_.keep_since) || keeps_unreadable_ ||
                      good_.empty() || newest >= kept_.front()->info.time ||
                      newest >= options_.keep_since.value_or(absl::InfiniteFuture());
    for (const Descriptor& backup : index_.excluded_backups()) {
      (keeps_excluded_ ? report_.kept : report_.removed).push_back(index_.InfoOf(backup));
    }
    if (keeps_excluded_) return;
    for (const BackupHistory& history : index_.abandoned()) {
      report_.warnings.push_back(absl::StrCat("the rules no longer keep the abandoned history ",
                                              history.name, ", to LSN ", history.last.value()));
    }
  }

  // A note names the end of its history, so the segments go from the oldest on, and the note last.
  absl::Status RemoveExcluded() {
    if (keeps_excluded_) return absl::OkStatus();
    for (const SegmentFile& file : index_.excluded_segments()) {
      REPOTXN_RETURN_IF_ERROR(RemoveWithMark(file.path, file.name.id));
      REPOTXN_RETURN_IF_ERROR(Sync(file.path.Parent()));
    }
    for (const HistoryNote& note : index_.notes()) {
      const auto needs_note = [&note](const Descriptor* backup) {
        return backup->info.incarnation == note.incarnation &&
               (note.kind == HistoryNote::Kind::kSplit || backup->end.lsn < note.shared);
      };
      if (std::ranges::any_of(kept_, needs_note)) continue;
      REPOTXN_RETURN_IF_ERROR(Remove(HistoryNotePath(note)));
    }
    return absl::OkStatus();
  }

  bool IsKeptByCount(int64_t newer_good) const {
    if (!options_.keep_last && !options_.keep_since) return true;
    return newer_good < options_.keep_last.value_or(1);
  }

  // The backups of a restore drill must not take the place of those of such a history.
  bool IsInUse(const StoreId& incarnation) const {
    return incarnation == options_.own_incarnation || incarnation == index_.claims().current();
  }

  void ChooseBackups() {
    // Of each incarnation, the good backup with the highest LSN. A follower that lags writes a
    // later backup of an earlier state.
    std::map<StoreId, const Descriptor*> newest;
    // The time of the backup from which `keep_since` is restored. One that was taken under a clock
    // that was behind must not displace the true one.
    std::map<StoreId, absl::Time> starts;
    std::set<const Descriptor*> kept;
    absl::Time oldest_kept = absl::InfiniteFuture();
    for (auto it = index_.backups().rbegin(); it != index_.backups().rend(); ++it) {
      const BackupInfo info = index_.InfoOf(*it);
      const bool is_good =
          info.problem.empty() && info.damaged_source.empty() && index_.IsConfirmed(*it);
      bool is_kept = IsKeptByCount(std::ranges::count_if(good_, [&](const Descriptor* newer) {
        return newer->info.incarnation == info.incarnation || !IsInUse(info.incarnation);
      }));
      if (options_.keep_since && info.time > *options_.keep_since) {
        is_kept = true;
      } else if (options_.keep_since && is_good &&
                 (!starts.contains(info.incarnation) || info.time > starts[info.incarnation])) {
        starts[info.incarnation] = info.time;
        is_kept = is_kept || info.time == *options_.keep_since || StartsArchive(*it);
      }
      // The descriptor of a failed backup may arrive after its data was pruned. It would fail every
      // verification for as long as the rules kept it.
      if (!index_.IsConfirmed(*it) && !info.problem.empty() && newest.contains(info.incarnation))
        continue;
      if (is_good) {
        good_.push_back(&*it);
        const Descriptor*& best = newest[info.incarnation];
        if (best == nullptr || info.lsn > best->info.lsn) best = &*it;
      }
      if (!is_kept) continue;
      kept.insert(&*it);
      oldest_kept = std::min(oldest_kept, info.time);
    }
    // A store goes on archiving while a restored copy of it writes newer backups.
    for (const auto& [incarnation, backup] : newest) {
      if (incarnation != good_.front()->info.incarnation && !IsInUse(incarnation) &&
          !HasArchivedSince(incarnation, oldest_kept)) {
        continue;
      }
      kept.insert(backup);
      relied_on_.insert(backup);
    }
    // Until a complete backup of their history follows, damaged ones may have the only intact copy
    // of their other repositories.
    for (const Descriptor& backup : index_.backups()) {
      const BackupInfo& info = backup.info;
      const auto good = newest.find(info.incarnation);
      const bool is_followed = good != newest.end() && good->second->info.lsn >= info.lsn;
      if (info.damaged_source.empty() || is_followed) continue;
      if (IsInUse(info.incarnation) || HasArchivedSince(info.incarnation, oldest_kept) ||
          (good != newest.end() && kept.contains(good->second))) {
        kept.insert(&backup);
      }
    }
    if (!good_.empty()) relied_on_.insert(good_.front());
    for (const Descriptor& backup : index_.backups()) {
      if (kept.contains(&backup)) kept_.push_back(&backup);
      (kept.contains(&backup) ? report_.kept : report_.removed).push_back(index_.InfoOf(backup));
    }
  }

  bool HasArchivedSince(const StoreId& incarnation, absl::Time time) const {
    return std::ranges::any_of(index_.SegmentsOf(incarnation), [time](const SegmentFile& file) {
      return file.segment.written_at >= time;
    });
  }

  bool StartsArchive(const Descriptor& backup) const {
    const Route route = index_.Follow(backup, Marked::kTry);
    return !route.segments.empty() && route.end_time >= *options_.keep_since;
  }

  void ChooseUnreadable() {
    for (const auto& [id, problem] : index_.unreadable()) {
      BackupInfo info;
      info.id = id;
      info.problem = problem;
      const int64_t newer_good = std::count_if(good_.begin(), good_.end(), [&](const auto* good) {
        return HasEarlierId(info.id, good->info.id);
      });
      // The error may pass, and `keep_since` needs the last backup before that time too.
      const auto is_later_start = [&](const Descriptor* good) {
        return HasEarlierId(info.id, good->info.id) && good->info.time <= *options_.keep_since;
      };
      const bool is_kept =
          IsKeptByCount(newer_good) ||
          (options_.keep_since && std::none_of(good_.begin(), good_.end(), is_later_start));
      keeps_unreadable_ = keeps_unreadable_ || is_kept;
      (is_kept ? report_.kept : report_.removed).push_back(std::move(info));
    }
  }

  absl::Status CheckIntact(const Descriptor& backup) {
    REPOTXN_RETURN_IF_ERROR(meter_.Begin("verifying the newest backup", backup.info.bytes));
    int64_t bytes = 0;
    for (const auto& [id, use] : backup.data) {
      REPOTXN_ASSIGN_OR_RETURN(const std::string problem,
                               CheckAllFrames(directory_, DataPath(id), id, &meter_, &bytes));
      if (problem.empty()) continue;
      REPOTXN_RETURN_IF_ERROR(session_->Confirm());
      return absl::DataLossError(absl::StrCat("nothing was pruned, because backup ", backup.info.id,
                                              " is damaged: ", problem,
                                              ". Verify the directory, then create a backup"));
    }
    return absl::OkStatus();
  }

  absl::Status Remove(const storage::StorePath& path) {
    const auto size = directory_->SizeOf(path);
    if (absl::IsNotFound(size.status())) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(size.status());
    REPOTXN_RETURN_IF_ERROR(meter_.Add(*size));
    if (!options_.dry_run) REPOTXN_RETURN_IF_ERROR(directory_->Remove(path));
    ++report_.files_removed;
    report_.bytes_freed += *size;
    return absl::OkStatus();
  }

  absl::Status Sync(const storage::StorePath& folder) {
    return options_.dry_run ? absl::OkStatus() : storage::UnlessNotFound(directory_->Sync(folder));
  }

  absl::Status RemoveWithMark(const storage::StorePath& path, FileId id) {
    REPOTXN_RETURN_IF_ERROR(Remove(path));
    return index_.marks().contains(id) ? Remove(DamagedDirectory() / FileIdText(id))
                                       : absl::OkStatus();
  }

  absl::Status RemoveData() {
    std::set<FileId> needed;
    for (const Descriptor* backup : kept_) {
      for (const auto& [id, use] : backup->data) needed.insert(id);
    }
    for (const Descriptor& backup : index_.excluded_backups()) {
      if (!keeps_excluded_) break;
      for (const auto& [id, use] : backup.data) needed.insert(id);
    }
    for (const FileId id : index_.data_files()) {
      if (!needed.contains(id)) REPOTXN_RETURN_IF_ERROR(RemoveWithMark(DataPath(id), id));
    }
    return absl::OkStatus();
  }

  // The segments whose packs are needed by those that stay.
  std::set<FileId> SourcesAfter(const std::vector<SegmentFile>& files, wal::Lsn oldest) const {
    std::set<FileId> sources;
    for (const auto* list : {&files, &index_.excluded_segments()}) {
      for (const SegmentFile& file : *list) {
        if (list == &files ? file.name.last <= oldest : !keeps_excluded_) continue;
        for (const Splice& splice : file.splices) sources.insert(splice.source.id);
      }
    }
    return sources;
  }

  absl::Status RemoveArchive() {
    for (const auto& [incarnation, files] : index_.archive()) {
      wal::Lsn oldest = wal::Lsn::Max();
      for (const Descriptor* backup : kept_) {
        if (backup->info.incarnation == incarnation) oldest = std::min(oldest, backup->end.lsn);
      }
      // A history without a backup may be a new one, whose first backup is still to come.
      if (oldest == wal::Lsn::Max() && HasArchivedSince(incarnation, kept_.front()->info.time)) {
        continue;
      }
      const std::set<FileId> sources = SourcesAfter(files, oldest);
      for (const SegmentFile& file : files) {
        if (file.name.last > oldest || sources.contains(file.name.id)) continue;
        REPOTXN_RETURN_IF_ERROR(RemoveWithMark(file.path, file.name.id));
        // The newest folder stays, since an archiver may be about to use it.
        if (options_.dry_run || file.path.Parent() == files.back().path.Parent()) continue;
        REPOTXN_RETURN_IF_ERROR(directory_->RemoveIfEmpty(file.path.Parent()));
      }
    }
    return absl::OkStatus();
  }

  DirectorySession* const session_;
  Directory* const directory_;
  const DirectoryIndex index_;
  const PruneBackupsOptions& options_;
  ProgressMeter meter_;
  std::vector<const Descriptor*> kept_;    // Oldest first.
  std::vector<const Descriptor*> good_;    // Newest first.
  std::set<const Descriptor*> relied_on_;  // Read in full before another backup is removed.
  bool keeps_unreadable_ = false;
  bool keeps_excluded_ = true;
  PruneBackupsReport report_;
};

absl::StatusOr<BackupListing> ListDirectory(Directory* directory) {
  REPOTXN_RETURN_IF_ERROR(directory->CheckHoldsBackups());
  REPOTXN_ASSIGN_OR_RETURN(const auto index, LoadHistories(directory, DirectoryIndex::Scope::kAll));
  BackupListing listing = index.List();
  REPOTXN_RETURN_IF_ERROR(directory->outage());
  return listing;
}

absl::StatusOr<BackupVerifyReport> VerifyDirectory(Directory* directory,
                                                   const BackupControl& control) {
  REPOTXN_RETURN_IF_ERROR(directory->CheckHoldsBackups());
  const storage::LongCommand patient;
  REPOTXN_ASSIGN_OR_RETURN(const auto session, directory->Begin(DirectorySession::Purpose::kRead));
  REPOTXN_ASSIGN_OR_RETURN(auto index, LoadHistories(directory, DirectoryIndex::Scope::kAll));
  return DirectoryVerifier(directory, std::move(index), control).Run(session.get());
}

absl::StatusOr<PruneBackupsReport> PruneDirectory(Directory* directory,
                                                  const PruneBackupsOptions& options) {
  if (options.keep_last.value_or(1) < 1) {
    return absl::InvalidArgumentError("invalid number of backups to keep: expected at least 1");
  }
  REPOTXN_RETURN_IF_ERROR(directory->CheckHoldsBackups());
  const storage::LongCommand patient;
  REPOTXN_ASSIGN_OR_RETURN(const auto session, directory->Begin(DirectorySession::Purpose::kPrune));
  REPOTXN_ASSIGN_OR_RETURN(auto index, LoadHistories(directory, DirectoryIndex::Scope::kAll));
  return DirectoryPruner(directory, session.get(), std::move(index), options).Run();
}

}  // namespace
}  // namespace backup

absl::StatusOr<BackupListing> ListBackups(storage::FileSystem* directory) {
  return backup::ListDirectory(backup::DirectoryOnDisk(directory).get());
}

absl::StatusOr<BackupListing> ListBackups(const std::string& directory,
                                          const BackupControl& control) {
  REPOTXN_ASSIGN_OR_RETURN(const auto opened,
                           backup::OpenBackupDirectory(directory, control.cancellation));
  return backup::ListDirectory(opened.get());
}

absl::StatusOr<BackupVerifyReport> VerifyBackups(storage::FileSystem* directory,
                                                 const BackupControl& control) {
  return backup::VerifyDirectory(backup::DirectoryOnDisk(directory).get(), control);
}

absl::StatusOr<BackupVerifyReport> VerifyBackups(const std::string& directory,
                                                 const BackupControl& control) {
  REPOTXN_ASSIGN_OR_RETURN(const auto opened,
                           backup::OpenBackupDirectory(directory, control.cancellation));
  return backup::VerifyDirectory(opened.get(), control);
}

absl::StatusOr<PruneBackupsReport> PruneBackups(storage::FileSystem* directory,
                                                const PruneBackupsOptions& options) {
  return backup::PruneDirectory(backup::DirectoryOnDisk(directory).get(), options);
}

absl::StatusOr<PruneBackupsReport> PruneBackups(const std::string& directory,
                                                const PruneBackupsOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(const auto opened,
                           backup::OpenBackupDirectory(directory, options.control.cancellation));
  return backup::PruneDirectory(opened.get(), options);
}

}  // namespace repotxn::txn
