#include "services/restore/path_history.h"

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "services/backup_directory/directory_index.h"
#include "services/backup_directory/history_tree.h"
#include "services/restore/restore_filter.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"

namespace repotxn::txn {
namespace backup {
namespace {

// Follows the rows of paths through a backup and the entries after it.
class PathTracker {
 public:
  PathTracker(const BackupInfo& backup, const std::string& only) : backup_(backup), only_(only) {}

  bool IsWanted(absl::string_view key) const {
    return absl::ConsumePrefix(&key, prefix_) && (only_.empty() || key == only_);
  }

  // The row has this value from `lsn` on. States before the backup's LSN cannot be restored.
  absl::Status Set(absl::string_view key, const std::optional<std::string>& value, wal::Lsn lsn,
                   absl::Time time) {
    PathRow row;
    if (value) {
      REPOTXN_ASSIGN_OR_RETURN(row, DecodePathRow(*value));
    }
    const std::string path(key.substr(prefix_.size()));
    std::vector<RepositorySpan>& spans = spans_[path];
    if (!spans.empty() && spans.back().is_latest) {
      if (spans.back().id == row.repository) return absl::OkStatus();
      if (lsn <= backup_.lsn) {
        spans.pop_back();
      } else {
        spans.back().last = lsn.Previous();
        spans.back().until = time;
        spans.back().is_latest = false;
      }
    }
    if (!row.repository) return absl::OkStatus();
    const wal::Lsn first = std::max(lsn, backup_.lsn);
    spans.push_back({backup_.incarnation, path, *row.repository, first, first, time, true});
    return absl::OkStatus();
  }

  std::vector<RepositorySpan> Finish(wal::Lsn end, absl::Time end_time) {
    std::vector<RepositorySpan> all;
    for (auto& [path, spans] : spans_) {
      for (RepositorySpan& span : spans) {
        if (span.is_latest) {
          span.last = end;
          span.until = end_time;
        }
        all.push_back(std::move(span));
      }
    }
    return all;
  }

