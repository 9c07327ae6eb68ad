#include "cluster/health/fault_watch.h"

#include <algorithm>
#include <future>
#include <map>
#include <tuple>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "cluster/base/timeouts.h"
#include "storage/base/thread.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {
namespace {

constexpr absl::string_view kConditionMethod = "node.condition";
constexpr absl::Duration kFaultCheckPeriod = absl::Milliseconds(450);
// Readiness probes have short timeouts.
constexpr absl::Duration kFitAnswerTimeout = absl::Milliseconds(500);
constexpr int kVacantLeasesMax = 2;
// Running writes that occupy this much may be the reason why the disk is full.
constexpr int64_t kLargeUploadBytes = 8 << 20;

std::string ProblemOf(const NodeReport& report) {
  if (!report.fault.empty()) return absl::CHexEscape(report.fault);
  return report.weakness.empty() ? "has damaged files" : absl::CHexEscape(report.weakness);
}

void SortByHealth(const NodeReports& reports, std::vector<wal::NodeName>* nodes) {
  const auto rank = [&reports](const wal::NodeName& node) {
    const NodeReport& report = reports.at(node);
    return std::tuple(!report.fault.empty(), !report.not_following.empty(), report.has_problem(),
                      report.has_handed_over);
  };
  std::stable_sort(nodes->begin(), nodes->end(),
                   [&rank](const auto& a, const auto& b) { return rank(a) < rank(b); });
}

}  // namespace

FaultWatch::FaultWatch(LocalCondition* local, const wal::SequencedReplicator* log,
                       wal::PeerLink* link, storage::Clock* clock, absl::Duration lease)
    : local_(local), log_(log), link_(link), clock_(clock), lease_(lease) {
  served_.AddPlain(kConditionMethod,
                   [this](const std::string&) { return EncodeNodeReport(local_->Report()); });
}

absl::StatusOr<NodeReport> FaultWatch::ReportOf(const wal::NodeName& node, absl::Duration timeout) {
  if (node == log_->self()) return local_->Report();
  REPOTXN_ASSIGN_OR_RETURN(const std::string answer,
                           link_->Call(node, kConditionMethod, "", {}, {}, timeout));
  return DecodeNodeReport(answer);
}

NodeReports FaultWatch::ReportsOf(const std::vector<wal::NodeName>& nodes, absl::Duration timeout) {
  std::map<wal::NodeName, std::future<absl::StatusOr<NodeReport>>> answers;
  for (const wal::NodeName& node : nodes) {
    answers[node] =
        storage::StartOrDefer([this, node, timeout] { return ReportOf(node, timeout); });
  }
  NodeReports reports;
  for (auto& [node, answer] : answers) {
    if (auto report = answer.get(); report.ok()) reports.emplace(node, *std::move(report));
  }
  return reports;
}

std::vector<wal::NodeName> FaultWatch::BetterOwners(const wal::ReplicaRecord& record,
                                                    const NodeReport& own, absl::Duration timeout) {
  std::vector<wal::NodeName> nodes = record.replicas;
  std::erase_if(nodes, [&](const wal::NodeName& node) {
    return node == log_->self() || node == record.owner || record.IsDrained(node);
  });
  const NodeReports reports = ReportsOf(nodes, timeout);
  std::erase_if(nodes, [&](const wal::NodeName& node) {
    return !reports.contains(node) || !IsBetterOwner(reports.at(node), own);
  });
  SortByHealth(reports, &nodes);
  return nodes;
}

absl::StatusOr<std::vector<wal::NodeName>> FaultWatch::FittestFirst(
    std::vector<wal::NodeName> nodes) {
  const NodeReports reports = ReportsOf(nodes, kRoundTripTimeout);
  std::erase_if(nodes, [&](const wal::NodeName& node) { return !reports.contains(node); });
  SortByHealth(reports, &nodes);
  if (nodes.empty() || !local_->Report().fault.empty()) return nodes;
  if (const NodeReport& best = reports.at(nodes.front()); !best.fault.empty()) {
    return absl::UnavailableError(
        absl::StrCat("node ", nodes.front().plain().text(), " ", ProblemOf(best)));
  }
  std::erase_if(nodes, [&](const wal::NodeName& node) { return !reports.at(node).fault.empty(); });
  return nodes;
}

absl::Duration FaultWatch::Grace(const NodeReport& own) const {
  // Such a fault ends when the upload fails, and a retry would cause it on the next owner.
  if (!own.fault.empty() && own.staged_bytes >= kLargeUploadBytes) return lease_;
  // The scrubber repairs most damage sooner.
  if (own.fault.empty() && own.weakness.empty()) return lease_ / 2;
  return own.has_handed_over ? lease_ / 2 : std::min(lease_ / 4, kFaultCheckPeriod);
}

std::vector<wal::NodeName> FaultWatch::Successors() {
  const absl::Duration now = clock_->Monotonic();
  if (now < next_check_) return {};
  next_check_ = now + std::min(lease_ / 4, kFaultCheckPeriod);
  const auto record = log_->record();
  const NodeReport own = record && log_->is_owner() ? local_->Report() : NodeReport();
  const bool is_worse = !std::exchange(had_fault_, !own.fault.empty()) && !own.fault.empty();
  if (is_worse || !own.has_problem()) problem_since_ = absl::InfiniteDuration();
  if (!own.has_problem()) return {};
  problem_since_ = std::min(problem_since_, now);
  if (now < problem_since_ + Grace(own)) return {};

  std::vector<wal::NodeName> successors = BetterOwners(*record, own, kRoundTripTimeout);
  if (!successors.empty()) {
    storage::LogWarning(absl::StrCat("handing the log over because this node ", ProblemOf(own)));
  }
  return successors;
}

absl::Status FaultWatch::CheckMayClaim(const wal::ReplicaRecord& record) {
  // The others wait for the node that the record names.
  if (record.owner == log_->self()) return absl::OkStatus();
  const NodeReport own = local_->Report();
  if (!own.has_problem()) return absl::OkStatus();
  {
    const absl::Duration now = clock_->Monotonic();
    const storage::MutexLock lock(&mutex_);
    if (std::exchange(vacant_, record) != record) vacant_since_ = now;
    if (now - vacant_since_ > kVacantLeasesMax * lease_) return absl::OkStatus();
  }
  if (BetterOwners(record, own, kRoundTripTimeout).empty()) return absl::OkStatus();
  return absl::UnavailableError(
      absl::StrCat("the log is left to a healthier node, because this one ", ProblemOf(own)));
}

absl::Status FaultWatch::CheckFit() {
  std::optional<wal::ReplicaRecord> record = log_->record();
  const NodeReport own = local_->Report();
  if (!record || (own.fault.empty() && own.weakness.empty())) return absl::OkStatus();
  record->owner = {};
  if (BetterOwners(*record, own, kFitAnswerTimeout).empty()) return absl::OkStatus();
  return absl::UnavailableError(absl::StrCat("this node ", ProblemOf(own)));
}

std::vector<std::string> FaultWatch::Risks() {
  const auto record = log_->record();
  if (!record) return {};
  std::vector<std::string> risks;
  for (const auto& [node, report] : ReportsOf(record->replicas, kRoundTripTimeout)) {
    if (report.fault.empty()) continue;
    risks.push_back(absl::StrCat("node ", node.text(), " ", ProblemOf(report)));
  }
  return risks;
}

}  // namespace repotxn::cluster
