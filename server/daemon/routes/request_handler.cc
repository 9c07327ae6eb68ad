#include "server/daemon/routes/request_handler.h"

#include <algorithm>
#include <memory>
#include <system_error>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "server/daemon/base/error_reply.h"
#include "server/daemon/routes/status_page.h"
#include "services/verify/health.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "txn/activity.h"

namespace repotxn::daemon {
namespace {

enum Lane : uint8_t {
  kGeneralLane,
  kPushLane,
  kFetchLane,
  kForwardLane,
  kProbeLane,
  kDenialLane,
  kDelegatedLane,
  kLongLane
};
constexpr int kProbesMax = 8;
constexpr int kDenialsMax = 2;
constexpr int kLongCallsMax = 32;

// Passes a handler's answer on and remembers its status for the metrics.
class WatchedWriter final : public ResponseFilter {
 public:
  using ResponseFilter::ResponseFilter;
  void Start(int status, absl::string_view content_type, const HeaderList& headers) override {
    status_ = status;
    ResponseFilter::Start(status, content_type, headers);
  }
  void Reply(int status, absl::string_view content_type, absl::string_view body,
             const HeaderList& headers) override {
    status_ = status;
    ResponseFilter::Reply(status, content_type, body, headers);
  }
  int status() const { return status_; }

