#include "services/restore/restore_plan.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/backup/archived_packs.h"
#include "services/backup_directory/data_files.h"
#include "services/backup_directory/entry_stream.h"
#include "services/backup_directory/history_tree.h"
#include "storage/clock.h"
#include "storage/status_macros.h"
#include "txn/history/time_cut.h"
#include "wal/format/format_level.h"

namespace repotxn::txn::backup {
namespace {

constexpr size_t kRangesShownMax = 5;

std::string RestoreTimeText(absl::Time time) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%E3SZ", time, absl::UTCTimeZone());
}

class RestorePlanner {
 public:
  RestorePlanner(Directory* directory, const DirectoryIndex& index, const RestoreOptions& options)
      : directory_(directory), index_(index), options_(options) {}

  absl::StatusOr<RestorePlan> Run() {
    REPOTXN_ASSIGN_OR_RETURN(const Descriptor* const backup,
                             options_.backup.empty() ? ChooseBackup() : FindBackup());
    if (backup->format_level > wal::kNewestFormatLevel) {
      return absl::UnimplementedError("the backup is of a store with a newer format level");
    }
    REPOTXN_RETURN_IF_ERROR(CheckOneHistory(backup->info.incarnation));
    if (options_.time) REPOTXN_RETURN_IF_ERROR(CheckOneMoment(*backup));
    plan_.route = {backup, {}, backup->end, backup->info.time};
    plan_.lsn = backup->end.lsn;
    plan_.time = backup->info.time;
    if (options_.backup.empty() || options_.lsn || options_.time) {
      plan_.route = index_.Follow(*backup, DirectoryIndex::Marked::kTry);
      REPOTXN_ASSIGN_OR_RETURN(const bool is_reached, WalkArchive());
      if (!is_reached) REPOTXN_RETURN_IF_ERROR(CheckEndIsEnough());
    }
    const bool has_point = !options_.backup.empty() || options_.lsn || options_.time;
    if (!has_point && !index_.archive().contains(backup->info.incarnation)) {
      plan_.warnings.push_back(BackupOnlyWarning(backup->info));
    }
    return std::move(plan_);
  }

 private:
  bool IsEarlyEnough(const Descriptor& backup) const {
    return backup.end.lsn <= options_.lsn.value_or(wal::Lsn::Max()) &&
           backup.info.time <= options_.time.value_or(absl::InfiniteFuture());
  }

  absl::Status CheckOneHistory(const StoreId& incarnation) const {
    if (!options_.backup.empty() && !options_.lsn && !options_.time) return absl::OkStatus();
    for (const HistorySplit& split : index_.splits()) {
      const bool is_shared = (options_.lsn && *options_.lsn <= split.shared) ||
                             (options_.time && *options_.time < split.first_time);
      if (split.incarnation != incarnation || is_shared) continue;
      return absl::FailedPreconditionError(
          absl::StrCat("cannot restore ", Wanted(), ": ", DescribeSplit(split)));
    }
    return absl::OkStatus();
  }

  // What precedes `start` counts too, because its own time may be wrong and has led to its choice.
  absl::Status CheckOneMoment(const Descriptor& start) const {
    TimeCut cut(*options_.time);
    cut.Add(start.end.lsn, start.info.time);
    const absl::Time now = storage::Clock::System()->Now();
    const auto add = [&](wal::Lsn lsn, absl::Time time) {
      // A time that has yet to come is the wrong one, and casts no doubt on the backup.
      if (lsn > start.end.lsn || (options_.backup.empty() && time <= now)) cut.Add(lsn, time);
    };
    for (const Descriptor& backup : index_.backups()) {
      if (backup.info.incarnation == start.info.incarnation && backup.sequence < start.sequence &&
          backup.end.lsn < start.end.lsn) {
        add(backup.end.lsn.Next(), backup.info.time);
      }
    }
    for (const SegmentFile& file : index_.SegmentsOf(start.info.incarnation)) {
      if (!file.has_entries()) continue;
      add(file.name.last, file.segment.last_time);
      const auto marks = ReadSegmentMarks(directory_, file);
      // Damage must fail only a restore that needs the segment.
      if (absl::IsDataLoss(marks.status())) continue;
      REPOTXN_RETURN_IF_ERROR(marks.status());
      for (wal::Lsn lsn = file.name.first; lsn < file.name.last; lsn = lsn.Next()) {
        add(lsn, (*marks)[lsn.value() - file.name.first.value()].time);
      }
    }
    return cut.CheckIsUnique();
  }

