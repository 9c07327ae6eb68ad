// ClusterApi: what an operator does when nodes, or etcd, have lost something.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cluster/node/node_parts.h"
#include "server/admin/base/call.h"
#include "server/admin/base/json_fields.h"
#include "server/daemon/cluster/cluster_api.h"
#include "server/daemon/cluster/cluster_status.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"

namespace repotxn::daemon {
namespace {

using admin::Json;
using admin::JsonFields;

// None: the field is not there.
absl::StatusOr<wal::NodeName> ReadNode(const cluster::Recovery& recovery, const std::string& field, JsonFields* fields) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string name, fields->StringOr(field, ""));
  if (name.empty()) return wal::NodeName();
  const auto node = recovery.Find(name);
  if (!node.ok()) return admin::FieldError(node.status().message(), field);
  return *node;
}
// Names of nodes that this one knows.
absl::StatusOr<std::vector<wal::NodeName>> ReadNodes(const cluster::Recovery& recovery, const std::string& field, JsonFields* fields) {
  REPOTXN_ASSIGN_OR_RETURN(const auto names, fields->OptionalStrings(field));
  std::vector<wal::NodeName> nodes;
  for (const std::string& name : names.value_or(std::vector<std::string>())) {
    const auto node = recovery.Find(name);
    if (!node.ok()) return admin::FieldError(node.status().message(), field);
    nodes.push_back(*node);
  }
  return nodes;
}

absl::StatusOr<Json> Restore(cluster::Node* node, JsonFields fields) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<wal::NodeName> without, ReadNodes(*node->recovery(), "without", &fields));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  // This fails on a node that still belongs to another etcd, and only adds addresses that the cluster file lacks.
  if (const absl::Status learned = cluster::DirectoryOf(node)->Learn(); !learned.ok()) {
    storage::LogInfo(absl::StrCat("restoring with the addresses of the cluster file: ", learned.message()));
  }
  REPOTXN_ASSIGN_OR_RETURN(const txn::RestoredLog restored, node->recovery()->Restore(without));
  return Json{{"backup_lsn", restored.before.value()},
              {"head_lsn", restored.head.value()},
              {"restored_entries", restored.head.value() - restored.before.value()},
              {"owner", restored.owner.plain().text()}};
}

Json DifferenceJson(const txn::ReplicaDifference& difference) {
  Json json = Json::object();
  json["repository"] = difference.repository ? difference.repository->ToHex() : "";
  if (!difference.path.empty()) admin::SetBytes(json, "path", difference.path);
  admin::SetBytes(json, "item", difference.item);
  json["nodes"] = Json::array();
  for (const auto& [digest, nodes] : difference.nodes) {
    Json names = Json::array();
    for (const wal::NodeName& node : nodes) names.push_back(node.text());
    json["nodes"].push_back({{"sha256", absl::BytesToHexString(digest)}, {"names", std::move(names)}});
    if (digest == txn::kDamagedDigest) json["nodes"].back()["damaged"] = true;
  }
  return json;
}

std::string Names(const std::vector<wal::NodeName>& nodes) {
  return absl::StrJoin(nodes, ", ", [](std::string* out, const wal::NodeName& node) { out->append(node.text()); });
}

// For people, a line each.
std::string Summary(const txn::ComparedReplicas& compared, bool is_damaged) {
  std::string text;
  if (const auto& difference = compared.difference) {
    const std::string where = difference->repository ? absl::StrCat("repository ", difference->path.empty()
                                                                                       ? difference->repository->ToHex()
                                                                                       : difference->path)
                                                     : "catalogue and keys";
    absl::StrAppend(&text, "different at LSN ", compared.lsn.value(), ": ", where, ", ", absl::CHexEscape(difference->item), "\n");
    for (const auto& [digest, nodes] : difference->nodes) {
      const std::string value = digest == txn::kDamagedDigest ? "damaged" : absl::BytesToHexString(digest).substr(0, 16);
      absl::StrAppend(&text, "  ", value.empty() ? "absent" : value, " on ", Names(nodes), "\n");
    }
  } else if (!is_damaged) {
    absl::StrAppend(&text, "identical at LSN ", compared.lsn.value(), " on ", Names(compared.nodes), "\n");
  }
  for (const txn::ComparedReplicas::Late& late : compared.late) {
    absl::StrAppend(&text, "not compared: node ", late.node.text(), late.lsn ? absl::StrCat(", which is at LSN ", late.lsn->value()) : "",
                    ": ", late.why.message(), "\n");
  }
  return text;
}

absl::StatusOr<Json> Verify(cluster::Node* node, JsonFields fields) {
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  const absl::StatusOr<txn::ComparedReplicas> comparison = node->recovery()->Compare();
  const std::vector<cluster::NodeDamage> reports = node->CollectDamage(cluster::DamageReports::Depth::kRead);
  const std::vector<std::string> damage = DamageLines(reports);
  // A damaged file can make the comparison fail, and is then the better answer.
  if (damage.empty()) REPOTXN_RETURN_IF_ERROR(comparison.status());
  const txn::ComparedReplicas compared = comparison.value_or(txn::ComparedReplicas());
  Json json = {{"identical", !compared.difference && damage.empty()}, {"lsn", compared.lsn.value()}, {"nodes", Json::array()},
               {"late", Json::array()}, {"damage", damage}, {"partly_read", Json::array()}};
  for (const wal::NodeName& name : compared.nodes) json["nodes"].push_back(name.text());
  for (const txn::ComparedReplicas::Late& late : compared.late) {
    json["late"].push_back({{"name", late.node.text()}, {"reason", std::string(late.why.message())}});
    if (late.lsn) json["late"].back()["lsn"] = late.lsn->value();
  }
  if (compared.difference) json["difference"] = DifferenceJson(*compared.difference);
  std::string summary = Summary(compared, !damage.empty());
  if (!comparison.ok()) absl::StrAppend(&summary, "not compared: ", comparison.status().message(), "\n");
  for (const std::string& line : damage) absl::StrAppend(&summary, line, "\n");
  for (const wal::NodeName& name : compared.nodes) {
    const auto is_read = [&](const cluster::NodeDamage& report) { return report.node == name && report.was_fully_read; };
    if (std::any_of(reports.begin(), reports.end(), is_read)) continue;
    json["partly_read"].push_back(name.text());
    absl::StrAppend(&summary, "node ", name.text(),
                    " did not read all its packs; use `scrub run` on that node to verify them\n");
  }
  json["summary"] = summary;
  return json;
}

