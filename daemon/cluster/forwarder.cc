#include "daemon/cluster/forwarder.h"

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "cluster/base/timeouts.h"
#include "cluster/node/node_parts.h"
#include "daemon/base/routing.h"
#include "daemon/cluster/tunnel.h"
#include "daemon/cluster/url_forwarding.h"
#include "storage/base/check.h"
#include "storage/clock.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

constexpr absl::Duration kWatchPeriod = absl::Milliseconds(100);
constexpr absl::Duration kHostProbePeriod = absl::Milliseconds(200);
// Several heartbeats of the tunnel.
constexpr absl::Duration kFormerOwnerSilenceMin = absl::Seconds(1);
// Added to the lease: by then a silent owner has been replaced, if that is possible.
constexpr absl::Duration kSilenceBeyondLease = absl::Seconds(2);

std::string LastForwarder(const HttpRequest& request) {
  const absl::string_view nodes = request.Header(kForwardedHeader);
  return std::string(nodes.substr(nodes.rfind(',') + 1));
}

bool IsSafeToRepeat(const HttpRequest& request) {
  return request.is_delegated || request.method == "GET" || request.method == "HEAD";
}

}  // namespace

absl::Duration ForwardProbeTimeout(absl::Duration lease) {
  // The link extends timeouts for a lease above the default.
  return cluster::Timeouts(std::min(lease, cluster::kDefaultLease)).round_trip();
}

struct Forwarder::Call {
  enum class Phase : uint8_t { kProbe, kHeartbeats, kOldNode };

  TunnelCall tunnel;
  wal::NodeName node = {};
  bool is_to_owner = false;
  ResponseWriter* out = nullptr;
  // A cluster command may wait for long, and stops waiting when its client closes the connection.
  bool ends_with_client = false;
  absl::Time start_by = absl::InfiniteFuture();
  std::atomic<Phase> phase{Phase::kProbe};
  bool may_have_sent = false;
  // Of the watcher: when it first saw another owner.
  absl::Duration replaced_at = absl::InfiniteDuration();
  std::string host_key = {};  // Of the host that was probed last.
};

Forwarder::Forwarder(cluster::Node* node, absl::Duration write_timeout,
                     http::TlsContext::Shared tls)
    : node_(node), write_timeout_(write_timeout), tls_(std::move(tls)) {
  watcher_.StartAtOpening([this] { Watch(); });
}

void Forwarder::Watch() {
  const absl::Duration lease = node_->options().lease;
  while (!watcher_.stop_requested()) {
    const wal::NodeName owner = node_->owner();
    const absl::Duration now = storage::Clock::System()->Monotonic();
    {
      const storage::MutexLock lock(&mutex_);
      for (Call* const call : calls_) {
        const ClientState client = call->out->client_state();
        if (client == ClientState::kGone ||
            (client == ClientState::kClosed && call->ends_with_client)) {
          call->tunnel.Cancel();
        }
        if (!call->is_to_owner || owner.IsNone() || call->node == owner) continue;
        // After a handover the former owner still finishes its requests, or passes them on.
        call->replaced_at = std::min(call->replaced_at, now);
        const Call::Phase phase = call->phase.load();
        if ((phase == Call::Phase::kProbe && now - call->replaced_at >= kWatchPeriod) ||
            (phase == Call::Phase::kHeartbeats &&
             call->tunnel.silence() > std::max(kFormerOwnerSilenceMin, lease / 2)) ||
            (phase == Call::Phase::kOldNode && now - call->replaced_at > lease)) {
          call->tunnel.Cancel();
        }
      }
    }
    node_->AwaitOtherOwner(owner, kWatchPeriod);
    // A node that has stopped does not wait, and a host may keep it for long.
    if (node_->owner() == owner) watcher_.Sleep(now + kWatchPeriod - storage::MonotonicNow());
  }
}

bool Forwarder::IsForwarded(const HttpRequest& request) const {
  if (request.hops > 0) return true;
  const storage::MutexLock lock(&mutex_);
  return old_nodes_.contains(LastForwarder(request));
}

void Forwarder::ProbeMembers() {
  for (const wal::NodeName& member : node_->reads()->Peers()) {
    Call call{TunnelCall(cluster::GrpcLinkOf(node_))};
    const absl::Status probed = Probe(call, member);
    if (probed.ok() || absl::IsUnimplemented(probed)) continue;
    storage::LogInfo(
        absl::StrCat("cannot learn the release of node ", member.text(), ": ", probed.message()));
  }
}

void Forwarder::ServeHost() {
  hosts_.emplace(cluster::GrpcLinkOf(node_), ForwardProbeTimeout(node_->options().lease));
}

absl::Status Forwarder::Reach(Call& call, const wal::NodeName& node, const wal::NodeName& onward,
                              absl::Duration timeout) {
  if (!hosts_) return call.tunnel.Probe(node, onward, timeout);
  REPOTXN_ASSIGN_OR_RETURN(call.host_key,
                           hosts_->Probe(node, onward, timeout, call.tunnel.cancellation()));
  return absl::OkStatus();
}

absl::Status Forwarder::Probe(Call& call, const wal::NodeName& node) {
  absl::Status status = Reach(call, node, {}, ForwardProbeTimeout(node_->options().lease));
  const storage::MutexLock lock(&mutex_);
  if (absl::IsUnimplemented(status)) old_nodes_.emplace(node.text());
  if (status.ok()) old_nodes_.erase(std::string(node.text()));
  return status;
}

