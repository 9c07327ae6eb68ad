#include "services/intake/adoptee.h"

#include <map>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

void AppendAdoptionFindings(const std::vector<AdoptionFinding>& from,
                            std::vector<AdoptionFinding>* to) {
  to->insert(to->end(), from.begin(), from.end());
}

// Sorts by path, and drops each finding that another one covers.
void NormalizeSetAside(std::vector<AdoptionFinding>* findings) {
  std::map<std::string, std::string> reasons;
  for (const AdoptionFinding& finding : *findings) reasons.emplace(finding.path, finding.reason);
  findings->clear();
  for (const auto& [path, reason] : reasons) {
    size_t slash = path.find('/');
    while (slash != std::string::npos && !reasons.contains(path.substr(0, slash))) {
      slash = path.find('/', slash + 1);
    }
    if (slash == std::string::npos) findings->push_back({path, reason});
  }
}

absl::Status SurveyAdoptee(StoreRoot& root, const storage::StorePath& directory,
                           const AdoptOptions& options, Adoptee* adoptee) {
  REPOTXN_ASSIGN_OR_RETURN(adoptee->survey,
                           SurveyRepository(*root.file_system(), directory, root.clock()->Now(),
                                            options, root.lock_descriptor()));
  AdoptionReport& report = adoptee->survey.report;
  AppendAdoptionFindings(report.refusals, &adoptee->refusals);
  AppendAdoptionFindings(report.notes, &adoptee->notes);
  AppendAdoptionFindings(adoptee->repairs.set_aside, &report.set_aside);
  NormalizeSetAside(&report.set_aside);
  return absl::OkStatus();
}

}  // namespace

void Adoptee::Refuse(std::string file, std::string reason, RefusalKind kind) {
  refusals.push_back({std::move(file), std::move(reason), kind});
}

void Adoptee::RefuseUnlessOk(const absl::Status& status) {
  if (status.ok()) return;
  if (!is_refused()) error = status;
  Refuse("", std::string(status.message()),
         absl::IsAlreadyExists(status) ? RefusalKind::kPathTaken : RefusalKind::kOther);
}

void Adoptee::PlanRepairs(RepairPlanner* planner) {
  auto planned = planner->Plan(source);
  RefuseUnlessOk(planned.status());
  can_be_surveyed = planned.ok() && planned->refusals.empty();
  if (!planned.ok()) return;
  repairs = *std::move(planned);
  AppendAdoptionFindings(repairs.refusals, &refusals);
  AppendAdoptionFindings(repairs.notes, &notes);
}

AdoptionReport Adoptee::TakeReport() {
  AdoptionReport report = std::move(survey.report);
  report.source = source.text();
  report.path = path.text();
  report.refusals = refusals;
  report.notes = std::move(notes);
  report.borrows_from.clear();
  for (const storage::StorePath& lender : lenders) report.borrows_from.push_back(lender.text());
  return report;
}

void SurveyGroup(StoreRoot& root, const std::vector<Adoptee*>& group,
                 const storage::StorePath& staging, const AdoptOptions& options) {
  const auto needs_repair = [](const Adoptee* adoptee) {
    return !adoptee->repairs.empty() || adoptee->has_stale_alternates;
  };
  // A borrower has to read its lender's stand-in, so it needs one too.
  const bool has_repairs = absl::c_any_of(group, needs_repair);
  std::map<storage::StorePath, storage::StorePath> stand_ins;
  for (size_t i = 0; i < group.size(); ++i) {
    if (needs_repair(group[i]) || (has_repairs && !group[i]->lenders.empty())) {
      stand_ins.emplace(group[i]->source, staging / absl::StrCat("stand-in-", i));
    }
  }
  const auto surveyed = [&stand_ins](const storage::StorePath& source) {
    const auto found = stand_ins.find(source);
    return found == stand_ins.end() ? source : found->second;
  };
  for (Adoptee* adoptee : group) {
    if (options.cancellation.stop_requested()) return;
    if (!adoptee->can_be_surveyed || !stand_ins.contains(adoptee->source)) continue;
    std::vector<storage::StorePath> lenders(adoptee->lenders.size());
    absl::c_transform(adoptee->lenders, lenders.begin(), surveyed);
    const absl::Status built =
        BuildStandIn(*root.file_system(), adoptee->source, adoptee->repairs, lenders,
                     surveyed(adoptee->source), options.timeout, root.lock_descriptor());
    adoptee->RefuseUnlessOk(built);
    adoptee->can_be_surveyed = built.ok();
  }
  const bool can_borrow =
      absl::c_all_of(group, [](const Adoptee* adoptee) { return adoptee->can_be_surveyed; });
  for (Adoptee* adoptee : group) {
    if (options.cancellation.stop_requested()) return;
    if (!adoptee->can_be_surveyed || (!adoptee->lenders.empty() && !can_borrow)) continue;
    adoptee->RefuseUnlessOk(SurveyAdoptee(root, surveyed(adoptee->source), options, adoptee));
  }
}

}  // namespace repotxn::txn
