// Verification of a closed store.
#include "txn/verify.h"

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "services/scan/offline_options.h"
#include "services/verify/closed_store.h"
#include "services/verify/layout_check.h"
#include "services/verify/log_check.h"
#include "services/verify/open_store_verifier.h"
#include "storage/status_macros.h"
#include "txn/store.h"

namespace repotxn::txn {
namespace {

// Adds the report on the opened store to that on its files. Both have looked at layout and log.
void AddReportOfOpenStore(const VerifyReport& open, VerifyReport* report) {
  const auto add = [](const std::vector<VerifyFinding>& from, std::vector<VerifyFinding>* to) {
    const std::vector<VerifyFinding> known = *to;
    for (const VerifyFinding& finding : from) {
      if (!absl::c_linear_search(known, finding)) to->push_back(finding);
    }
  };
  add(open.findings, &report->findings);
  add(open.notes, &report->notes);
  report->examined.insert(open.examined.begin(), open.examined.end());
}

}  // namespace

absl::StatusOr<VerifyReport> VerifyStore(const std::string& root, const VerifyOptions& options,
                                         bool* was_opened) {
  if (was_opened != nullptr) *was_opened = false;
  REPOTXN_RETURN_IF_ERROR(verify::CheckAcceptsInOnePlace(options));
  const storage::WaitLimit limit{.cancellation = options.cancellation};
  REPOTXN_RETURN_IF_ERROR(limit.Check());
  REPOTXN_ASSIGN_OR_RETURN(const auto fs, verify::OpenRoot(root));
  REPOTXN_ASSIGN_OR_RETURN(auto lock, verify::TakeLock(*fs));

  verify::Findings findings;
  findings.Looked("clean-marker");
  REPOTXN_ASSIGN_OR_RETURN(const bool is_clean, verify::WasClosedCleanly(*fs));
  if (!is_clean) {
    findings.Add("clean-marker", "CLEAN",
                 "the store was not closed cleanly, so its repositories may lag: run `repotxn "
                 "recover` first");
    return findings.ToReport();
  }
  storage::ReportProgress(options.progress, {"verifying the log"});
  REPOTXN_RETURN_IF_ERROR(verify::CheckLayout(*fs, findings));
  REPOTXN_ASSIGN_OR_RETURN(const auto log, verify::CheckLog(*fs, findings, limit));
  REPOTXN_RETURN_IF_ERROR(verify::CheckLogEnd(*fs, log, findings));
  for (const VerifyFinding& finding : findings.list()) {
    if (finding.check == "log") return findings.ToReport(log);
  }

  lock.reset();
  StoreOptions idle = OfflineStoreOptions();
  // Closing the store would expire outcomes that its server may keep for longer.
  idle.outcome_retention = kRetentionMax;
  idle.background_thread = false;
  idle.lock_wait = absl::Seconds(3);
  REPOTXN_ASSIGN_OR_RETURN(const auto store, Store::Open(root, idle));
  if (was_opened != nullptr) *was_opened = true;
  REPOTXN_ASSIGN_OR_RETURN(const VerifyReport open, store->Verify(options));
  if (const absl::Status closed = store->Close(); !closed.ok()) {
    return absl::Status(closed.code(), absl::StrCat("cannot close the store: ", closed.message()));
  }
  if (!verify::WasClosedCleanly(*fs).value_or(false)) {
    findings.Add("clean-marker", "CLEAN", "is missing after a close that reported success");
  }
  VerifyReport report = findings.ToReport(log);
  AddReportOfOpenStore(open, &report);
  return report;
}

absl::StatusOr<VerifyReport> VerifyLog(const std::string& root,
                                       const storage::CancellationToken& cancellation) {
  const storage::WaitLimit limit{.cancellation = cancellation};
  REPOTXN_RETURN_IF_ERROR(limit.Check());
  REPOTXN_ASSIGN_OR_RETURN(const auto fs, verify::OpenRoot(root));
  REPOTXN_ASSIGN_OR_RETURN(const auto lock, verify::TakeLock(*fs));
  verify::Findings findings;
  REPOTXN_ASSIGN_OR_RETURN(const auto log, verify::CheckLog(*fs, findings, limit));
  return findings.ToReport(log);
}

}  // namespace repotxn::txn
