#include "cluster/health/risks.h"

#include <algorithm>
#include <map>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cluster/base/node_certificate.h"
#include "cluster/peers/release_check.h"

namespace repotxn::cluster {
namespace {

// A cluster works with an etcd that takes a third of the lease. This warns before that.
constexpr int kSlowEtcdPartsOfLease = 5;
// For a node that does not tell for how long it has been behind.
constexpr uint64_t kLaggingEntries = 1000;

// Null if the node did not answer.
const NodeReport* FindReport(const Survey& survey, const wal::NodeName& node) {
  const auto found = survey.reports.find(node);
  return found == survey.reports.end() ? nullptr : &found->second;
}

// The progress of the node's copy, or nothing. A node with a new disk copies under a name that is no member's yet.
std::string CopyOf(const Survey& survey, const wal::NodeName& node) {
  for (const auto& [name, report] : survey.reports) {
    if (name.plain() == node.plain() && !report.copying.empty()) {
      return absl::StrCat("node ", name.plain().text(), " ", absl::CHexEscape(report.copying));
    }
  }
  return "";
}

bool Answers(const Survey& survey, const wal::NodeName& node) {
  return survey.views.contains(node) || (survey.reports.contains(node) && CopyOf(survey, node).empty());
}

// `role` is "node" or "reader".
std::string SilenceOf(const Survey& survey, absl::string_view role, const wal::NodeName& node) {
  if (absl::c_linear_search(survey.too_old, node)) return std::string(TooOldError(node).message());
  return absl::StrCat(role, " ", node.text(), " does not answer");
}

bool IsReader(const Survey& survey, const wal::NodeName& node) {
  return absl::c_any_of(survey.members, [&node](const MemberStatus& member) { return member.name == node && member.is_reader; });
}

void AddEtcdLinkRisks(const Survey& survey, const wal::NodeName& node, const NodeReport& report, std::vector<std::string>* risks) {
  const absl::Duration latency = absl::Milliseconds(report.etcd_latency_ms.value_or(0));
  if (!report.etcd_error.empty()) {
    risks->push_back(absl::StrCat("etcd is unreachable from node ", node.text(), ", or too slow: ", absl::CHexEscape(report.etcd_error)));
  } else if (latency * kSlowEtcdPartsOfLease > survey.lease) {
    risks->push_back(absl::StrCat("etcd is slow: it answered node ", node.text(), " in ", absl::FormatDuration(latency),
                                  "; the lease of ", absl::FormatDuration(survey.lease), " allows at most ",
                                  absl::FormatDuration(absl::Trunc(survey.lease / 3, absl::Milliseconds(1)))));
  }
}

void AddEtcdRisks(const Survey& survey, std::vector<std::string>* risks) {
  for (const auto& [node, report] : survey.reports) {
    if (!IsReader(survey, node)) AddEtcdLinkRisks(survey, node, report, risks);
  }
  for (const MemberStatus& member : survey.members) {
    if (!member.is_replica || member.is_alive || !Answers(survey, member.name) || survey.reports.contains(member.name)) continue;
    risks->push_back(absl::StrCat("node ", member.name.text(), " holds no lease in etcd, and may not reach it"));
  }
}

void AddOwnerRisks(const Survey& survey, std::vector<std::string>* risks) {
  const wal::NodeName& owner = survey.rows.record->owner;
  const NodeReport* const report = FindReport(survey, owner);
  if (owner.IsNone()) {
    risks->emplace_back("no node owns the log");
  } else if (!Answers(survey, owner)) {
    risks->push_back(absl::StrCat("no owner is reachable: node ", survey.self.text(), " cannot reach node ", owner.text(),
                                  ", which owned the log last"));
  } else if (report != nullptr && !report->is_owner) {
    risks->push_back(absl::StrCat("no node owns the log: node ", owner.text(), " is named as the owner but does not commit"));
  }
}

void AddNodeRisks(const Survey& survey, const wal::NodeName& node, std::vector<std::string>* risks) {
  const auto add = [&](const auto&... words) { risks->push_back(absl::StrCat("node ", node.text(), " ", words...)); };
  const NodeReport* const found = FindReport(survey, node);
  const NodeReport report = found != nullptr ? *found : NodeReport();
  if (!report.fault.empty()) add(absl::CHexEscape(report.fault));
  if (!report.weakness.empty()) add(absl::CHexEscape(report.weakness));
  if (!report.not_following.empty() && report.fault.empty() && report.etcd_error.empty()) {
    add("does not follow the log: ", absl::CHexEscape(report.not_following));
  }
  for (const wal::NodeName& other : report.unreachable) {
    if (!Answers(survey, other)) continue;
    const bool is_owner = survey.rows.record && survey.rows.record->owner == other;
    add("cannot reach ", is_owner ? "the owner, " : "", "node ", other.text());
  }
  const auto view = survey.views.find(node);
  if (view == survey.views.end() || !survey.rows.head || view->second.committed.lsn >= survey.rows.head->position.lsn) return;
  const uint64_t missing = survey.rows.head->position.lsn.value() - view->second.committed.lsn.value();
  const bool lags = report.behind_ms ? absl::Milliseconds(*report.behind_ms) > survey.lease : missing > kLaggingEntries;
  if (lags) add("lags ", missing, " entries behind the log");
}

// No data depends on a reader, so what would be a risk on a member is a warning.
void AddReaderWarnings(const Survey& survey, const wal::NodeName& node, std::vector<std::string>* warnings) {
  if (!CopyOf(survey, node).empty()) return;
  if (!Answers(survey, node)) warnings->push_back(SilenceOf(survey, "reader", node));
  if (const NodeReport* const report = FindReport(survey, node)) AddEtcdLinkRisks(survey, node, *report, warnings);
  AddNodeRisks(survey, node, warnings);
}

// Before initialization, or after the sequencer has lost its rows.
void AddRisksWithoutRecord(const Survey& survey, std::vector<std::string>* risks) {
  risks->emplace_back(survey.are_rows_remembered ? "no node that answers knows the members of the cluster"
                                                 : "the cluster is not initialized: the store has no replicas yet, or the sequencer has lost them (the sequencer is etcd)");
  for (const MemberStatus& member : survey.members) {
    if (member.is_reader) continue;
    if (!Answers(survey, member.name)) risks->push_back(SilenceOf(survey, "node", member.name));
    AddNodeRisks(survey, member.name, risks);
  }
}

}  // namespace

std::optional<size_t> LeastPayloadCopies(const wal::ReplicaRecord& record, const wal::ReplicaViews& views,
                                         absl::Span<const PayloadRow> rows) {
  std::optional<size_t> least;
  for (const PayloadRow& row : rows) {
    const auto has_it = [&](const wal::NodeName& node) {
      const auto view = views.find(node);
      const bool has_acknowledged = std::find(row.holders.begin(), row.holders.end(), node) != row.holders.end();
      return view != views.end() && (has_acknowledged || view->second.committed.lsn >= row.lsn);
    };
    const auto copies = static_cast<size_t>(std::count_if(record.replicas.begin(), record.replicas.end(), has_it));
    if (!least || copies < *least) least = copies;
  }
  return least;
}

std::vector<std::string> RisksOf(const Survey& survey) {
  std::vector<std::string> risks;
  AddEtcdRisks(survey, &risks);
  if (!survey.rows.record) {
    AddRisksWithoutRecord(survey, &risks);
    return risks;
  }
  const wal::ReplicaRecord& record = *survey.rows.record;
  const auto answers = [&survey](const wal::NodeName& node) { return survey.views.contains(node); };
  const auto answering = std::count_if(record.replicas.begin(), record.replicas.end(), answers);
  const absl::Status may_own = wal::CheckMayOwn(survey.rows, survey.views);
  if ((absl::IsUnavailable(may_own) || survey.are_rows_remembered) && static_cast<size_t>(answering) < record.majority()) {
    risks.emplace_back("no majority of the nodes answers: nothing can be written");
  } else if (!may_own.ok() && !survey.are_rows_remembered) {
    risks.emplace_back(may_own.message());
  }
  if (survey.payload_copies_min && *survey.payload_copies_min < record.majority()) {
    risks.push_back(absl::StrCat("committed payload is on ", *survey.payload_copies_min,
                                 " of the nodes that answer, and no other"));
  }
  const wal::Lsn trim = survey.rows.trim ? survey.rows.trim->lsn : wal::Lsn::Zero();
  for (const wal::NodeName& node : record.replicas) {
    const auto view = survey.views.find(node);
    if (std::string copy = CopyOf(survey, node); !copy.empty()) {
      risks.push_back(std::move(copy));
    } else if (view == survey.views.end()) {
      risks.push_back(SilenceOf(survey, "node", node));
    } else if (view->second.committed.lsn < trim) {
      risks.push_back(absl::StrCat("node ", node.text(), " was away for longer than the log is kept, and needs a copy"));
    }
    AddNodeRisks(survey, node, &risks);
  }
  AddOwnerRisks(survey, &risks);
  return risks;
}

std::vector<std::string> WarningsOf(const Survey& survey, absl::Time now) {
  std::vector<std::string> warnings;
  // The nodes with each value of each setting.
  std::map<std::string, std::map<std::string, std::vector<wal::NodeName>>> settings;
  for (const auto& [node, report] : survey.reports) {
    for (const auto& [name, value] : report.settings) settings[name][value].push_back(node);
    const auto is_it = [plain = node.plain()](const wal::NodeName& replica) { return replica.plain() == plain; };
    const bool is_member = survey.rows.record && std::ranges::any_of(survey.rows.record->replicas, is_it);
    if (!is_member && !report.copying.empty()) warnings.push_back(CopyOf(survey, node));
    if (!report.certificate_expiry) continue;
    const std::string expiry = ExpiryWarning(absl::FromUnixSeconds(*report.certificate_expiry), now);
    if (!expiry.empty()) warnings.push_back(absl::StrCat("node ", node.plain().text(), " ", expiry));
  }
  for (const MemberStatus& member : survey.members) {
    if (member.is_reader) AddReaderWarnings(survey, member.name, &warnings);
  }
  for (const auto& [name, values] : settings) {
    if (values.size() == 1) continue;
    const auto describe = [](std::string* out, const auto& value) {
      const char* const hidden = out->empty() ? "one set" : "another";
      absl::StrAppend(out, absl::StartsWith(value.first, kHiddenSetting) ? hidden : absl::CHexEscape(value.first), " on ",
                      PlainNames(value.second));
    };
    warnings.push_back(absl::StrCat("the nodes differ in ", absl::CHexEscape(name), ": ", absl::StrJoin(values, "; ", describe)));
  }
  return warnings;
}

bool IsWritable(const Survey& survey) {
  if (!survey.rows.record) return false;
  const wal::ReplicaRecord& record = *survey.rows.record;
  if (!survey.are_rows_remembered && absl::IsFailedPrecondition(wal::CheckMayOwn(survey.rows, survey.views))) return false;
  const NodeReport* const owner = FindReport(survey, record.owner);
  if (owner == nullptr || owner->refuses_all_writes) return false;
  const bool commits = owner->is_owner && owner->etcd_error.empty();
  const auto stores_payload = [&](const wal::NodeName& node) {
    const NodeReport* const report = FindReport(survey, node);
    const bool is_reached = !absl::c_linear_search(owner->unreachable, node);
    return is_reached && (report == nullptr || !report->refuses_all_writes);
  };
  return commits && static_cast<size_t>(absl::c_count_if(record.replicas, stores_payload)) >= record.majority();
}

}  // namespace repotxn::cluster
