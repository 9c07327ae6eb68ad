#include "server/daemon/cluster/cluster_api.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "server/admin/base/call.h"
#include "server/daemon/base/error_reply.h"
#include "server/daemon/base/metrics.h"
#include "server/daemon/cluster/cluster_status.h"
#include "server/daemon/http/given_up.h"
#include "storage/clock.h"
#include "storage/log.h"
#include "txn/activity.h"

namespace repotxn::daemon {
namespace {

using admin::Json;

constexpr absl::Duration kForwardingLogPeriod = absl::Minutes(1);

}  // namespace

void ReplyClusterJson(const absl::StatusOr<Json>& answer, ResponseWriter& out) {
  answer.ok() ? out.Reply(200, "application/json", admin::JsonText(*answer)) : ReplyJsonError(answer.status(), out);
}

ClusterApi::ClusterApi(cluster::Node* node) : node_(node), forwarder_(node), router_(node) {}

const std::vector<ClusterRoute>& ClusterApi::Routes() {
  static const auto* const routes = [] {
    auto* const all = new std::vector<ClusterRoute>{
        {"GET", "cluster", &ClusterApi::ShowMembers, admin::Right::kRead},
        {"GET", "cluster/status", &ClusterApi::ShowStatus, admin::Right::kRead},
    };
    for (const auto& rows : {MemberRoutes(), RecoveryRoutes()}) all->insert(all->end(), rows.begin(), rows.end());
    return all;
  }();
  return *routes;
}

void ClusterApi::ShowMembers(const HttpRequest& /*request*/, const BodyReader& /*body*/, ResponseWriter& out) {
  ReplyClusterJson(ClusterMembersJson(node_), out);
}

void ClusterApi::ShowStatus(const HttpRequest& /*request*/, const BodyReader& /*body*/, ResponseWriter& out) {
  ReplyClusterJson(ClusterStatusJson(node_), out);
}

void ClusterApi::GiveLogAway(absl::Duration patience) {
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

void ClusterApi::Write(const HttpRequest& request, const BodyReader& body, ResponseWriter& out,
                       const std::function<void()>& serve) {
  absl::Status failure;
  const absl::Duration arrived = storage::Clock::System()->Monotonic();
  // A write that has waited for a hand-over or an owner must not commit long after its client has given up.
  const auto refuse_if_abandoned = [&] {
    out.SetHeld(false);
    if (out.client_state() == ClientState::kWaiting || storage::Clock::System()->Monotonic() - arrived < kLongHold) return false;
    out.notes().detail = "the client left while the write was held back";
    out.Reply(503, "text/plain", "the connection was closed while the write was held back; nothing was written\n",
              {{"Retry-After", "1"}});
    return true;
  };
  const auto serve_if_wanted = [&] {
    if (!refuse_if_abandoned()) serve();
  };
  const auto forward = [&](const cluster::OwnerAddress& owner) {
    // This node was the owner when the push arrived, and cannot abort it once it is forwarded.
    if (const absl::Status ended = request.transaction ? request.transaction->End() : absl::OkStatus(); !ended.ok()) {
      ReplyTextError(ended, out);
      return cluster::ForwardResult::kSent;
    }
    return refuse_if_abandoned() ? cluster::ForwardResult::kSent : Forward(owner, request, body, out, &failure);
  };
  out.SetHeld(true);
  const absl::Status routed = router_.Write(request.path, serve_if_wanted, forward);
  if (routed.ok()) return;
  if (absl::IsFailedPrecondition(routed)) {
    return out.Reply(503, "text/plain",
                     "this node is not a member of the cluster; use another node\n",
                     {{"Retry-After", "5"}});
  }
  if (!failure.ok()) out.notes().detail = absl::StrCat("forwarding failed: ", failure.message());
  // Only an owner could tell whether an earlier request with this key has committed.
  const bool may_be_repeat = !request.Header("idempotency-key").empty();
  GivenUp::Because(absl::StrCat(ExplainUnrouted(failure).message(), ", try again"), may_be_repeat).Send(out);
}

void ClusterApi::AppendMetrics(std::string* out) const {
  const txn::ReplicaStatus status = node_->store()->replica()->Status();
  ClusterMetrics metrics;
  metrics.is_owner = status.refusal.ok();
  metrics.follows = node_->Health().ok();
  metrics.is_writable = node_->CheckReachesOwner().ok();
  metrics.epoch = status.record ? status.record->epoch : 0;
  metrics.forwarded_writes = forwarded_.load(std::memory_order_relaxed);
  metrics.replica = node_->store()->replica()->Metrics();
  metrics.certificate_expiry = node_->certificate_expiry();
  AppendClusterMetrics(metrics, out);
  const cluster::EtcdUsage etcd = node_->LastEtcdUsage();
  AppendEtcdMetrics({.file_bytes = etcd.file_bytes, .used_bytes = etcd.used_bytes, .quota_bytes = etcd.quota_bytes,
                     .retained_bytes = etcd.retained_bytes, .retention_bytes = etcd.retention_bytes, .is_full = etcd.is_full},
                    out);
}

}  // namespace repotxn::daemon