absl::StatusOr<Json> Repair(cluster::Node* node, JsonFields fields) {
  REPOTXN_ASSIGN_OR_RETURN(const wal::NodeName repaired, ReadNode(*node->recovery(), "node", &fields));
  REPOTXN_ASSIGN_OR_RETURN(const wal::NodeName from, ReadNode(*node->recovery(), "from", &fields));
  REPOTXN_ASSIGN_OR_RETURN(const bool accepts_loss, fields.BoolOr("accept_loss", false));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  if (repaired.IsNone()) return admin::FieldError("missing node name", "node");
  REPOTXN_RETURN_IF_ERROR(accepts_loss ? node->recovery()->RepairAcceptingLoss(repaired, from) : node->recovery()->Repair(repaired, from));
  return Json{{"node", repaired.text()}, {"begins", "with a copy of another node's store"}};
}

// What an entry was about, as far as it is known: repositories by their paths, refs behind them.
// Without `txn`, repositories are named by their ids.
std::vector<std::string> Subjects(const std::vector<txn::LostEntry::Change>& changes, txn::Transaction* txn) {
  std::vector<std::string> subjects;
  const auto path_of = [txn](const RepositoryId& id) {
    if (txn == nullptr) return id.ToHex();
    const auto info = txn->Describe(id);
    return info.ok() ? info->path : id.ToHex();
  };
  for (const txn::LostEntry::Change& change : changes) {
    if (change.kind == txn::LostEntry::Change::Kind::kCreation) {
      subjects.push_back("new " + change.name);
    } else if (change.kind == txn::LostEntry::Change::Kind::kRemoval) {
      subjects.push_back("removed " + path_of(change.repository));
    } else {
      subjects.push_back(path_of(change.repository) + " " + change.name);
    }
  }
  return subjects;
}

absl::StatusOr<Json> AcceptLoss(cluster::Node* node, JsonFields fields) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<wal::NodeName> gone, ReadNodes(*node->recovery(), "without", &fields));
  REPOTXN_ASSIGN_OR_RETURN(const std::string confirmed, fields.StringOr("confirm", ""));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  REPOTXN_ASSIGN_OR_RETURN(const txn::AcceptedLoss loss, node->recovery()->AcceptLoss(gone, confirmed));
  // The loss may be accepted by now, so nothing here may fail the request.
  const auto reading = node->store()->Begin(txn::LocalReading()).value_or(nullptr);
  Json json = {{"accepted", loss.is_accepted}, {"nodes", Json::array()}, {"entries", Json::array()}};
  std::string text = absl::StrCat(loss.is_accepted ? "lost" : "would be lost", ": nodes ", Names(loss.nodes), "; ",
                                  loss.entries.size() + loss.trimmed_entries, " committed entries\n");
  for (const wal::NodeName& name : loss.nodes) json["nodes"].push_back(name.text());
  for (const txn::LostEntry& lost : loss.entries) {
    const std::vector<std::string> subjects = lost.changes ? Subjects(*lost.changes, reading.get()) : std::vector<std::string>();
    json["entries"].push_back({{"lsn", lost.lsn.value()},
                               {"transaction_id", lost.transaction_id.ToHex()},
                               {"subjects", subjects},
                               {"payload_bytes", lost.payload_bytes}});
    absl::StrAppend(&text, "  LSN ", lost.lsn.value(), ", ", lost.payload_bytes, " bytes of payload: ",
                    lost.changes ? absl::StrJoin(subjects, ", ") : "contents unknown", "\n");
  }
  json["trimmed_entries"] = loss.trimmed_entries;
  json["why"] = loss.why;
  json["digest"] = loss.digest;
  if (!loss.is_accepted) absl::StrAppend(&text, "nothing has changed; to accept it, add --confirm ", loss.digest, "\n");
  json["summary"] = text;
  return json;
}

}  // namespace

template <absl::StatusOr<Json> (*kServe)(cluster::Node*, JsonFields)>
void ClusterApi::ServeJson(const HttpRequest& /*request*/, const BodyReader& body, ResponseWriter& out) {
  const auto answer = [&]() -> absl::StatusOr<Json> {
    REPOTXN_ASSIGN_OR_RETURN(const std::string text, ReadText(body, admin::kBodyBytesMax));
    REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(text.empty() ? "{}" : text));
    return kServe(node_, std::move(fields));
  }();
  ReplyClusterJson(answer, out);
}

std::vector<ClusterRoute> ClusterApi::RecoveryRoutes() {
  using enum admin::Right;
  return {
      {"POST", "cluster/restore", &ClusterApi::ServeJson<Restore>, kAdmin},
      {"POST", "cluster/verify", &ClusterApi::ServeJson<Verify>, kAdmin},
      {"POST", "cluster/repair", &ClusterApi::ServeJson<Repair>, kAdmin},
      {"POST", "cluster/accept-loss", &ClusterApi::ServeJson<AcceptLoss>, kAdmin},
  };
}

}  // namespace repotxn::daemon
