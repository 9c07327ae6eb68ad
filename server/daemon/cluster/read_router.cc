#include "server/daemon/cluster/read_router.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "cluster/node/node_parts.h"
#include "protocol/options.h"
#include "server/admin/base/position.h"
#include "server/daemon/base/metrics.h"
#include "services/bucket_cache.h"
#include "services/replica/replica_engine.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

// After this long, asking another node is likely to be faster than waiting.
constexpr absl::Duration kCatchUpWait = absl::Milliseconds(500);

// Marks a response whose freshness etcd has not confirmed.
class UnconfirmedResponse final : public ResponseFilter {
 public:
  using ResponseFilter::ResponseFilter;

  void Start(int status, absl::string_view content_type, const HeaderList& headers) override {
    ResponseFilter::Start(status, content_type, Marked(headers));
  }
  void Reply(int status, absl::string_view content_type, absl::string_view body,
             const HeaderList& headers) override {
    ResponseFilter::Reply(status, content_type, body, Marked(headers));
  }

 private:
  static HeaderList Marked(HeaderList headers) {
    headers.emplace_back("Repotxn-Stale", "possible");
    return headers;
  }
};

// Git can fail in the middle of an advertisement, whose status is 200 by then.
bool IsUploadAdvertisement(const Route& route) {
  return route.kind == RequestKind::kAdvertise && route.is_upload;
}

}  // namespace

absl::Status ReadRouter::Serve(const Route& route, const HttpRequest& request,
                               const ReadDemand& demand, const BodyReader& body,
                               ResponseWriter& out, Local local) {
  const absl::Time deadline = ReadDeadline(request, node_->options().lease);
  cluster::ReadPoint point = {.lsn = wal::Lsn::Zero(), .is_confirmed = true};
  const bool must_be_current = !node_->may_serve_stale_reads();
  // The only long read is an export, whose source may be deleted next: it must lack no write.
  if (demand.is_strict.value_or(route.is_long && !request.is_delegated)) {
    REPOTXN_ASSIGN_OR_RETURN(point, node_->reads()->Confirm(deadline - absl::Now()));
  } else if (must_be_current ||
             (!demand.is_strict.has_value() && !reads_locally_ && !request.is_delegated)) {
    const absl::StatusOr<cluster::ReadPoint> found = node_->reads()->Locate(deadline - absl::Now());
    if (!found.ok()) {
      return absl::UnavailableError(absl::StrCat(
          found.status().message(), "; ask another node",
          must_be_current ? "" : ", or accept old data with the header `Repotxn-Strict: false`"));
    }
    point = *found;
  }
  if (!point.is_confirmed) ++unconfirmed_;
  UnconfirmedResponse marked(&out);
  Read read = {.route = route,
               .request = request,
               .body = ReplayableBody(&body, protocol::UploadPackOptions().request_bytes_max),
               .out = point.is_confirmed ? out : marked,
               .at_least = must_be_current ? std::max(demand.at_least, point.lsn) : demand.at_least,
               .point = point,
               .deadline = deadline};
  if (route.prefers_owner && !request.is_delegated && point.is_confirmed && !node_->is_owner()) {
    read.point.source = node_->owner();
    if (!read.point.source.IsNone() && Delegate(read, /*takes_refusal=*/true)) {
      return absl::OkStatus();
    }
  }
  return ServeInCluster(read, local);
}

absl::Status ReadRouter::ServeInCluster(Read& read, Local local) {
  cluster::ReadIndex* const index = node_->reads();
  const wal::Lsn needed = std::max(read.at_least, read.point.lsn);
  const auto behind = [] {
    return absl::UnavailableError("this node is behind, and no other node can answer; try again");
  };
  if (read.request.is_delegated) {
    if (!index->AwaitApplied(needed, index->CanCatchUp() ? kCatchUpWait : absl::ZeroDuration())) {
      return behind();
    }
    if (HasDamage(read)) return absl::UnavailableError("this node's copy is damaged");
    local(read.body.NewReader(), read.out);
    if (HasBrokenAdvertisement(read)) read.out.Abort();  // So that the sender tries another node.
    return absl::OkStatus();
  }

  bool is_current = CatchUp(read.point.lsn) && index->AwaitApplied(needed, kCatchUpWait);
  if (is_current && HasDamage(read) && Delegate(read, /*takes_refusal=*/false)) {
    return absl::OkStatus();
  }
  while (!is_current) {
    if (Delegate(read, /*takes_refusal=*/true)) return absl::OkStatus();
    if (absl::Now() >= read.deadline || read.out.client_state() == ClientState::kGone ||
        !store_->Health().ok()) {
      return behind();
    }
    is_current = index->AwaitApplied(needed, kCatchUpWait);
  }
  if (read.route.runs_on_owner) {
    local(read.body.NewReader(), read.out);  // Another node would only forward it back.
  } else {
    ServeOrRetry(read, local);
  }
  return absl::OkStatus();
}

void ReadRouter::ServeOrRetry(Read& read, Local local) {
  HeldResponse held(&read.out, /*awaits_end=*/IsUploadAdvertisement(read.route));
  local(read.body.NewReader(), held);
  if (HasBrokenAdvertisement(read)) held.Abort();
  const HeldResponse::Failure failure = held.failure();
  if (failure == HeldResponse::Failure::kServerError ||
      (failure != HeldResponse::Failure::kNone && read.route.kind == RequestKind::kFetch)) {
    // The local attempt may have used the deadline up.
    read.deadline = ReadDeadline(read.request, node_->options().lease);
    // A node that lags must not serve a ref that is gone here and that it never advertised.
    read.at_least = std::max(read.at_least, store_->committed_lsn());
    read.asks_readers = failure == HeldResponse::Failure::kUnknownWant;
    if (Delegate(read, /*takes_refusal=*/false)) return;
  } else if (read.out.notes().result == "error") {
    NoteBrokenFetch(read.route);
  }
  held.Release();
}

