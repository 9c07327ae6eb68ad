#include "server/daemon/cluster/forwarder.h"

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "cluster/base/timeouts.h"
#include "cluster/node/node_parts.h"
#include "server/daemon/base/routing.h"
#include "server/daemon/cluster/tunnel.h"
#include "server/daemon/cluster/url_forwarding.h"
#include "storage/base/check.h"
#include "storage/clock.h"
#include "storage/status_macros.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::daemon {
namespace {

constexpr absl::Duration kWatchPeriod = absl::Milliseconds(100);
constexpr absl::Duration kHostProbePeriod = absl::Milliseconds(200);
// Several heartbeats of the tunnel.
constexpr absl::Duration kFormerOwnerSilenceMin = absl::Seconds(1);
// Added to the lease: by then a silent owner has been replaced, if that is possible.
constexpr absl::Duration kSilenceBeyondLease = absl::Seconds(2);

bool IsSafeToRepeat(const HttpRequest& request) {
  return request.is_delegated || request.method == "GET" || request.method == "HEAD";
}

}  // namespace

absl::Duration ForwardProbeTimeout(absl::Duration lease) {
  // The link extends timeouts for a lease above the default.
  return cluster::Timeouts(std::min(lease, cluster::kDefaultLease)).round_trip();
}

struct Forwarder::Call {
  enum class Phase : uint8_t { kProbe, kHeartbeats };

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

Forwarder::Forwarder(cluster::Node* node) : node_(node) {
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
             call->tunnel.silence() > std::max(kFormerOwnerSilenceMin, lease / 2))) {
          call->tunnel.Cancel();
        }
      }
    }
    node_->AwaitOtherOwner(owner, kWatchPeriod);
    // A node that has stopped does not wait, and a host may keep it for long.
    if (node_->owner() == owner) watcher_.Sleep(now + kWatchPeriod - storage::MonotonicNow());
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

HttpRequest Forwarder::NextHop(const HttpRequest& request) {
  HttpRequest next = request;
  std::string& nodes = next.headers[kForwardedHeader];
  // A client may have sent the header too, and has no hops.
  nodes = absl::StrCat(request.hops > 0 ? nodes + "," : "", node_->members()->self().text());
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
  const absl::Status probed = Reach(call, call.node, {}, ForwardProbeTimeout(lease));
  wal::NodeName next = probed.ok() ? call.node : wal::NodeName();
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
      // A host whose node is stopping still finishes its requests.
      if (probed.ok() || wal::IsStartingOrStopping(probed)) call.tunnel.NoteAnswer();
      if (call.tunnel.silence() > lease + kSilenceBeyondLease) call.tunnel.Cancel();
    }
  }));
  const auto end_probe = absl::MakeCleanup([&call] { call.tunnel.Cancel(); });
  const std::string url =
      cluster::DirectoryOf(node_)->AddressesOf(node).value_or(cluster::NodeAddresses()).url;
  const ForwardOutcome outcome =
      ForwardToUrl(url, request, body, *call.out, call.tunnel.cancellation());
  call.may_have_sent = outcome.may_have_sent;
  return outcome.status;
}

}  // namespace repotxn::daemon