 private:
  int status_ = 500;
};

protocol::ServerOptions GitOptionsOf(const ServerOptions& options, ClusterRole* cluster) {
  protocol::ServerOptions git = {.push = options.push, .fetch = options.fetch};
  // The router has chosen the node that answers a fetch, as the request's headers demand.
  git.fetch.allows_stale_reads = true;
  protocol::ReceivePackOptions& receive = git.push;
  // The authorizer has decided before a request gets here.
  receive.allows_anonymous = true;
  if (cluster != nullptr) receive.check_hooks = [cluster] { return cluster->CheckHooks(); };
  receive.pack_bytes_max = options.http.body_bytes_max;
  protocol::PushRequestLimits& limits = receive.request_limits;
  const size_t bytes_per_ref = limits.bytes_max / limits.commands_max;
  limits.commands_max = static_cast<size_t>(options.push_refs_max);
  limits.bytes_max = std::min(std::max(limits.bytes_max, bytes_per_ref * limits.commands_max),
                              static_cast<size_t>(options.http.body_bytes_max));
  return git;
}

// A forwarded push is counted by the owner, and 401 is how a client learns to send its token.
bool IsRefusal(const RequestNotes& notes, int status) {
  if (notes.result.empty()) return status >= 400 && status != 401;
  return notes.result == kResultRefused || notes.result == kResultPartial;
}

}  // namespace

RequestHandler::RequestHandler(const ServerOptions& options, const Authorizer* authorizer,
                               txn::Store* store, ClusterRole* cluster,
                               std::function<void(std::string*)> append_metrics)
    : authorizer_(authorizer),
      store_(store),
      cluster_(cluster),
      placement_{store, cluster, options.store},
      body_bytes_max_(options.http.body_bytes_max),
      packing_timeout_(options.packing_timeout),
      append_metrics_(std::move(append_metrics)),
      git_(store, GitOptionsOf(options, cluster), cluster),
      rest_(store, git_.server(), BackupHostOf(options.backup_directory, options.store, cluster),
            cluster) {}

std::vector<LaneLimits> RequestHandler::Lanes(const ServerOptions& options) {
  return {{.running_max = options.pushes_max},
          {.running_max = options.fetches_max},
          // After a handover forwarded writes can come back, and must then find a free thread.
          {.running_max = std::max(1, options.http.connections_max / 2)},
          {.running_max = kProbesMax, .is_reserved = true},
          {.running_max = kDenialsMax, .is_reserved = true},
          // Two nodes whose own reads wait for each other must still be able to answer.
          {.running_max = options.fetches_max, .is_reserved = true},
          // Calls that run for hours must not take the threads of pushes.
          {.running_max = kLongCallsMax, .is_reserved = true}};
}

Admission RequestHandler::Admit(const HttpRequest& request) const {
  auto route = std::make_shared<const Route>(RouteOf(
      request, cluster_ != nullptr ? cluster_->routes() : absl::Span<const ClusterRoute>()));
  Admission admission = Schedule(*route, request);
  admission.may_write = !route->is_read && request.method != "GET" && request.method != "HEAD";
  admission.route = std::move(route);
  return admission;
}

Admission RequestHandler::Schedule(const Route& route, const HttpRequest& request) const {
  // A client without a token can use neither the spool nor the shared threads.
  const Authorization authorization = authorizer_->Authorize(request, route);
  if (!authorization.status.ok()) {
    return {.lane = kDenialLane, .drops_body = true};
  }
  if (route.kind == RequestKind::kProbe) return {.lane = kProbeLane, .drops_body = true};
  Admission admission = {kGeneralLane, admin::kBodyBytesMax};
  if (route.is_git() && route.is_upload) {
    admission = {kFetchLane, static_cast<int64_t>(protocol::UploadPackOptions().request_bytes_max)};
  } else if (route.is_git()) {
    admission = {kPushLane, body_bytes_max_};
    // libgit2 builds its pack between the listing and the push, and does not connect again.
    if (request.method == "GET") admission.next_pause_max = packing_timeout_;
    if (absl::StrContains(absl::AsciiStrToLower(request.Header("user-agent")), "git/")) {
      // Git does not show the body of an HTTP error, so the push's report has to name the limit.
      admission.limits_own_body = true;
      // Git starts a request of unknown length once its buffer is full, and may only then pack.
      if (request.Header("content-length").empty()) admission.body_pause_max = packing_timeout_;
    }
  } else if (route.is_content) {
    admission.lane = route.is_read ? kFetchLane : kPushLane;
    admission.ends_with_client = true;
  } else if (route.is_long) {
    admission = {.lane = kLongLane,
                 .buffered_bytes = route.streams_body ? 0 : admission.buffered_bytes,
                 .is_long = true,
                 // An upload is written to disk as it arrives, and stops when space is low.
                 .limits_own_body = route.streams_body};
  }
  if (route.kind == RequestKind::kPush && (cluster_ == nullptr || cluster_->is_owner())) {
    if (const auto path = txn::RepositoryPath::ParseUrl(route.repository); path.ok()) {
      admission.transaction =
          store_->activity()->Track(authorization.caller.name, request.peer, *path);
    }
  }
  if (cluster_ == nullptr) return admission;
  if (request.is_delegated && !route.is_long) admission.lane = kDelegatedLane;
  if (route.runs_on_owner && !cluster_->is_owner()) admission.lane = kForwardLane;
  admission.watches_client = route.runs_on_owner || route.cluster != nullptr;
  // The sender has not heard of the handover yet, and can no longer send the body elsewhere.
  admission.runs_while_stopping = !request.is_delegated && request.hops > 0;
  return admission;
}

void RequestHandler::Handle(const HttpRequest& request, const BodyReader& body,
                            ResponseWriter& response) {
  const absl::Time begun = absl::Now();
  REPOTXN_DCHECK(request.route != nullptr);
  const Route& route = *request.route;
  WatchedWriter out(&response);
  requests_.Begin();
  const Authorization authorization = authorizer_->Authorize(request, route);
  const Caller& caller = authorization.caller;
  out.notes().user = caller.name;
  out.notes().repository = RepositoryPathOf(route);
  if (!authorization.status.ok()) {
    out.notes().detail = std::string(authorization.status.message());
    ReplyDenied(authorization.status, out);
  } else {
    placement_.Serve(request, body, out, [&](const BodyReader& input, ResponseWriter& output) {
      Dispatch(route, caller, request, input, output);
    });
  }
  if (route.kind == RequestKind::kPush && IsRefusal(out.notes(), out.status()))
    requests_.CountRefusedPush();
  requests_.End(route.kind, out.status(), absl::Now() - begun);
}

void RequestHandler::Dispatch(const Route& route, const Caller& caller, const HttpRequest& request,
                              const BodyReader& body, ResponseWriter& out) {
  if (route.kind == RequestKind::kProbe) return Probe(route.probe, out);
  if (route.is_page) return ServeStatusPage(request, out);
  if (route.kind == RequestKind::kOther)
    return ReplyTextError(absl::NotFoundError("no such endpoint"), out);
  if (const absl::Status url = CheckNoEncodedSeparator(request); !url.ok())
    return ReplyTextError(url, out);
  route.is_git() ? Git(route, caller, request, body, out)
                 : rest_.Handle(route.match, caller, request, body, out);
}

void RequestHandler::Probe(ProbeKind probe, ResponseWriter& out) {
  if (probe == ProbeKind::kAlive) return out.Reply(200, "text/plain", "alive\n");
  if (probe == ProbeKind::kReadable) {
    const absl::Status ready = cluster_ != nullptr ? cluster_->ReadReadiness() : absl::OkStatus();
    return ready.ok() ? out.Reply(200, "text/plain", "ready\n") : ReplyTextError(ready, out);
  }
  if (probe == ProbeKind::kWritable) {
    if (const absl::Status ready = store_->Readiness(); !ready.ok()) {
      // The probe needs no token, so it does not show messages, which may name repositories.
      const int error = storage::ErrnoOf(ready);
      const std::string cause =
          error == 0 ? "" : absl::StrCat(": ", std::generic_category().message(error));
      return out.Reply(503, "text/plain",
                       absl::StrCat("the store is not accepting writes", cause, "\n"),
                       {{"Retry-After", "5"}});
    }
    if (cluster_ != nullptr && cluster_->ReplyIfUnready(out)) return;
    return out.Reply(200, "text/plain", "ready\n");
  }
  std::string text;
  requests_.AppendText(&text);
  append_metrics_(&text);
  AppendFetchMetrics(git_.Metrics(), &text);
  AppendStoreMetrics(store_->Metrics(), &text);
  AppendStatusMetrics(txn::CheckHealthWithoutWriting(*store_), &text);
  AppendHostMetrics(*store_->activity(), &text);
  AppendScrubMetrics(store_->ScrubStatus(), &text);
  AppendBackupMetrics(store_->backups()->Status(), &text);
  AppendBucketMetrics(store_->cache()->Status(), &text);
  AppendConsumerMetrics(store_->ListConsumers(), &text);
  if (cluster_ != nullptr) cluster_->AppendMetrics(&text);
  out.Reply(200, "text/plain; version=0.0.4", text);
}

void RequestHandler::Git(const Route& route, const Caller& caller, const HttpRequest& request,
                         const BodyReader& body, ResponseWriter& out) {
  if (route.kind == RequestKind::kAdvertise && !NamesGitService(request)) {
    return out.Reply(403, "text/plain", "only the smart HTTP protocol is supported\n");
  }
  const auto path = txn::RepositoryPath::ParseUrl(route.repository);
  if (!path.ok()) return ReplyTextError(path.status(), out);
  if (route.kind == RequestKind::kAdvertise) {
    git_.Advertise(route.is_upload, *path, caller, request, out);
  } else {
    route.is_upload ? git_.Fetch(*path, caller, request, body, out)
                    : git_.Push(*path, caller, request, body, out);
  }
}

}  // namespace repotxn::daemon
