#include "services/repair/catalogue_checker.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "services/repair/reconcile_scan.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"
#include "txn/format/layout.h"
#include "txn/state/file_hold.h"
#include "txn/store.h"

namespace repotxn::txn {
namespace {

using storage::StorePath;

// Steps of a background scan in one reconcile_interval. A store that needs more is scanned less
// often, so that the cost per second does not grow with the store.
constexpr int kReconcileStepsPerInterval = 60;

}  // namespace

absl::string_view DiscrepancyName(DiscrepancyKind kind) {
  switch (kind) {
    case DiscrepancyKind::kUnregisteredDirectory:
      return "unregistered directory";
    case DiscrepancyKind::kMissingDirectory:
      return "missing directory";
    case DiscrepancyKind::kDanglingLink:
      return "dangling link";
    case DiscrepancyKind::kMissingSymlink:
      return "missing symlink";
    case DiscrepancyKind::kWrongSymlink:
      return "wrong symlink";
    case DiscrepancyKind::kStaleSymlink:
      return "stale symlink";
  }
  return "discrepancy";
}

bool IsReconcilable(DiscrepancyKind kind) {
  return kind != DiscrepancyKind::kMissingDirectory && kind != DiscrepancyKind::kDanglingLink;
}

std::vector<Discrepancy> Reconciler::Decide(const std::vector<Discrepancy>& found, absl::Time now,
                                            const ReconcileOptions& options) {
  // What this round did not see is forgotten: only consecutive misses count.
  std::map<Discrepancy, Seen> seen;
  std::vector<Discrepancy> due;
  for (const Discrepancy& discrepancy : found) {
    const auto earlier = seen_.find(discrepancy);
    Seen now_seen = earlier != seen_.end() ? earlier->second : Seen{0, now};
    ++now_seen.rounds;
    seen.emplace(discrepancy, now_seen);
    const bool is_due = IsReconcilable(discrepancy.kind) && now_seen.rounds >= options.misses_min &&
                        now - now_seen.first >= options.grace;
    if (is_due && static_cast<int>(due.size()) < options.acts_max) due.push_back(discrepancy);
  }
  seen_ = std::move(seen);
  if (options.dry_run) due.clear();
  return due;
}

absl::StatusOr<bool> CatalogueChecker::ActOn(const Discrepancy& discrepancy) {
  REPOTXN_ASSIGN_OR_RETURN(const StorePath path, StorePath::Parse(discrepancy.path));
  const ScopedSnapshot snapshot(state_->registry());
  if (discrepancy.kind == DiscrepancyKind::kUnregisteredDirectory) {
    const auto id = RepositoryId::FromHex(absl::StripSuffix(path.Name(), ".git"));
    if (id.ok()) {
      REPOTXN_ASSIGN_OR_RETURN(const auto row, state_->RowOf(*id, snapshot.lsn()));
      if (row) return false;  // it has come meanwhile
      if (applier_->deferred()->Concerns(*id)) return false;  // a committed entry has yet to move it
    }
    return applier_->materializer()->MoveToLostFound(path).ok();
  }
  absl::string_view name = discrepancy.path;
  if (!absl::ConsumePrefix(&name, absl::StrCat(layout::Repositories().text(), "/")) ||
      !absl::ConsumeSuffix(&name, ".git")) {
    return false;
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<Row> row, state_->rows()->Get(PathKey(name), snapshot.lsn()));
  std::optional<std::string> value;
  if (row) value = row->value;
  return applier_->materializer()->RepairPath(name, value).ok();
}

absl::StatusOr<ReconcileReport> CatalogueChecker::Reconcile(const ReconcileOptions& options) {
  const storage::MutexLock lock(&reconcile_mutex_);
  ReconcileScan scan(root_->file_system(), state_->rows());
  std::optional<ReconcileReport> report;
  while (!report) {
    REPOTXN_ASSIGN_OR_RETURN(report, ReconcileStep(&scan, options));
  }
  return *std::move(report);
}

absl::StatusOr<std::optional<ReconcileReport>> CatalogueChecker::ReconcileStep(ReconcileScan* scan,
                                                                               const ReconcileOptions& options) {
  // What lags is no discrepancy.
  REPOTXN_RETURN_IF_ERROR(checkpointer_->MaterializeTo(state_->committed_lsn(), Materializer::Try::kWhatIsWorthIt).status());
  REPOTXN_ASSIGN_OR_RETURN(const bool is_complete, scan->Step(ScopedSnapshot(state_->registry()).lsn()));
  if (!is_complete) return std::nullopt;
  ReconcileReport report;
  report.found = scan->TakeFound();
  discrepancies_.store(static_cast<int64_t>(report.found.size()), std::memory_order_relaxed);
  for (const Discrepancy& discrepancy : reconciler_.Decide(report.found, root_->clock()->Now(), options)) {
    REPOTXN_ASSIGN_OR_RETURN(const bool has_acted, ActOn(discrepancy));
    if (!has_acted) continue;
    storage::LogWarning(absl::StrCat("reconciled ", DiscrepancyName(discrepancy.kind), ": ", discrepancy.path));
    reconciled_.fetch_add(1, std::memory_order_relaxed);
    report.acted.push_back(discrepancy);
  }
  return report;
}

absl::Status CatalogueChecker::ReconcileWhenDue() {
  if (root_->options().reconcile_interval == absl::ZeroDuration() || !pipeline_->refusal().ok()) return absl::OkStatus();
  const absl::Duration now = root_->clock()->Monotonic(), interval = root_->options().reconcile_interval;
  ReconcileProgress& progress = reconcile_progress_;
  // Checked without the mutex, which a caller of Reconcile() holds for a whole scan.
  if (absl::ToInt64Nanoseconds(now) < progress.next_step_ns.load()) return absl::OkStatus();
  const storage::MutexLock lock(&reconcile_mutex_);
  if (progress.next_step_ns.load() == 0) {
    progress.next_step_ns.store(absl::ToInt64Nanoseconds(now + interval));
    return absl::OkStatus();
  }
  if (!progress.scan) {
    progress.scan.emplace(root_->file_system(), state_->rows());
    progress.started_at = now;
  }
  const auto report = ReconcileStep(&*progress.scan, {});
  absl::Duration next = now + interval / kReconcileStepsPerInterval;
  if (!report.ok() || report->has_value()) {
    progress.scan.reset();
    next = std::max(next, progress.started_at + interval);
  }
  progress.next_step_ns.store(absl::ToInt64Nanoseconds(next));
  return report.status();
}

void CatalogueChecker::AddTo(StoreMetrics* metrics) const {
  metrics->discrepancies = discrepancies_.load(std::memory_order_relaxed);
  metrics->reconciled = reconciled_.load(std::memory_order_relaxed);
}

}  // namespace repotxn::txn
