#include "services/restore/restore_sources.h"

#include <algorithm>
#include <functional>
#include <tuple>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "wal/format/format_level.h"

namespace repotxn::txn::backup {
namespace {

constexpr size_t kDamagedRepositoriesShownMax = 5;

absl::StatusOr<wal::LogPosition> PlannedPosition(Directory* directory, const RestorePlan& plan) {
  if (plan.lsn == plan.route.backup->end.lsn) return plan.route.backup->end;
  const auto file = absl::c_find_if(
      plan.route.segments, [&](const SegmentFile* each) { return each->name.last >= plan.lsn; });
  REPOTXN_DCHECK(file != plan.route.segments.end());
  REPOTXN_ASSIGN_OR_RETURN(const auto marks, ReadSegmentMarks(directory, **file));
  return wal::LogPosition{plan.lsn, marks[plan.lsn.value() - (*file)->name.first.value()].chain};
}

class SourceChooser {
 public:
  SourceChooser(Directory* directory, const DirectoryIndex& index, const FoundDamage& found)
      : directory_(directory), index_(index), found_(found) {}

  // `plans` is empty if every backup that reaches the LSN is incomplete.
  absl::StatusOr<RestoreSources> Choose(const RestorePlan& plan, const RestoreOptions& options) {
    RestoreSources sources;
    REPOTXN_ASSIGN_OR_RETURN(sources.plans, RankedPlans(plan, options));
    if (sources.plans.empty()) return sources;
    const Descriptor& first = *sources.plans.front().route.backup;
    if (options.only_repository.empty() && !HasDamage(first)) return sources;

    REPOTXN_ASSIGN_OR_RETURN(const PlannedCatalogue catalogue, ReadCatalogue(sources.plans));
    if (!options.only_repository.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(sources.filter,
                               RestoreFilter::OfPath(catalogue, options.only_repository));
    }
    for (const auto& repository : catalogue.rows) {
      const RepositoryId& id = repository.first;
      if (!sources.filter.Keeps(id) || !IsDamaged(first, id)) continue;
      const auto intact = absl::c_find_if(sources.plans, [&](const RestorePlan& other) {
        return !IsDamaged(*other.route.backup, id);
      });
      const bool is_lost = intact == sources.plans.end();
      const BackupInfo& from = is_lost ? first.info : intact->route.backup->info;
      std::string problem = RecordedDamage(from, id);
      if (is_lost && problem.empty()) problem = "it differs from its inventory";
      sources.expected.push_back({id, repository.second.path, from.id, std::move(problem)});
    }
    return sources;
  }

  // Names the newest LSN, up to that of `plan`, at which every repository has an intact source.
  std::string Advice(const RestorePlan& plan, const RestoreOptions& options) {
    const StoreId& incarnation = plan.route.backup->info.incarnation;
    std::set<wal::Lsn, std::greater<>> ends;
    bool has_other_history = false;
    for (const Descriptor& backup : index_.backups()) {
      has_other_history = has_other_history || backup.info.incarnation != incarnation;
      if (backup.info.incarnation != incarnation || backup.end.lsn > plan.lsn) continue;
      ends.insert(std::min(plan.lsn, index_.Follow(backup, DirectoryIndex::Marked::kTry).end.lsn));
    }
    for (const wal::Lsn lsn : ends) {
      const RestoreOptions at = {
          .lsn = lsn, .incarnation = incarnation, .only_repository = options.only_repository};
      const auto earlier = PlanRestore(directory_, index_, at);
      const auto sources = earlier.ok() ? Choose(*earlier, at) : earlier.status();
      if (!sources.ok() || sources->plans.empty() || !Lost(*sources).empty()) continue;
      const std::string point =
          absl::StrCat("--at ", has_other_history ? incarnation.ToHex() + "." : "", lsn.value());
      if (lsn == plan.lsn) {
        return absl::StrCat("Another backup leads to this LSN: use ", point, " without --backup");
      }
      // Several backups may be needed, and --backup allows only one.
      const std::string start =
          sources->expected.empty()
              ? absl::StrCat("--backup ", sources->plans.front().route.backup->info.id, " ")
              : "";
      return absl::StrCat("The newest LSN that works is ", lsn.value(), ": use ", start, point,
                          ", which drops every change from LSN ", lsn.Next().value(), " to ",
                          plan.lsn.value());
    }
    return "No earlier LSN works either";
  }

  static std::vector<RestoredRepository> Lost(const RestoreSources& sources) {
    std::vector<RestoredRepository> lost = sources.expected;
    std::erase_if(lost, [](const RestoredRepository& each) { return each.problem.empty(); });
    return lost;
  }

 private:
  bool HasDamage(const Descriptor& backup) const {
    return !backup.info.damaged_source.empty() || found_.contains(&backup);
  }

  bool IsDamaged(const Descriptor& backup, const RepositoryId& id) const {
    const auto found = found_.find(&backup);
    return (found != found_.end() && found->second.contains(id)) ||
           !RecordedDamage(backup.info, id).empty();
  }

