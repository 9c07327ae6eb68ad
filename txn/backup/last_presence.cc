#include "txn/backup/last_presence.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/check.h"
#include "storage/status_macros.h"
#include "txn/backup/directory_index.h"
#include "txn/backup/directory_session.h"
#include "txn/backup/restore_filter.h"
#include "txn/backup/restore_plan.h"
#include "txn/format/catalogue.h"

namespace repotxn::txn::backup {
namespace {

absl::StatusOr<bool> PathRowHasRepository(const std::optional<std::string>& value) {
  if (!value) return false;
  REPOTXN_ASSIGN_OR_RETURN(const PathRow row, DecodePathRow(*value));
  return row.repository.has_value();
}

// Considers the LSNs from the plan's backup to its end.
absl::StatusOr<std::optional<wal::Lsn>> LastPresenceIn(storage::FileSystem* directory,
                                                       const RestorePlan& plan,
                                                       const std::string& path_key,
                                                       ProgressMeter* meter) {
  const Descriptor& backup = *plan.route.backup;
  bool is_present = false;
  REPOTXN_RETURN_IF_ERROR(
      VisitBackupRows(directory, backup, [&](absl::string_view key, absl::string_view value) {
        if (key != path_key) return absl::OkStatus();
        REPOTXN_ASSIGN_OR_RETURN(const auto versioned, SplitVersion(value));
        REPOTXN_ASSIGN_OR_RETURN(is_present, PathRowHasRepository(versioned.second));
        return absl::OkStatus();
      }));
  std::optional<wal::Lsn> last;
  const auto add_entry = [&](const wal::DecodedEntry& entry, PieceReader* payload) {
    if (is_present && entry.lsn > backup.end.lsn) last = entry.lsn.Previous();
    for (const auto& [key, value] : CatalogueChanges(entry.manifest)) {
      if (key != path_key) continue;
      REPOTXN_ASSIGN_OR_RETURN(is_present, PathRowHasRepository(value));
    }
    REPOTXN_RETURN_IF_ERROR(meter->Add(0));
    return SkipPayload(entry.manifest, payload);
  };
  REPOTXN_RETURN_IF_ERROR(VisitPlannedEntries(directory, plan, add_entry));
  return is_present ? plan.lsn : last;
}

const Descriptor* BackupBefore(const DirectoryIndex& index, const Descriptor& later) {
  const Descriptor* best = nullptr;
  for (const Descriptor& backup : index.backups()) {
    if (backup.info.incarnation != later.info.incarnation || backup.end.lsn >= later.end.lsn) {
      continue;
    }
    if (best == nullptr || backup.end.lsn >= best->end.lsn) best = &backup;
  }
  return best;
}

}  // namespace

absl::StatusOr<RestoreOptions> FindLastPresence(const std::string& directory,
                                                RestoreOptions options) {
  REPOTXN_DCHECK(options.backup.empty() && !options.lsn && !options.time);
  REPOTXN_ASSIGN_OR_RETURN(const auto fs, OpenBackupDirectory(directory));
  REPOTXN_ASSIGN_OR_RETURN(const auto session,
                           DirectorySession::Begin(fs.get(), DirectorySession::Purpose::kRead));
  REPOTXN_ASSIGN_OR_RETURN(const auto index,
                           DirectoryIndex::Load(fs.get(), DirectoryIndex::Scope::kAll));
  ProgressMeter meter(options.control);
  while (true) {
    REPOTXN_RETURN_IF_ERROR(meter.Begin("looking for the repository"));
    REPOTXN_ASSIGN_OR_RETURN(const RestorePlan plan, PlanRestore(fs.get(), index, options));
    const Descriptor& backup = *plan.route.backup;
    REPOTXN_ASSIGN_OR_RETURN(
        options.lsn, LastPresenceIn(fs.get(), plan, PathKey(options.only_repository), &meter));
    options.backup = backup.info.id;
    if (options.lsn) return options;

    const Descriptor* const earlier = BackupBefore(index, backup);
    if (earlier == nullptr) {
      return absl::NotFoundError(absl::StrCat("there was no repository ", options.only_repository,
                                              " at any restorable point since backup ",
                                              backup.info.id));
    }
    options.backup = earlier->info.id;
    options.lsn =
        std::min(backup.end.lsn, index.Follow(*earlier, DirectoryIndex::Marked::kTry).end.lsn);
  }
}

}  // namespace repotxn::txn::backup