  std::string Wanted() const {
    if (options_.lsn) return absl::StrCat("LSN ", options_.lsn->value());
    return options_.time ? RestoreTimeText(*options_.time) : "the newest entry";
  }

  absl::Status NotCovered(absl::string_view why) const {
    std::string message = absl::StrCat("cannot restore ", Wanted(), ": ", why);
    const std::vector<Route> routes = index_.Routes();
    for (size_t i = 0; i < std::min(routes.size(), kRangesShownMax); ++i) {
      const Route& route = routes[routes.size() - 1 - i];
      const BackupInfo& info = route.backup->info;
      absl::StrAppend(&message, i == 0 ? ". Restorable: " : ", ", "LSN ", info.lsn.value(), " to ",
                      route.end.lsn.value());
      absl::StrAppend(&message, " from backup ", info.id, " (", RestoreTimeText(info.time), " to ",
                      RestoreTimeText(route.end_time), ")");
    }
    return absl::OutOfRangeError(message);
  }

  absl::StatusOr<const Descriptor*> FindBackup() const {
    const auto damaged = index_.unreadable().find(options_.backup);
    if (damaged != index_.unreadable().end()) return absl::DataLossError(damaged->second);
    for (const Descriptor& backup : index_.backups()) {
      if (backup.info.id != options_.backup) continue;
      if (options_.incarnation.value_or(backup.info.incarnation) != backup.info.incarnation) {
        return absl::InvalidArgumentError("the backup belongs to another incarnation");
      }
      if (IsEarlyEnough(backup)) return &backup;
      return NotCovered(absl::StrCat("backup ", backup.info.id, " is later"));
    }
    return absl::NotFoundError(absl::StrCat("the directory has no backup ", options_.backup));
  }

  // When each history was last written to, and the sequence number of its last backup.
  using Activity = std::map<StoreId, std::pair<absl::Time, uint64_t>>;
  Activity ReadActivity() const {
    Activity activity;
    for (const Descriptor& backup : index_.backups()) {
      auto& newest = activity[backup.info.incarnation];
      newest = {std::max(newest.first, backup.info.time), backup.sequence};
    }
    for (const auto& [incarnation, files] : index_.archive()) {
      absl::Time& newest = activity[incarnation].first;
      for (const SegmentFile& file : files) newest = std::max(newest, file.segment.written_at);
    }
    return activity;
  }

  // The caller's own comes first, then the one that the directory names as current, and then the
  // one that was written to last.
  std::vector<StoreId> Histories(const Activity& activity) const {
    std::vector<StoreId> histories;
    for (const auto& [incarnation, newest] : activity) {
      if (options_.incarnation.value_or(incarnation) == incarnation) {
        histories.push_back(incarnation);
      }
    }
    std::sort(histories.begin(), histories.end(),
              [&](const StoreId& a, const StoreId& b) { return activity.at(a) > activity.at(b); });
    const auto put_first = [&histories](const std::optional<StoreId>& first) {
      std::stable_partition(histories.begin(), histories.end(),
                            [&first](const StoreId& history) { return history == first; });
    };
    if (!histories.empty() && index_.claims().Includes(histories.front())) {
      put_first(index_.claims().current());
    }
    put_first(options_.own_incarnation);
    return histories;
  }