HttpRequest Forwarder::NextHop(const HttpRequest& request) {
  bool is_forwarded = IsForwarded(request);
  if (const auto last = wal::NodeName::Parse(LastForwarder(request));
      request.hops == 0 && last.ok()) {
    Call call{TunnelCall(cluster::GrpcLinkOf(node_))};
    // Only old nodes send the header. A silent node is judged by its last answer.
    const absl::Status probed = Probe(call, *last);
    is_forwarded = absl::IsUnimplemented(probed) || (is_forwarded && !probed.ok());
  }
  HttpRequest next = request;
  std::string& nodes = next.headers[kForwardedHeader];
  nodes = absl::StrCat(is_forwarded ? nodes + "," : "", node_->members()->self().text());
  next.hops = static_cast<int>(std::count(nodes.begin(), nodes.end(), ',')) + 1;
  // A BodyReader has already decompressed the body.
  next.headers.erase("content-encoding");
  return next;
}

absl::Status Forwarder::Send(const wal::NodeName& node, const HttpRequest& request,
                             const BodyReader& body, ResponseWriter& out, absl::Time start_by) {
  return Run(node, /*is_owner=*/false, request, body, out, start_by);
}

absl::Status Forwarder::SendToOwner(const wal::NodeName& owner, const HttpRequest& request,
                                    const BodyReader& body, ResponseWriter& out) {
  return Run(owner, /*is_owner=*/true, request, body, out, absl::InfiniteFuture());
}

absl::Status Forwarder::Run(const wal::NodeName& node, bool is_owner, const HttpRequest& request,
                            const BodyReader& body, ResponseWriter& out, absl::Time start_by) {
  const HttpRequest next = NextHop(request);
  if (next.hops > kHopsMax)
    return absl::FailedPreconditionError("the request has passed through too many nodes");
  if (out.client_state() == ClientState::kGone)
    return absl::FailedPreconditionError("the request was abandoned");
  const bool is_command = request.route != nullptr && request.route->cluster != nullptr;
  Call call{TunnelCall(cluster::GrpcLinkOf(node_)), node, is_owner, &out, is_command, start_by};
  {
    const storage::MutexLock lock(&mutex_);
    calls_.insert(&call);
  }
  const auto leave = absl::MakeCleanup([&] {
    const storage::MutexLock lock(&mutex_);
    calls_.erase(&call);
  });
  absl::Status status = Transmit(call, next, body);
  if (!status.ok() && !out.is_started() && (!call.may_have_sent || IsSafeToRepeat(request)))
    return status;
  out.notes().result = status.ok() || IsSafeToRepeat(request) ? kResultForwarded : kResultUnknown;
  out.notes().detail = status.ok() ? "" : absl::StrCat("forwarding failed: ", status.message());
  if (!status.ok()) ReportUnknownOutcome(out);
  return absl::OkStatus();
}

absl::Status Forwarder::Transmit(Call& call, const HttpRequest& request, const BodyReader& body) {
  const absl::Duration lease = node_->options().lease;
  const absl::Status probed = Probe(call, call.node);
  const bool is_old = absl::IsUnimplemented(probed);
  if (is_old && request.is_delegated)
    return absl::FailedPreconditionError("the node's version is too old");
  if (is_old && !hosts_) {
    call.phase.store(Call::Phase::kOldNode);
    return SendToUrl(call, call.node, request, body);
  }
  wal::NodeName next = probed.ok() || is_old ? call.node : wal::NodeName();
  if (next.IsNone() && call.is_to_owner && request.hops == 1) {
    for (const wal::NodeName& member : node_->reads()->Peers()) {
      if (member == call.node ||
          !Reach(call, member, call.node, 2 * ForwardProbeTimeout(lease)).ok())
        continue;
      next = member;
      break;
    }
  }
  if (next.IsNone()) return probed;
  call.phase.store(Call::Phase::kHeartbeats);
  if (call.tunnel.cancellation().stop_requested())
    return absl::UnavailableError("ownership has just changed");
  if (hosts_) return SendToHost(call, next, request, body);
  call.may_have_sent = true;
  return call.tunnel.Send(next, request, body, *call.out,
                          std::min(lease, cluster::kDefaultLease) + kSilenceBeyondLease,
                          call.start_by);
}

absl::Status Forwarder::SendToUrl(Call& call, const wal::NodeName& node, const HttpRequest& request,
                                  const BodyReader& body) {
  const UrlTarget target = {
      cluster::DirectoryOf(node_)->AddressesOf(node).value_or(cluster::NodeAddresses()).url, write_timeout_,
      tls_};
  const ForwardOutcome outcome =
      ForwardToUrl(target, request, body, *call.out, call.tunnel.cancellation());
  call.may_have_sent = outcome.may_have_sent;
  return outcome.status;
}

absl::Status Forwarder::SendToHost(Call& call, const wal::NodeName& node, HttpRequest request,
                                   const BodyReader& body) {
  REPOTXN_DCHECK(request.hosted != nullptr);
  HostLink::Sign(call.host_key, &request);
  call.tunnel.NoteAnswer();
  const absl::Duration lease = node_->options().lease;
  storage::Worker prober;
  REPOTXN_RETURN_IF_ERROR(prober.Start([&] {
    while (prober.Sleep(kHostProbePeriod)) {
      const absl::Status probed = Reach(call, node, {}, ForwardProbeTimeout(lease));
      if (probed.ok() || absl::IsUnimplemented(probed)) call.tunnel.NoteAnswer();
      if (call.tunnel.silence() > lease + kSilenceBeyondLease) call.tunnel.Cancel();
    }
  }));
  const auto end_probe = absl::MakeCleanup([&call] { call.tunnel.Cancel(); });
  return SendToUrl(call, node, request, body);
}

}  // namespace repotxn::daemon
