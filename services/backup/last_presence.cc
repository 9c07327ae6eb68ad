#include "services/backup/last_presence.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "services/backup/directory_index.h"
#include "services/backup/directory_session.h"
#include "services/backup/history_tree.h"
#include "services/backup/path_history.h"
#include "services/backup/restore_plan.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::txn::backup {
namespace {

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

// Walks back through the backups of each history, and notes the ranges that it cannot read.
class PresenceSearch {
 public:
  PresenceSearch(Directory* directory, const DirectoryIndex& index, const RestoreOptions& options)
      : directory_(directory), index_(index), options_(options), meter_(options.control) {}

  absl::StatusOr<LastPresence> Run() {
    REPOTXN_ASSIGN_OR_RETURN(const RestorePlan newest, PlanRestore(directory_, index_, options_));
    std::vector<StoreId> histories = {newest.route.backup->info.incarnation};
    for (auto it = index_.backups().rbegin(); it != index_.backups().rend(); ++it) {
      if (options_.incarnation || absl::c_linear_search(histories, it->info.incarnation)) continue;
      histories.push_back(it->info.incarnation);
    }
    for (const StoreId& history : histories) {
      REPOTXN_ASSIGN_OR_RETURN(std::optional<LastPresence> found, SearchHistory(history));
      if (!found) continue;
      if (!gap_.ok()) return GapError(history, *found->options.lsn, histories.size() > 1);
      found->warnings.insert(found->warnings.begin(), Summary(history, histories.front()));
      return *std::move(found);
    }
    return absl::NotFoundError(absl::StrCat("there was no repository ", options_.only_repository,
                                            " at any restorable point", gap_.ok() ? "" : "; ",
                                            gap_.message()));
  }

 private:
  absl::StatusOr<std::optional<LastPresence>> SearchHistory(const StoreId& history) {
    LastPresence found{options_, {}};
    RestoreOptions& point = found.options;
    point.incarnation = history;
    while (true) {
      REPOTXN_RETURN_IF_ERROR(meter_.Begin("looking for the repository"));
      REPOTXN_ASSIGN_OR_RETURN(const RestorePlan plan, PlanRestore(directory_, index_, point));
      const Descriptor& backup = *plan.route.backup;
      REPOTXN_ASSIGN_OR_RETURN(const auto spans,
                               ReadPathSpans(directory_, plan, point.only_repository, &meter_));
      point.backup = backup.info.id;
      if (!spans.empty()) {
        point.lsn = spans.back().last;
        if (point.lsn == backup.end.lsn && plan.route.segments.empty()) {
          found.warnings.push_back(BackupOnlyWarning(backup.info));
        }
        return found;
      }
      const Descriptor* const earlier = BackupBefore(index_, backup);
      if (earlier == nullptr) return std::nullopt;
      const Route route = index_.Follow(*earlier, DirectoryIndex::Marked::kTry);
      if (!index_.Reaches(route, backup.end)) NoteGap(route, backup);
      point.backup = earlier->info.id;
      point.lsn = std::min(backup.end.lsn, route.end.lsn);
    }
  }

  // `route` does not lead to the backup `later`. That is no fault if archiving had not begun.
  void NoteGap(const Route& route, const Descriptor& later) {
    const auto files = index_.archive().find(later.info.incarnation);
    if (files == index_.archive().end()) return;
    const std::optional<Obstacle> obstacle = index_.ObstacleAfter(route);
    const bool is_damage = obstacle && obstacle->is_damage;
    if (!is_damage && files->second.front().name.first > later.end.lsn) return;
    gap_ = absl::Status(is_damage ? absl::StatusCode::kDataLoss : absl::StatusCode::kOutOfRange,
                        obstacle && route.end.lsn < later.end.lsn
                            ? DescribeGap(obstacle->gap)
                            : absl::StrCat("the archive does not lead to backup ", later.info.id));
  }

  absl::Status GapError(const StoreId& history, wal::Lsn last, bool names_history) const {
    return {gap_.code(),
            absl::StrCat("cannot find the last state of ", options_.only_repository, ": ",
                         gap_.message(), ". It may have changed there. For its last known state, ",
                         "use --at ", names_history ? history.ToHex() + "." : "", last.value())};
  }

  std::string Summary(const StoreId& history, const StoreId& newest) const {
    if (history == newest) {
      return options_.only_repository +
             " was deleted or moved later; this is its last state in the backup directory";
    }
    return absl::StrCat(options_.only_repository, " is at no restorable point of incarnation ",
                        newest.ToHex(), "; this is its last state in the earlier incarnation ",
                        history.ToHex());
  }

  Directory* const directory_;
  const DirectoryIndex& index_;
  const RestoreOptions& options_;
  ProgressMeter meter_;
  absl::Status gap_;  // The earliest so far.
};

}  // namespace

absl::StatusOr<LastPresence> FindLastPresence(const std::string& location,
                                              const RestoreOptions& options) {
  REPOTXN_DCHECK(options.backup.empty() && !options.lsn && !options.time);
  REPOTXN_ASSIGN_OR_RETURN(const auto directory,
                           OpenBackupDirectory(location, options.control.cancellation));
  REPOTXN_ASSIGN_OR_RETURN(const auto session, directory->Begin(DirectorySession::Purpose::kRead));
  REPOTXN_ASSIGN_OR_RETURN(const auto index,
                           LoadHistories(directory.get(), DirectoryIndex::Scope::kAll, options));
  absl::StatusOr<LastPresence> found = PresenceSearch(directory.get(), index, options).Run();
  REPOTXN_RETURN_IF_ERROR(session->Confirm());
  return found;
}

}  // namespace repotxn::txn::backup