  absl::StatusOr<std::vector<RestorePlan>> RankedPlans(const RestorePlan& plan,
                                                       const RestoreOptions& options) const {
    using enum DirectoryIndex::Marked;
    const Descriptor& planned = *plan.route.backup;
    std::vector<RestorePlan> plans = {plan};
    if (options.backup.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(const wal::LogPosition position, PlannedPosition(directory_, plan));
      for (auto it = index_.backups().rbegin(); it != index_.backups().rend(); ++it) {
        if (&*it == &planned || it->info.incarnation != planned.info.incarnation ||
            it->end.lsn > plan.lsn || it->format_level > wal::kNewestFormatLevel) {
          continue;
        }
        Route route = index_.Follow(*it, kTry);
        if (index_.Reaches(route, position)) plans.emplace_back(plan).route = std::move(route);
      }
    }
    // A part of the store may not need the files that a backup lacks.
    if (options.only_repository.empty() && !options.allow_damaged) {
      std::erase_if(plans, [this](const RestorePlan& each) {
        return !index_.ProblemOf(*each.route.backup, kTry).empty();
      });
    }
    const auto rank = [this](const RestorePlan& each) {
      const Descriptor& backup = *each.route.backup;
      const auto is_marked = [&](const SegmentFile* file) {
        return file->name.first <= each.lsn && index_.marks().contains(file->name.id);
      };
      return std::tuple(absl::c_any_of(each.route.segments, is_marked),
                        !index_.ProblemOf(backup, kAvoid).empty(), HasDamage(backup));
    };
    absl::c_stable_sort(plans, [&](const auto& a, const auto& b) { return rank(a) < rank(b); });
    return plans;
  }

  absl::StatusOr<PlannedCatalogue> ReadCatalogue(const std::vector<RestorePlan>& plans) const {
    absl::Status failure;
    for (const RestorePlan& plan : plans) {
      absl::StatusOr<PlannedCatalogue> catalogue = ReadPlannedCatalogue(directory_, plan);
      if (!absl::IsDataLoss(catalogue.status())) return catalogue;
      failure.Update(catalogue.status());
    }
    return failure;
  }

  Directory* const directory_;
  const DirectoryIndex& index_;
  const FoundDamage& found_;
};

}  // namespace

std::string RecordedDamage(const BackupInfo& backup, const RepositoryId& id) {
  const std::string directory = layout::RepositoryDirectory(id).text();
  absl::string_view file = backup.damaged_source;
  // A released version has recorded only this one.
  const bool is_first = absl::ConsumePrefix(&file, directory);
  if (!is_first && !absl::c_binary_search(backup.damaged_repositories, id)) return "";
  return absl::StrCat(is_first && absl::ConsumePrefix(&file, "/") ? file : "it",
                      " was already damaged in the store");
}

absl::StatusOr<RestoreSources> ChooseSources(Directory* directory, const DirectoryIndex& index,
                                             const RestorePlan& plan,
                                             const RestoreOptions& options) {
  const FoundDamage none;
  SourceChooser chooser(directory, index, none);
  REPOTXN_ASSIGN_OR_RETURN(RestoreSources sources, chooser.Choose(plan, options));
  if (sources.plans.empty()) {
    const Descriptor& backup = *plan.route.backup;
    return absl::DataLossError(absl::StrCat("backup ", backup.info.id, " is incomplete: ",
                                            index.ProblemOf(backup, DirectoryIndex::Marked::kTry),
                                            ". ", chooser.Advice(plan, options)));
  }
  const std::vector<RestoredRepository> lost = SourceChooser::Lost(sources);
  if (lost.empty() || options.allow_damaged) return sources;
  return NoIntactCopyError(directory, index, plan, options, lost, none);
}

absl::Status NoIntactCopyError(Directory* directory, const DirectoryIndex& index,
                               const RestorePlan& plan, const RestoreOptions& options,
                               const std::vector<RestoredRepository>& damaged,
                               const FoundDamage& found) {
  REPOTXN_DCHECK(!damaged.empty());
  std::string message = absl::StrCat("cannot restore LSN ", plan.lsn.value(), ": ");
  const size_t shown = std::min(damaged.size(), kDamagedRepositoriesShownMax);
  for (size_t i = 0; i < shown; ++i) {
    absl::StrAppend(&message, i == 0 ? "" : ", ", damaged[i].path, " is damaged in backup ",
                    damaged[i].backup, " (", damaged[i].problem, ")");
  }
  if (shown < damaged.size()) absl::StrAppend(&message, ", ", damaged.size(), " in all");
  if (options.backup.empty()) {
    absl::StrAppend(&message, ", and no intact copy in an older backup leads to this LSN");
  }
  absl::StrAppend(&message, ". ", SourceChooser(directory, index, found).Advice(plan, options));
  if (options.only_repository.empty()) {
    absl::StrAppend(&message, ". To restore all other repositories at LSN ", plan.lsn.value(),
                    ", use --allow-damaged");
  }
  return absl::DataLossError(message);
}

}  // namespace repotxn::txn::backup
