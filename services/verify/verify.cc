// Verification of a closed store.
#include "txn/verify.h"

#include "absl/strings/str_cat.h"
#include "services/scan/offline_options.h"
#include "services/verify/catalogue_check.h"
#include "services/verify/closed_store.h"
#include "services/verify/layout_check.h"
#include "services/verify/log_check.h"
#include "services/verify/repository_check.h"
#include "services/verify/repository_list.h"
#include "storage/status_macros.h"
#include "txn/store.h"

namespace repotxn::txn {
namespace {

// Nothing else uses `store`, so Git can read the repositories in place.
absl::Status CheckIdleStore(storage::FileSystem& fs, Store& store, const VerifyOptions& options,
                            verify::Findings& findings) {
  const storage::WaitLimit limit{.cancellation = options.cancellation};
  REPOTXN_ASSIGN_OR_RETURN(auto list, verify::ListAllRepositories(store, limit));
  REPOTXN_RETURN_IF_ERROR(verify::CheckCatalogue(fs, list.live, findings, list.deleted));
  if (options.repository) {
    const std::string& path = options.repository->text();
    list.deleted.clear();
    std::erase_if(list.live, [&](const RepositoryInfo& row) { return row.path != path; });
    if (list.live.empty()) return absl::NotFoundError(absl::StrCat("no repository ", path));
  }
  int64_t done = 0;
  const auto run = [&](absl::string_view name, auto check, const RepositoryInfo& row) {
    storage::ReportProgress(options.progress, {"verifying repositories", done++,
                                               std::ssize(list.live) + std::ssize(list.deleted)});
    verify::Findings found;
    found.Looked(name);
    verify::CheckChecksums(store, row, options.accept_files, found);
    const absl::Status status = check(fs, store, row, options.cancellation, found);
    if (!status.ok()) found.Add(name, row.path, status.message());
    findings.Merge(found, row.id);
    return limit.Check();
  };
  for (const RepositoryInfo& row : list.live) {
    REPOTXN_RETURN_IF_ERROR(run("repositories", verify::CheckRepository, row));
  }
  for (const RepositoryInfo& row : list.deleted) {
    REPOTXN_RETURN_IF_ERROR(run("deleted", verify::CheckDeletedRepository, row));
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<VerifyReport> VerifyStore(const std::string& root, const VerifyOptions& options,
                                         bool* was_opened) {
  if (was_opened != nullptr) *was_opened = false;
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
  REPOTXN_RETURN_IF_ERROR(CheckIdleStore(*fs, *store, options, findings));
  if (const absl::Status closed = store->Close(); !closed.ok()) {
    return absl::Status(closed.code(), absl::StrCat("cannot close the store: ", closed.message()));
  }
  if (!verify::WasClosedCleanly(*fs).value_or(false)) {
    findings.Add("clean-marker", "CLEAN", "is missing after a close that reported success");
  }
  return findings.ToReport(log);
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