 private:
  const BackupInfo& backup_;
  const std::string& only_;
  const std::string prefix_ = PathKey("");
  std::map<std::string, std::vector<RepositorySpan>> spans_;
};

// One plan for each backup of the history, up to the next backup or to `last`, lowest LSN first.
std::vector<RestorePlan> PlansOfHistory(const DirectoryIndex& index, const StoreId& incarnation,
                                        wal::Lsn last) {
  std::map<wal::Lsn, const Descriptor*> backups;
  for (const Descriptor& backup : index.backups()) {
    if (backup.info.incarnation != incarnation || backup.end.lsn > last) continue;
    const Descriptor*& chosen = backups[backup.end.lsn];
    if (chosen == nullptr || index.ProblemOf(backup, DirectoryIndex::Marked::kAvoid).empty()) {
      chosen = &backup;
    }
  }
  std::vector<RestorePlan> plans;
  for (const auto& [lsn, backup] : backups) {
    if (!plans.empty()) plans.back().lsn = std::min(plans.back().lsn, lsn);
    RestorePlan& plan = plans.emplace_back();
    plan.route = index.Follow(*backup, DirectoryIndex::Marked::kTry);
    plan.lsn = std::min(plan.route.end.lsn, last);
  }
  return plans;
}

// Appends the spans of the next plan of a history to those of their paths.
void ContinueSpans(std::vector<RepositorySpan> next,
                   std::map<std::string, std::vector<RepositorySpan>>* by_path) {
  std::set<const std::string*> open;
  for (auto& [path, spans] : *by_path) {
    if (std::exchange(spans.back().is_latest, false)) open.insert(&path);
  }
  for (RepositorySpan& span : next) {
    auto& [path, spans] = *by_path->try_emplace(span.path).first;
    if (open.erase(&path) > 0 && spans.back().id == span.id) {
      span.first = spans.back().first;
      spans.pop_back();
    }
    spans.push_back(std::move(span));
  }
}

// The session keeps the directory from being pruned while it is read.
struct DirectoryForPaths {
  std::unique_ptr<Directory> directory;
  std::unique_ptr<DirectorySession> session;
  DirectoryIndex index;
};

absl::StatusOr<DirectoryForPaths> OpenForPathHistory(const std::string& location,
                                                     const RestoreOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(auto directory,
                           OpenBackupDirectory(location, options.control.cancellation));
  REPOTXN_RETURN_IF_ERROR(directory->CheckHoldsBackups());
  REPOTXN_ASSIGN_OR_RETURN(auto session, directory->Begin(DirectorySession::Purpose::kRead));
  REPOTXN_ASSIGN_OR_RETURN(auto index,
                           LoadHistories(directory.get(), DirectoryIndex::Scope::kAll, options));
  return DirectoryForPaths{std::move(directory), std::move(session), std::move(index)};
}

// Skips the archive between two points at which the restored repository had the path, so that the
// usual case reads the rows of two backups and no more of the archive than the restore did.
absl::StatusOr<std::optional<RepositorySpan>> FindEarlierHolder(const std::string& directory,
                                                                const RestoreOptions& options,
                                                                const RestoreReport& restored) {
  REPOTXN_ASSIGN_OR_RETURN(const DirectoryForPaths opened, OpenForPathHistory(directory, options));
  const std::vector<RestorePlan> plans =
      PlansOfHistory(opened.index, restored.source_incarnation, restored.lsn);
  ProgressMeter meter(options.control);
  REPOTXN_RETURN_IF_ERROR(meter.Begin("looking for earlier repositories at the path"));
  std::optional<RepositoryId> id;
  const auto read = [&](const RestorePlan& plan) {
    return ReadPathSpans(opened.directory.get(), plan, options.only_repository, &meter);
  };
  const auto has_it_at_start = [&](RestorePlan plan) {
    plan.lsn = plan.route.backup->end.lsn;
    const auto spans = read(plan);
    return spans.ok() && !spans->empty() && spans->front().id == id;
  };
  for (auto plan = plans.rbegin(); plan != plans.rend(); ++plan) {
    if (id && has_it_at_start(*plan)) continue;
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositorySpan> spans, read(*plan));
    for (auto span = spans.rbegin(); span != spans.rend(); ++span) {
      if (!id) id = span->id;
      if (span->id != *id) return *span;
    }
    if (plan == plans.rbegin() && plans.size() > 1 && has_it_at_start(plans.front())) break;
  }
  REPOTXN_RETURN_IF_ERROR(opened.session->Confirm());
  return std::nullopt;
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
  REPOTXN_ASSIGN_OR_RETURN(const DirectoryForPaths opened, OpenForPathHistory(location, options));
  auto found = PresenceSearch(opened.directory.get(), opened.index, options).Run();
  REPOTXN_RETURN_IF_ERROR(opened.session->Confirm());
  return found;
}

absl::StatusOr<std::vector<RepositorySpan>> ReadPathSpans(Directory* directory,
                                                          const RestorePlan& plan,
                                                          const std::string& path,
                                                          ProgressMeter* meter) {
  const Descriptor& backup = *plan.route.backup;
  PathTracker tracker(backup.info, path);
  absl::Time time = backup.info.time;
  REPOTXN_RETURN_IF_ERROR(
      VisitBackupRows(directory, backup, [&](absl::string_view key, absl::string_view value) {
        if (!tracker.IsWanted(key)) return absl::OkStatus();
        REPOTXN_ASSIGN_OR_RETURN(const auto versioned, SplitVersion(value));
        return tracker.Set(key, versioned.second, backup.end.lsn, time);
      }));
  const auto add_entry = [&](const wal::DecodedEntry& entry, PieceReader* payload) {
    if (entry.lsn > backup.end.lsn) time = entry.manifest.created_at;
    for (const auto& [key, value] : CatalogueChanges(entry.manifest)) {
      if (tracker.IsWanted(key)) REPOTXN_RETURN_IF_ERROR(tracker.Set(key, value, entry.lsn, time));
    }
    REPOTXN_RETURN_IF_ERROR(meter->Add(0));
    return SkipPayload(entry.manifest, payload);
  };
  REPOTXN_RETURN_IF_ERROR(VisitPlannedEntries(directory, plan, add_entry));
  return tracker.Finish(plan.lsn, time);
}

std::vector<std::string> EarlierHolderWarnings(const std::string& directory,
                                               const RestoreOptions& options,
                                               const RestoreReport& restored) {
  const std::string& path = options.only_repository;
  const auto earlier = FindEarlierHolder(directory, options, restored);
  if (!earlier.ok()) {
    return {absl::StrCat("cannot tell whether another repository had the path ", path,
                         " before: ", earlier.status().message())};
  }
  const std::optional<RepositorySpan>& span = *earlier;
  if (!span) return {};
  return {absl::StrCat("this is the newest repository at ", path, ". Another one, ",
                       span->id.ToHex(), ", had that path until ",
                       absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", span->until, absl::UTCTimeZone()),
                       "; to restore that one, use --at ", span->incarnation.ToHex(), ".",
                       span->last.value())};
}

}  // namespace backup

absl::StatusOr<RepositoryListing> ListBackedUpRepositories(const std::string& directory,
                                                           const BackupControl& control) {
  REPOTXN_ASSIGN_OR_RETURN(const auto opened,
                           backup::OpenForPathHistory(directory, {.control = control}));
  backup::ProgressMeter meter(control);
  REPOTXN_RETURN_IF_ERROR(meter.Begin("listing repositories"));
  RepositoryListing listing;
  std::set<StoreId> listed;
  for (const backup::Descriptor& first : opened.index.backups()) {
    const StoreId& history = first.info.incarnation;
    if (!listed.insert(history).second) continue;
    std::map<std::string, std::vector<RepositorySpan>> by_path;
    for (const auto& plan : backup::PlansOfHistory(opened.index, history, wal::Lsn::Max())) {
      auto spans = backup::ReadPathSpans(opened.directory.get(), plan, "", &meter);
      if (absl::IsCancelled(spans.status())) return spans.status();
      if (spans.ok()) {
        backup::ContinueSpans(*std::move(spans), &by_path);
        continue;
      }
      listing.problems.push_back(absl::StrCat("cannot list the repositories from backup ",
                                              plan.route.backup->info.id,
                                              " on: ", spans.status().message()));
    }
    for (const auto& [path, spans] : by_path) {
      listing.spans.insert(listing.spans.end(), spans.begin(), spans.end());
    }
  }
  REPOTXN_RETURN_IF_ERROR(opened.session->Confirm());
  return listing;
}

}  // namespace repotxn::txn