  // Also true if the wanted LSN is in a gap, where another history must not stand in for this one.
  bool ReachesWantedLsn(const StoreId& incarnation) const {
    if (!options_.lsn) return true;
    for (const Descriptor& backup : index_.backups()) {
      if (backup.info.incarnation == incarnation && backup.end.lsn >= *options_.lsn) return true;
    }
    return std::ranges::any_of(index_.SegmentsOf(incarnation), [this](const SegmentFile& file) {
      return file.name.last >= *options_.lsn;
    });
  }

  // Names the complete backup that comes closest to the wanted point, if there is one.
  std::string UsableBackupAdvice(const StoreId& incarnation) const {
    std::string advice;
    wal::Lsn reached;
    for (const Descriptor& backup : index_.backups()) {
      if (backup.info.incarnation != incarnation || !IsEarlyEnough(backup) ||
          !backup.info.damaged_source.empty() ||
          !index_.ProblemOf(backup, DirectoryIndex::Marked::kAvoid).empty()) {
        continue;
      }
      const wal::Lsn end = std::min(index_.Follow(backup, DirectoryIndex::Marked::kAvoid).end.lsn,
                                    options_.lsn.value_or(wal::Lsn::Max()));
      if (end < reached) continue;
      reached = end;
      advice = absl::StrCat(". To start from a complete backup, use --backup ", backup.info.id,
                            options_.time ? "" : absl::StrCat(" --at ", end.value()),
                            ", which drops any change after LSN ", end.value());
    }
    return advice.empty() ? ". `backup list` shows what can be restored with --backup ID" : advice;
  }

  absl::StatusOr<const Descriptor*> ChooseBackup() {
    if (index_.has_several_families() && !options_.incarnation) {
      return absl::FailedPreconditionError(
          "the directory holds backups of several stores; name the one to restore with --backup "
          "ID");
    }
    const Activity activity = ReadActivity();
    const std::vector<StoreId> histories = Histories(activity);
    const Descriptor *best = nullptr, *latest = nullptr;
    std::vector<StoreId> tried = histories;
    std::stable_partition(tried.begin(), tried.end(),
                          [this](const StoreId& history) { return ReachesWantedLsn(history); });
    for (auto history = tried.begin(); history != tried.end() && !best; ++history) {
      for (const Descriptor& backup : index_.backups()) {
        if (backup.info.incarnation != *history || !IsEarlyEnough(backup)) continue;
        latest = &backup;
        if (best == nullptr || backup.end.lsn >= best->end.lsn) best = &backup;
      }
    }
    REPOTXN_RETURN_IF_ERROR(CheckUnreadable(best));
    if (index_.backups().empty() || histories.empty()) {
      return absl::NotFoundError("the directory has no backup to restore");
    }
    if (best == nullptr) return NotCovered("every backup is later");
    if (best != latest) {
      plan_.warnings.push_back(absl::StrCat("backup ", latest->info.id, " was written after ",
                                            best->info.id, " but has a lower LSN"));
    }
    if (best->info.incarnation == histories.front()) {
      for (const StoreId& other : histories)
        REPOTXN_RETURN_IF_ERROR(CheckIsNoSuccessor(*best, other, activity));
      if (histories.size() > 1) WarnOfOverlap(histories[0], histories[1], activity);
      return best;
    }
    const std::string newer = absl::StrCat("incarnation ", histories.front().ToHex());
    if (!options_.lsn && !options_.time) return NotCovered(newer + " has an archive but no backup");
    plan_.warnings.push_back(absl::StrCat("restored the history of incarnation ",
                                          best->info.incarnation.ToHex(), ", because the newer ",
                                          newer, " cannot restore ", Wanted()));
    return best;
  }

