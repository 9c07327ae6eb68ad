#include "services/backup/backup_watch.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/backup_directory/directory_index.h"
#include "services/backup_directory/directory_session.h"
#include "services/backup_directory/history_tree.h"
#include "services/scan/copy_walk.h"
#include "storage/status_macros.h"

namespace repotxn::txn::backup {
namespace {

// A data file that goes missing changes no name that each look lists.
constexpr absl::Duration kDescriptorsReadAfter = absl::Minutes(10);

// The row has the path of the last watched directory in which the store has seen its backup. It
// tells an unmounted disk from a directory that is still new.
std::string BackedUpDirectoryKey() { return absl::StrCat(kLocalBackupPrefix, "directory"); }

// A backup from the future would silence the alarm until then. The clocks of nodes differ a little.
absl::Time CredibleBackupTime(absl::Time time, absl::Time now) {
  return time <= now + absl::Minutes(15) ? time : absl::InfinitePast();
}

}  // namespace

void BackupWatch::Configure(const std::string& directory, absl::Duration age_max) {
  const storage::MutexLock lock(&mutex_);
  directory_ = directory;
  age_max_ = age_max;
}

std::string BackupWatch::directory() const {
  const storage::MutexLock lock(&mutex_);
  return directory_.empty() ? source_->root()->options().archive_directory : directory_;
}

void BackupWatch::Look(const absl::StatusOr<std::unique_ptr<Directory>>& opened, bool is_thorough) {
  const storage::MutexLock looking(&look_mutex_);
  const absl::StatusOr<Content> content =
      opened.ok() ? ReadContent(opened->get(), is_thorough) : opened.status();
  // A bucket that does not answer is taken to hold what it did before.
  const auto note_outage = [this](const absl::Status& cause) {
    const storage::MutexLock lock(&mutex_);
    if (!absl::IsCancelled(cause)) findings_.unreachable = std::string(cause.message());
  };
  const bool is_bucket = !HostPathOf(directory());
  if (is_bucket && (!opened.ok() || !(*opened)->outage().ok()))
    return note_outage(content.status());
  Findings found = Judge(content);
  if (const auto compared = content.ok() ? CompareIfDue(opened->get()) : absl::OkStatus();
      !compared.ok()) {
    if (is_bucket) return note_outage(compared);
    found.missing = absl::StrCat("cannot confirm that ", directory(),
                                 " has only this store's history: ", compared.message());
  }
  if (verdict_.split) found.diverged = DescribeSplit(*verdict_.split);
  if (content.ok() && content->has_start && !source_->is_empty_node()) {
    const auto other = source_->ClaimHistory(opened->get(), /*insists=*/false);
    if (other.ok()) {
      found.displaced_by = *other;
    } else if (is_bucket && !absl::IsFailedPrecondition(other.status())) {
      return note_outage(other.status());
    } else {
      found.missing = absl::StrCat("cannot make this store's history the current one in ",
                                   directory(), ": ", other.status().message());
    }
  }
  const storage::MutexLock lock(&mutex_);
  findings_ = std::move(found);
}

void BackupWatch::Suspect() {
  const storage::MutexLock looking(&look_mutex_);
  // A known split ends only when its note is removed, which each look notices.
  if (!verdict_.split) verdict_.compare_again_at = wal::Lsn::Zero();
}

absl::Status BackupWatch::Supersede(Directory* directory) {
  const storage::MutexLock looking(&look_mutex_);
  return history_->Supersede(directory);
}

// Comparing reads the end of each recent segment, which is too much for every look.
absl::Status BackupWatch::CompareIfDue(Directory* directory) {
  if (source_->state()->committed_lsn() < verdict_.compare_again_at) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(verdict_, history_->Compare(directory));
  return absl::OkStatus();
}

absl::StatusOr<BackupWatch::Content> BackupWatch::ReadContent(Directory* directory,
                                                              bool is_thorough) {
  std::vector<std::string> names;
  for (const storage::StorePath& path : {BackupsDirectory(), DamagedDirectory()}) {
    REPOTXN_ASSIGN_OR_RETURN(const auto listed, directory->List(path, ""));
    names.insert(names.end(), listed.begin(), listed.end());
  }
  const absl::Duration now = source_->root()->clock()->Monotonic();
  // On a disk a bad verdict may come from a passing error, so only a good one is kept.
  const bool is_trusted = content_.has_start || directory->is_bucket();
  if (!is_thorough && is_trusted && names == names_ && now < read_again_at_) return content_;
  if (names != names_) verdict_.compare_again_at = wal::Lsn::Zero();
  content_ = {};
  read_again_at_ = now;
  REPOTXN_ASSIGN_OR_RETURN(const auto identity, source_->ReadIdentity());
  REPOTXN_ASSIGN_OR_RETURN(const auto index,
                           LoadHistories(directory, DirectoryIndex::Scope::kBackups));
  for (const Descriptor& backup : index.backups()) {
    const BackupInfo info = index.InfoOf(backup);
    const bool is_own = info.incarnation == identity.incarnation;
    content_.has_family = content_.has_family || is_own || backup.family == identity.family;
    if (!is_own || !info.problem.empty() || source_->PredatesRebuild(info)) continue;
    content_.has_start = true;
    const absl::Time time = CredibleBackupTime(info.time, source_->root()->clock()->Now());
    if (info.damaged_source.empty()) content_.newest = std::max(content_.newest, time);
  }
  names_ = std::move(names);
  read_again_at_ = now + kDescriptorsReadAfter;
  return content_;
}

BackupWatch::Findings BackupWatch::Judge(const absl::StatusOr<Content>& content) {
  const std::string path = directory();
  storage::MetadataStore* const metadata = source_->state()->metadata();
  const absl::StatusOr<std::string> noted = metadata->Get(BackedUpDirectoryKey());
  // A failed read must not silence the alarm about lost backups.
  const bool had_start = noted.ok() ? *noted == path : !absl::IsNotFound(noted.status());
  Findings found;
  if (content.ok() && content->has_start) {
    found.newest = content->newest;
    if (had_start) return found;
    storage::MetadataBatch batch;
    batch.Put(BackedUpDirectoryKey(), path);
    WarnOnFailure("cannot note that the backup directory is in use",
                  metadata->Write(batch, storage::MetadataSync::kSynced));
    return found;
  }
  if (content.ok() && content->has_family) {
    found.missing =
        absl::StrCat(path, " has no complete backup of the store's present history; take a backup");
    return found;
  }
  // Without an archive, the backups may all be meant to go elsewhere.
  const bool is_archiving = !source_->root()->options().archive_directory.empty();
  if (!had_start && !is_archiving) return found;
  found.awaits_first = !had_start && !source_->status().last_backup;
  if (!content.ok()) {
    found.missing = absl::StrCat("cannot read ", path, ": ", content.status().message());
  } else if (found.awaits_first) {
    found.missing = "the archive cannot be restored until the first backup is taken";
  } else {
    found.missing = absl::StrCat(path, " has no backup to restore from; ",
                                 HostPathOf(path) ? "mount its disk, or " : "", "take a backup");
  }
  return found;
}

void BackupWatch::Describe(BackupStatus* status) const {
  const absl::Time now = source_->root()->clock()->Now();
  const storage::MutexLock lock(&mutex_);
  status->missing_backup = findings_.missing;
  status->unreachable = findings_.unreachable;
  status->diverged = findings_.diverged;
  status->awaits_first_backup = findings_.awaits_first;
  status->displaced_by = findings_.displaced_by;
  status->newest_backup_time = CredibleBackupTime(findings_.newest, now);
  if (const auto& last = status->last_backup; last && last->damaged_source.empty()) {
    status->newest_backup_time =
        std::max(status->newest_backup_time, CredibleBackupTime(last->time, now));
  }
  // Another node may have written a newer backup to a bucket that cannot be seen.
  status->is_overdue = findings_.unreachable.empty() && age_max_ > absl::ZeroDuration() &&
                       now - status->newest_backup_time > age_max_;
}

}  // namespace repotxn::txn::backup