bool ReadRouter::HasBrokenAdvertisement(const Read& read) {
  return IsUploadAdvertisement(read.route) && read.out.notes().result == "error";
}

bool ReadRouter::Delegate(Read& read, bool takes_refusal) {
  HttpRequest request = read.request;
  request.is_delegated = true;
  request.headers.erase("repotxn-strict");
  request.headers["repotxn-at-least"] =
      admin::PositionText(store_->incarnation(), std::max(read.at_least, read.point.lsn));
  std::vector<wal::NodeName> peers = node_->reads()->Peers();
  std::stable_partition(peers.begin(), peers.end(),
                        [&](const wal::NodeName& peer) { return peer == read.point.source; });
  if (read.asks_readers) {
    const cluster::MemberDirectory& members = *cluster::DirectoryOf(node_);
    const std::vector<wal::NodeName> alive = members.Announced();
    for (const wal::NodeName& reader : members.Readers()) {
      if (reader != members.self() && absl::c_linear_search(alive, reader)) peers.push_back(reader);
    }
  }
  // The peer may have to download packs before it can begin. A dead one is noticed by its silence.
  const bool may_download = store_->cache()->is_in_use() &&
                            (read.route.kind == RequestKind::kFetch || read.route.is_content);
  const absl::Time start_by = may_download ? request.deadline : read.deadline;
  const RequestNotes notes = read.out.notes();
  std::unique_ptr<HeldResponse> answer;
  for (const wal::NodeName& peer : peers) {
    if (absl::Now() >= read.deadline) break;
    auto held = std::make_unique<HeldResponse>(&read.out, IsUploadAdvertisement(read.route));
    if (!forwarder_->Send(peer, request, read.body.NewReader(), *held, start_by).ok()) {
      continue;
    }
    const HeldResponse::Failure failure = held->failure();
    const bool is_refusal = failure == HeldResponse::Failure::kUnknownWant ||
                            failure == HeldResponse::Failure::kBadRequest;
    if (failure == HeldResponse::Failure::kNone || (is_refusal && takes_refusal)) {
      answer = std::move(held);
    }
    if (failure == HeldResponse::Failure::kNone) break;
  }
  if (answer == nullptr) {
    read.out.notes() = notes;
    return false;
  }
  ++delegated_;
  answer->Release();
  return true;
}

bool ReadRouter::CatchUp(wal::Lsn confirmed) {
  const wal::Lsn committed = store_->committed_lsn();
  if (committed >= confirmed) return true;
  if (committed.value() < missed_lsn_.load() || !node_->reads()->CanCatchUp()) return false;
  if (node_->reads()->AwaitApplied(confirmed, kCatchUpWait)) return true;
  missed_lsn_.store(confirmed.value());
  return false;
}

bool ReadRouter::HasDamage(const Read& read) {
  if (!read.route.is_git() || !read.route.is_upload) return false;
  const auto path = txn::RepositoryPath::ParseUrl(read.route.repository);
  if (!path.ok()) return false;
  const bool is_suspect = read.route.kind == RequestKind::kFetch && damage_.IsSuspect(*path);
  // The sender of a delegated read may have no other choice, so a suspicion is not enough.
  return (is_suspect && !read.request.is_delegated) || damage_.IsDamaged(*path);
}

void ReadRouter::NoteFinished(const FinishedRequest& finished) {
  if (finished.transfer.status == 200 && !finished.transfer.is_complete &&
      finished.notes.result != kResultForwarded && finished.request.route != nullptr) {
    NoteBrokenFetch(*finished.request.route);
  }
}

void ReadRouter::NoteBrokenFetch(const Route& route) {
  if (route.kind != RequestKind::kFetch) return;
  if (const auto path = txn::RepositoryPath::ParseUrl(route.repository); path.ok()) {
    damage_.NoteBrokenFetch(*path);
  }
}

absl::Status ReadRouter::Readiness() {
  if (!node_->is_member() && !node_->is_reader())
    return absl::UnavailableError("the node is not a member of the cluster");
  const absl::StatusOr<cluster::ReadPoint> point = node_->reads()->Poll(kCatchUpWait);
  const bool must_be_current = !node_->may_serve_stale_reads();
  // etcd is slow, or an outage has just begun. Reads wait for the outcome.
  if (!point.ok()) return must_be_current ? point.status() : absl::OkStatus();
  if (point->is_confirmed && point->lsn == wal::Lsn::Zero() &&
      !txn::ReplicaEngine::Of(store_)->log()->record()) {
    return absl::UnavailableError("the cluster is not initialized");
  }
  // Local reads need no member, but a node that reaches nobody is still the last one to ask.
  if (!reads_locally_ || must_be_current || point->is_isolated)
    REPOTXN_RETURN_IF_ERROR(point->doubt);
  if (must_be_current && !CatchUp(point->lsn))
    return absl::UnavailableError("the reader is catching up");
  // A node that lags still serves its reads through the node that has just answered.
  if (!point->source.IsNone() || CatchUp(point->lsn) || node_->reads()->CanCatchUp()) {
    return absl::OkStatus();
  }
  return absl::UnavailableError("the node cannot follow the log");
}

void ReadRouter::AppendMetrics(std::string* out) const {
  AppendReadMetrics(delegated_.load(), unconfirmed_.load(), out);
}

}  // namespace repotxn::daemon
