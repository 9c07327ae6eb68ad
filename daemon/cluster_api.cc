#include "daemon/cluster_api.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "admin/bounded_json.h"
#include "admin/call.h"
#include "admin/json_fields.h"
#include "daemon/error_reply.h"
#include "daemon/etcd_space.h"
#include "daemon/metrics.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

using admin::Json;

constexpr absl::Duration kForwardingLogPeriod = absl::Minutes(1);

Json MemberJson(const cluster::MemberStatus& member, uint64_t head) {
  const char* const role = member.is_owner     ? "owner"
                           : member.is_drained ? "drained"
                           : member.is_replica ? "member"
                           : member.is_alive   ? "joining"
                                               : "absent";
  // `id` tells one disk of a node from the next.
  Json json = {{"name", member.name.plain().text()}, {"id", member.name.text()},     {"url", member.addresses.url},
               {"alive", member.is_alive},           {"replica", member.is_replica}, {"owner", member.is_owner},
               {"role", role}};
  if (member.applied_lsn) {
    const uint64_t applied = member.applied_lsn->value();
    json["applied_lsn"] = applied;
    json["lag"] = head > applied ? head - applied : 0;
  }
  return json;
}

Json StatusJson(const cluster::ClusterStatus& status) {
  Json json = {{"members", Json::array()}};
  const uint64_t head = status.head ? status.head->position.lsn.value() : 0;
  size_t alive = 0;
  for (const cluster::MemberStatus& member : status.members) {
    json["members"].push_back(MemberJson(member, head));
    alive += member.is_alive && member.is_replica ? 1 : 0;
  }
  if (status.record) {
    json["epoch"] = status.record->epoch;
    json["configuration"] = status.record->configuration;
    json["owner"] = status.record->owner.plain().text();
    json["replicas"] = status.record->replicas.size();
    json["writable"] = alive >= status.record->majority();
    // Whether a node is missing that should have a copy of every committed entry.
    json["at_risk"] = alive < status.record->replicas.size();
  }
  json["head_lsn"] = head;
  if (status.trim) json["trimmed_lsn"] = status.trim->lsn.value();
  return json;
}

void ReplyJsonText(const Json& json, ResponseWriter& out) {
  out.Reply(200, "application/json", admin::JsonText(json));
}

}  // namespace

ClusterApi::ClusterApi(cluster::Node* node, absl::Duration idle_timeout, http::TlsContext::Shared tls)
    : node_(node),
      forwarder_(node, idle_timeout, std::move(tls)),
      recovery_(node),
      router_(node) {}

void ClusterApi::Handle(const HttpRequest& request, const BodyReader& body, ResponseWriter& out) {
  const bool is_get = request.method == "GET" || request.method == "HEAD";
  const bool asks_others = request.path == absl::StrCat(kClusterPrefix, "/status");
  if (is_get && (request.path == kClusterPrefix || asks_others)) return ShowStatus(asks_others, out);
  absl::string_view verb = request.path;
  if (request.method == "POST" && absl::ConsumePrefix(&verb, absl::StrCat(kClusterPrefix, "/"))) {
    if (verb == "transfer") return Transfer(request, body, out);
    if (IsMemberVerb(verb)) return ChangeMembers(verb, request, body, out);
  }
  if (recovery_.Handle(request, body, out)) return;
  ReplyJsonError(absl::NotFoundError("no such endpoint"), out);
}

void ClusterApi::ShowStatus(bool asks_others, ResponseWriter& out) {
  const auto status = node_->Status();
  if (!status.ok()) return ReplyJsonError(status.status(), out);
  Json json = StatusJson(*status);
  if (asks_others) {
    if (const absl::Status added = recovery_.AddRisks(json); !added.ok()) return ReplyJsonError(added, out);
    AddEtcdUsage(node_->CurrentEtcdUsage(), json);
  }
  json["node"] = node_->options().self.text();
  json["member"] = node_->is_member();
  json["writes_here"] = node_->is_owner();
  json["committed_lsn"] = node_->store()->committed_lsn().value();
  const absl::Status health = node_->Health();
  json["follows"] = health.ok();
  if (!health.ok()) json["reason"] = std::string(health.message().data(), health.message().size());
  ReplyJsonText(json, out);
}