  // A restored store that was never told to back up may be a trial, or may have served ever since.
  // If it has changes of its own and wrote last, only the operator knows which.
  absl::Status CheckIsNoSuccessor(const Descriptor& chosen, const StoreId& other,
                                  const Activity& activity) const {
    const StoreId& current = chosen.info.incarnation;
    if (current == options_.own_incarnation || activity.at(other) <= activity.at(current) ||
        !ReachesWantedLsn(other)) {
      return absl::OkStatus();
    }
    const Descriptor* last = nullptr;
    for (const Descriptor& backup : index_.backups()) {
      if (backup.info.incarnation == other && IsEarlyEnough(backup)) last = &backup;
    }
    if (last == nullptr) {
      if (options_.lsn || options_.time) return absl::OkStatus();
      return NotCovered(
          absl::StrCat("incarnation ", other.ToHex(), " has an archive but no backup"));
    }
    const wal::LogPosition end = index_.Follow(*last, DirectoryIndex::Marked::kTry).end;
    const auto has_its_state = [&](const Descriptor& backup) {
      return backup.info.incarnation == current &&
             index_.Reaches(index_.Follow(backup, DirectoryIndex::Marked::kTry), end);
    };
    if (std::ranges::any_of(index_.backups(), has_its_state)) return absl::OkStatus();
    const auto option = [&](const Descriptor& start) {
      const wal::Lsn newest = index_.Follow(start, DirectoryIndex::Marked::kTry).end.lsn;
      return options_.time ? absl::StrCat("add --backup ", start.info.id)
                           : absl::StrCat("use --at ", start.info.incarnation.ToHex(), ".",
                                          options_.lsn.value_or(newest).value());
    };
    return absl::FailedPreconditionError(absl::StrCat(
        "cannot restore ", Wanted(), ": incarnation ", current.ToHex(), " is the current one, but ",
        other.ToHex(), " has changes of its own and wrote later, until ",
        RestoreTimeText(activity.at(other).first), ". If that was a trial, ", option(chosen),
        "; if it was in service, ", option(*last)));
  }

  // If a restored copy ran beside the store, the last one to write need not be the wanted one.
  void WarnOfOverlap(const StoreId& chosen, const StoreId& other, const Activity& activity) {
    const absl::Time other_end = activity.at(other).first;
    const auto is_earlier = [&](const Descriptor& backup) {
      return backup.info.incarnation == chosen && backup.info.time < other_end;
    };
    if (std::none_of(index_.backups().begin(), index_.backups().end(), is_earlier)) return;
    plan_.warnings.push_back(absl::StrCat(
        "restored the history of incarnation ", chosen.ToHex(), ", but incarnation ", other.ToHex(),
        " was in use at the same time, until ", RestoreTimeText(other_end),
        ". To restore that one, name its backup with --backup ID"));
  }

  // Refuses if a backup that cannot be read might have been the right one.
  absl::Status CheckUnreadable(const Descriptor* best) {
    for (const auto& [id, problem] : index_.unreadable()) {
      const bool is_later = options_.time && HasEarlierId(MakeBackupId(*options_.time, 0), id);
      if (best != nullptr && (options_.lsn || is_later || HasEarlierId(id, best->info.id))) {
        plan_.warnings.push_back(problem);
        continue;
      }
      return absl::DataLossError(
          absl::StrCat("backup ", id, " is damaged: ", problem,
                       best ? UsableBackupAdvice(best->info.incarnation) : ""));
    }
    return absl::OkStatus();
  }

  // Advances the plan. Returns whether the route reaches the LSN or time that was asked for.
  absl::StatusOr<bool> WalkArchive() {
    for (const SegmentFile* file : plan_.route.segments) {
      if (plan_.lsn == options_.lsn) break;
      REPOTXN_ASSIGN_OR_RETURN(const auto marks, ReadSegmentMarks(directory_, *file));
      while (plan_.lsn < file->name.last && plan_.lsn != options_.lsn) {
        const SegmentMark& next = marks[plan_.lsn.Next().value() - file->name.first.value()];
        if (options_.time && next.time > *options_.time) return true;
        plan_.lsn = plan_.lsn.Next();
        plan_.time = next.time;
      }
    }
    return plan_.lsn == options_.lsn;
  }

