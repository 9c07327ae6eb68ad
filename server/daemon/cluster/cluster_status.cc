#include "server/daemon/cluster/cluster_status.h"

#include <algorithm>
#include <cstdint>
#include <future>
#include <optional>
#include <string>
#include <vector>

#include "cluster/health/risks.h"
#include "server/admin/base/redaction.h"
#include "server/daemon/cluster/etcd_space.h"
#include "storage/base/thread.h"
#include "storage/clock.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

using admin::Json;

Json MemberJson(const cluster::MemberStatus& member, uint64_t head) {
  const char* const role = member.is_owner     ? "owner"
                           : member.is_drained ? "drained"
                           : member.is_replica ? "member"
                           : member.is_reader  ? "reader"
                           : member.is_alive   ? "joining"
                                               : "absent";
  // `id` tells one disk of a node from the next.
  Json json = {{"name", member.name.plain().text()},
               {"id", member.name.text()},
               {"url", member.addresses.url},
               {"alive", member.is_alive},
               {"replica", member.is_replica},
               {"owner", member.is_owner},
               {"role", role}};
  if (member.applied_lsn) json["checkpoint_lsn"] = member.applied_lsn->value();
  // For a node that is silent, either may be the newer.
  if (const std::optional<wal::Lsn> known = std::max(member.committed_lsn, member.applied_lsn)) {
    const uint64_t committed = known->value();
    json["committed_lsn"] = committed;
    json["lag"] = head > committed ? head - committed : 0;
  }
  return json;
}

Json RowsJson(const cluster::ClusterStatus& status) {
  Json json = {{"members", Json::array()}};
  const uint64_t head = status.head ? status.head->position.lsn.value() : 0;
  size_t alive = 0;
  bool has_owner = false;
  for (const cluster::MemberStatus& member : status.members) {
    json["members"].push_back(MemberJson(member, head));
    alive += member.is_alive && member.is_replica ? 1 : 0;
    has_owner |= member.is_alive && member.is_owner;
  }
  if (status.record) {
    json["epoch"] = status.record->epoch;
    json["configuration"] = status.record->configuration;
    json["owner"] = status.record->owner.plain().text();
    json["replicas"] = status.record->replicas.size();
    json["writable"] = has_owner && alive >= status.record->majority();
    // Whether a node is missing that should have a copy of every committed entry.
    json["at_risk"] = alive < status.record->replicas.size();
  }
  json["head_lsn"] = head;
  if (status.trim) json["trimmed_lsn"] = status.trim->lsn.value();
  return json;
}

void AddOwnState(cluster::Node* node, Json& json) {
  json["node"] = node->options().self.text();
  json["member"] = node->is_member();
  json["writes_here"] = node->is_owner();
  json["committed_lsn"] = node->store()->committed_lsn().value();
  const absl::Status health = node->Health();
  json["follows"] = health.ok();
  if (!health.ok()) json["reason"] = admin::WithoutRefsAndIds(health.message());
}

void AddNodeAnswers(const cluster::Survey& survey, const wal::NodeName& name, Json& member) {
  const auto view = survey.views.find(name);
  member["answers"] = view != survey.views.end();
  if (view != survey.views.end()) {
    const uint64_t head = survey.rows.head ? survey.rows.head->position.lsn.value() : 0;
    const uint64_t committed = view->second.committed.lsn.value();
    member["committed_lsn"] = committed;
    member["missing_entries"] = head > committed ? head - committed : 0;
    member["epoch"] = view->second.epoch;
  }
  const auto found = survey.reports.find(name);
  if (found == survey.reports.end()) return;
  const cluster::NodeReport& report = found->second;
  if (report.format_level) member["format_level"] = *report.format_level;
  if (report.free_bytes) member["free_bytes"] = *report.free_bytes;
  if (report.etcd_latency_ms) member["etcd_latency_ms"] = *report.etcd_latency_ms;
  if (!report.copying.empty()) member["copy"] = report.copying;
  if (report.certificate_expiry) {
    member["certificate_expires"] =
        absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", absl::FromUnixSeconds(*report.certificate_expiry),
                         absl::UTCTimeZone());
  }
}

}  // namespace

absl::StatusOr<Json> ClusterMembersJson(cluster::Node* node) {
  REPOTXN_ASSIGN_OR_RETURN(const cluster::ClusterStatus status, node->Status());
  Json json = RowsJson(status);
  AddOwnState(node, json);
  return json;
}

Json ClusterStatusJson(cluster::Node* node) {
  auto damage = storage::StartOrDefer(
      [node] { return DamageLines(node->CollectDamage(cluster::DamageReports::Depth::kKnown)); });
  auto usage = storage::StartOrDefer([node] { return node->CurrentEtcdUsage(); });
  const cluster::Survey survey = node->TakeSurvey();
  Json json = RowsJson({survey.rows.record, survey.rows.head, survey.rows.trim, survey.members});
  for (size_t i = 0; i < survey.members.size(); ++i) {
    AddNodeAnswers(survey, survey.members[i].name, json["members"][i]);
  }
  std::vector<std::string> risks = cluster::RisksOf(survey);
  // The right ro may read this. `cluster verify` names the refs and objects.
  for (const std::string& line : damage.get()) risks.push_back(admin::WithoutRefsAndIds(line));
  json["etcd_reachable"] = !survey.are_rows_remembered;
  json["writable"] = cluster::IsWritable(survey);
  json["at_risk"] = !risks.empty();
  json["risks"] = risks;
  json["warnings"] = cluster::WarningsOf(survey, storage::Clock::System()->Now());
  if (survey.payload_copies_min) json["payload_copies_min"] = *survey.payload_copies_min;
  AddEtcdUsage(usage.get(), json);
  AddOwnState(node, json);
  return json;
}

std::vector<std::string> DamageLines(const std::vector<cluster::NodeDamage>& nodes) {
  std::vector<std::string> lines;
  for (const cluster::NodeDamage& node : nodes) {
    for (const std::string& finding : node.findings)
      lines.push_back(absl::StrCat("damaged on node ", node.node.text(), ": ", finding));
  }
  return lines;
}

}  // namespace repotxn::daemon