void ClusterApi::Transfer(const HttpRequest& request, const BodyReader& body, ResponseWriter& out) {
  const absl::StatusOr<std::string> text = ReadText(body, admin::kBodyBytesMax);
  if (!text.ok()) return ReplyJsonError(text.status(), out);
  const absl::StatusOr<Json> parsed = admin::ParseBoundedJson(*text, admin::JsonFields::kDepthMax);
  if (!parsed.ok()) return ReplyJsonError(parsed.status(), out);
  const Json& json = *parsed;
  if (!json.is_object() || !json.contains("to") || !json["to"].is_string()) {
    return ReplyJsonError(absl::InvalidArgumentError("invalid body: expected {\"to\": NODE}"), out);
  }
  const auto name = wal::NodeName::Parse(json["to"].get<std::string>());
  if (!name.ok()) return ReplyJsonError(name.status(), out);
  const auto to = node_->members()->Find(*name);
  if (!to.ok()) return ReplyJsonError(to.status(), out);
  if (!node_->is_owner()) {
    const auto nobody = [&out] { ReplyJsonError(absl::UnavailableError("ownership has just changed"), out); };
    const absl::Status routed = ForwardToOwner(request, TextBody(*text), out, nobody);
    if (!routed.ok()) ReplyJsonError(routed, out);
    return;
  }
  const auto handover = router_.HandOver(*to);
  if (!handover.ok()) return ReplyJsonError(handover.status(), out);
  ReplyJsonText({{"owner", to->plain().text()}, {"writes_held_back_ms", absl::ToDoubleMilliseconds(handover->pause)}}, out);
}

void ClusterApi::GiveLogAway(absl::Duration patience) {
  // Writes that old nodes have forwarded must be recognized while the server stops.
  if (node_->is_owner()) forwarder_.ProbeMembers();
  const absl::Status moved = router_.HandOverToStop(patience);
  if (!moved.ok()) storage::LogWarning(absl::StrCat("handover before shutdown failed: ", moved.message()));
}

cluster::ForwardResult ClusterApi::Forward(const cluster::OwnerAddress& owner, const HttpRequest& request,
                                           const BodyReader& body, ResponseWriter& out, absl::Status* failure) {
  *failure = forwarder_.SendToOwner(owner.node, request, body, out);
  if (absl::IsFailedPrecondition(*failure)) return cluster::ForwardResult::kGiveUp;
  if (!failure->ok()) return cluster::ForwardResult::kUnreachable;
  forwarded_.fetch_add(1, std::memory_order_relaxed);
  return cluster::ForwardResult::kSent;
}

absl::Status ClusterApi::ExplainUnrouted(const absl::Status& failure) {
  const wal::NodeName owner = node_->owner();
  if (owner.IsNone() || failure.ok()) return absl::UnavailableError("no node owns the store now");
  const std::string message =
      absl::StrCat("cannot forward the write to the owner, node ", owner.plain().text(), ": ", failure.message());
  bool is_due = false;
  {
    const storage::MutexLock lock(&mutex_);
    const absl::Duration now = storage::Clock::System()->Monotonic();
    is_due = now - failure_logged_at_ >= kForwardingLogPeriod;
    if (is_due) failure_logged_at_ = now;
  }
  if (is_due) storage::LogWarning(message);
  return absl::UnavailableError(message);
}

absl::Status ClusterApi::ForwardToOwner(const HttpRequest& request, const BodyReader& body, ResponseWriter& out,
                                        const std::function<void()>& serve) {
  absl::Status failure;
  const auto forward = [&](const cluster::OwnerAddress& owner) { return Forward(owner, request, body, out, &failure); };
  return router_.RunOnOwner(serve, forward).ok() ? absl::OkStatus() : ExplainUnrouted(failure);
}

void ClusterApi::Write(const HttpRequest& request, const BodyReader& body, ResponseWriter& out,
                       const std::function<void()>& serve) {
  absl::Status failure;
  const auto forward = [&](const cluster::OwnerAddress& owner) { return Forward(owner, request, body, out, &failure); };
  const absl::Status routed = router_.Write(serve, forward);
  if (routed.ok()) return;
  if (absl::IsFailedPrecondition(routed)) {
    return out.Reply(503, "text/plain",
                     "this node is not a member of the cluster; use another node\n",
                     {{"Retry-After", "5"}});
  }
  if (!failure.ok()) out.notes().detail = absl::StrCat("forwarding failed: ", failure.message());
  out.Reply(503, "text/plain", absl::StrCat(ExplainUnrouted(failure).message(), ", try again\n"), {{"Retry-After", "1"}});
}

void ClusterApi::AppendMetrics(std::string* out) const {
  const txn::ReplicaStatus status = node_->store()->replica()->Status();
  ClusterMetrics metrics;
  metrics.is_owner = status.refusal.ok();
  metrics.follows = node_->Health().ok();
  metrics.epoch = status.record ? status.record->epoch : 0;
  metrics.forwarded_writes = forwarded_.load(std::memory_order_relaxed);
  metrics.replica = node_->store()->replica()->Metrics();
  AppendClusterMetrics(metrics, out);
  AppendEtcdMetrics(node_->LastEtcdUsage(), out);
}

}  // namespace repotxn::daemon