  // Whether the end of the route is known to have been the newest entry at the wanted time.
  bool WasEndCurrent() const {
    const Route& route = plan_.route;
    const absl::Time time = *options_.time;
    if (!route.segments.empty() && route.segments.back()->segment.last_time >= time) return true;
    return std::any_of(index_.backups().begin(), index_.backups().end(), [&](const auto& backup) {
      return backup.end == route.end && backup.info.time >= time &&
             backup.info.incarnation == route.backup->info.incarnation;
    });
  }

  absl::Status CheckEndIsEnough() {
    if (options_.time && WasEndCurrent()) return absl::OkStatus();
    const std::string end = absl::StrCat("LSN ", plan_.lsn.value());
    if (const auto obstacle = index_.ObstacleAfter(plan_.route)) {
      const absl::Status status =
          NotCovered(absl::StrCat(DescribeGap(obstacle->gap), ". The last state before is ", end));
      return obstacle->is_damage ? absl::DataLossError(status.message()) : status;
    }
    if (options_.lsn) return NotCovered("the directory ends at " + end);
    if (options_.time) {
      plan_.warnings.push_back(absl::StrCat("the directory has nothing after ", end, " (",
                                            RestoreTimeText(plan_.route.end_time), ")"));
    }
    return absl::OkStatus();
  }

  Directory* const directory_;
  const DirectoryIndex& index_;
  const RestoreOptions& options_;
  RestorePlan plan_;
};

using EntryVisitor = absl::FunctionRef<absl::Status(wal::DecodedEntry, PieceReader*)>;

// `in` has the entries from `first` on. Visits those in (*done, last].
absl::Status VisitEntryRun(PieceReader* in, wal::Lsn first, wal::Lsn last, wal::Lsn* done,
                           EntryVisitor visit) {
  for (wal::Lsn lsn = first; lsn <= last; lsn = lsn.Next()) {
    REPOTXN_ASSIGN_OR_RETURN(wal::DecodedEntry entry, ReadEntry(in));
    if (entry.lsn != lsn) {
      return absl::DataLossError(absl::StrCat("entry ", lsn.value(), " is missing"));
    }
    REPOTXN_RETURN_IF_ERROR(lsn <= *done ? SkipPayload(entry.manifest, in)
                                         : visit(std::move(entry), in));
    *done = std::max(*done, lsn);
  }
  return absl::OkStatus();
}

}  // namespace

std::string BackupOnlyWarning(const BackupInfo& backup) {
  return absl::StrCat("this is the state of backup ", backup.id, " (", RestoreTimeText(backup.time),
                      "); no archive follows that backup, so later changes are not in it");
}

absl::StatusOr<RestorePlan> PlanRestore(Directory* directory, const DirectoryIndex& index,
                                        const RestoreOptions& options) {
  if (options.lsn && options.time) {
    return absl::InvalidArgumentError("expected either an LSN or a time to restore, not both");
  }
  return RestorePlanner(directory, index, options).Run();
}

absl::Status VisitPlannedEntries(Directory* directory, const RestorePlan& plan,
                                 EntryVisitor visit) {
  const Descriptor& backup = *plan.route.backup;
  wal::Lsn done = backup.base.lsn;
  REPOTXN_ASSIGN_OR_RETURN(const auto own, DataReader(directory).Open(backup.log));
  REPOTXN_RETURN_IF_ERROR(VisitEntryRun(own.get(), done.Next(), backup.end.lsn, &done, visit));
  for (const SegmentFile* file : plan.route.segments) {
    if (done == plan.lsn) break;
    REPOTXN_ASSIGN_OR_RETURN(auto entries, OpenSegmentEntries(directory, *file));
    PieceReader in(std::move(entries));
    REPOTXN_RETURN_IF_ERROR(
        VisitEntryRun(&in, file->name.first, std::min(file->name.last, plan.lsn), &done, visit));
  }
  return absl::OkStatus();
}

absl::Status SkipPayload(const wal::Manifest& manifest, PieceReader* payload) {
  for (const wal::PayloadFile& file : PayloadFilesBeside(manifest)) {
    REPOTXN_RETURN_IF_ERROR(payload->Skip(file.size));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn::backup
