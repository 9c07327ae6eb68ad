#include "daemon/server.h"

#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "cluster/node.h"
#include "daemon/access.h"
#include "daemon/authorizer.h"
#include "daemon/cluster_api.h"
#include "daemon/error_reply.h"
#include "daemon/event_delivery.h"
#include "daemon/event_file.h"
#include "daemon/http_server.h"
#include "daemon/metrics.h"
#include "daemon/read_freshness.h"
#include "daemon/receive_pack.h"
#include "daemon/rest.h"
#include "daemon/routing.h"
#include "daemon/upload_pack.h"
#include "daemon/webhook.h"
#include "storage/clock.h"
#include "storage/descriptor.h"
#include "storage/errno_status.h"
#include "storage/host_checks.h"
#include "storage/lock_holders.h"
#include "storage/lock_order.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/store.h"

namespace repotxn::daemon {
namespace {

// To itself: a node of a cluster begins anew.
constexpr int kRestartSignal = SIGUSR1;

// Lets at most so many in at once.
class Gate {
 public:
  explicit Gate(int max) : max_(max) {}
  bool Enter() {
    if (count_.fetch_add(1) < max_) return true;
    count_.fetch_sub(1);
    return false;
  }
  void Leave() { count_.fetch_sub(1); }

 private:
  const int max_;
  std::atomic<int> count_{0};
};

// Passes a handler's answer on and remembers its status for the metrics.
class WatchedWriter final : public ResponseWriter {
 public:
  explicit WatchedWriter(ResponseWriter& out) : out_(out) {}
  void Start(int status, absl::string_view content_type, const HeaderList& headers) override {
    status_ = status;
    out_.Start(status, content_type, headers);
  }
  absl::Status Write(absl::string_view bytes) override { return out_.Write(bytes); }
  void Reply(int status, absl::string_view content_type, absl::string_view body,
             const HeaderList& headers) override {
    status_ = status;
    out_.Reply(status, content_type, body, headers);
  }
  bool is_started() const override { return out_.is_started(); }
  void FillSilence(absl::string_view filler, absl::Duration silence) override { out_.FillSilence(filler, silence); }
  using ResponseWriter::Reply;
  int status() const { return status_; }

 private:
  ResponseWriter& out_;
  int status_ = 500;
};

// Keeps symbolic links, which an operator may change while the server runs.
absl::StatusOr<std::string> AbsolutePath(const std::string& path) {
  if (absl::StartsWith(path, "/")) return path;
  const std::unique_ptr<char, decltype(&std::free)> here(realpath(".", nullptr), &std::free);
  if (here == nullptr) return absl::UnavailableError("the current directory cannot be read");
  return absl::StrCat(here.get(), "/", path);
}

// Hooks run in another working directory, so they need an absolute path.
absl::StatusOr<std::string> AbsoluteHooksDirectory(const std::string& path) {
  // The suffix makes realpath() fail for anything but a directory that can be searched.
  const std::unique_ptr<char, decltype(&std::free)> found(realpath((path + "/.").c_str(), nullptr), &std::free);
  if (found == nullptr) {
    return absl::NotFoundError(
        absl::StrCat("cannot use the hooks directory ", path, ": ", std::generic_category().message(errno)));
  }
  return AbsolutePath(path);
}

}  // namespace

class Server::Impl {
 public:
  // One of `own_store` and `node` is null.
  Impl(const ServerOptions& options, std::unique_ptr<Authorizer> authorizer, std::unique_ptr<txn::Store> own_store,
       std::unique_ptr<cluster::Node> node)
      : options_(options),
        authorizer_(std::move(authorizer)),
        own_store_(std::move(own_store)),
        node_(std::move(node)),
        store_(node_ != nullptr ? node_->store() : own_store_.get()),
        freshness_(store_, node_.get()),
        rest_(store_),
        receive_pack_(store_, ReceiveOptions(options)),
        upload_pack_(store_, storage::Clock::System(), UploadOptions(options)),
        pushes_(options.pushes_max),
        fetches_(options.fetches_max) {
    if (node_ != nullptr) cluster_ = std::make_unique<ClusterApi>(node_.get(), options.idle_timeout);
  }

  // Before the first push: the consumers are there when it is committed.
  absl::Status StartDeliveries() {
    if (!options_.events_file.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(auto file, EventFile::OpenPath(options_.events_file, store_->incarnation()));
      REPOTXN_RETURN_IF_ERROR(StartDelivery("events-file", std::move(file)));
    }
    if (!options_.webhook.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(const WebhookUrl url, ParseWebhookUrl(options_.webhook));
      REPOTXN_RETURN_IF_ERROR(
          StartDelivery("webhook", MakeWebhook(url, WebhookOptions(), store_->incarnation())));
    }
    return absl::OkStatus();
  }

  absl::Status Listen() {
    HttpServerOptions http;
    http.host = options_.host;
    http.port = options_.port;
    http.connections_max = options_.connections_max;
    http.body_bytes_max = options_.body_bytes_max;
    http.request_timeout = options_.request_timeout;
    http.idle_timeout = options_.idle_timeout;
    REPOTXN_ASSIGN_OR_RETURN(
        http_, HttpServer::Start(http, [this](const HttpRequest& request, const BodyReader& body,
                                              ResponseWriter& out) {
          Handle(request, body, out);
        }));
    return absl::OkStatus();
  }

  std::string url() const {
    return absl::StrCat("http://", HostForUrl(options_.host), ":", http_->port());
  }

  absl::Status Reload() { return authorizer_->Reload(); }

  absl::Status Stop() {
    if (is_stopped_.exchange(true)) return absl::OkStatus();
    // Whoever asked for a task gets its answer within the grace.
    store_->StopHousekeeping();
    absl::Duration grace = options_.stop_grace;
    if (cluster_ != nullptr) {
      cluster_->GiveLogAway(grace / 2);
      grace /= 2;
    }
    if (http_ != nullptr && !http_->Stop(grace)) {
      storage::LogWarning("server shutdown interrupted requests in progress");
    }
    upload_pack_.DropPins();
    for (const auto& delivery : deliveries_) delivery->Stop();
    return node_ != nullptr ? node_->Stop() : store_->Close();
  }

 private:
  absl::Status StartDelivery(const std::string& name, std::unique_ptr<EventSink> sink) {
    REPOTXN_ASSIGN_OR_RETURN(auto delivery,
                             EventDelivery::Start(store_, storage::Clock::System(), name,
                                                  std::move(sink), EventDeliveryOptions()));
    deliveries_.push_back(std::move(delivery));
    return absl::OkStatus();
  }

  static ReceivePackOptions ReceiveOptions(const ServerOptions& options) {
    ReceivePackOptions receive;
    receive.create_on_push = options.create_on_push;
    receive.pack_bytes_max = options.body_bytes_max;
    receive.hook_timeout = options.hook_timeout;
    receive.hooks_directory = options.hooks_directory;
    return receive;
  }
  static UploadPackOptions UploadOptions(const ServerOptions& options) {
    UploadPackOptions upload;
    upload.pin_duration = options.pin_duration;
    return upload;
  }

  void Handle(const HttpRequest& request, const BodyReader& body, ResponseWriter& raw) {
    const absl::Time begun = absl::Now();
    const Route route = RouteOf(request);
    WatchedWriter out(raw);
    requests_.Begin();
    const Authorization authorization = authorizer_->Authorize(request, route);
    const Caller& caller = authorization.caller;
    if (!authorization.status.ok()) {
      ReplyDenied(authorization.status, out);
    } else if (cluster_ != nullptr && route.is_cluster) {
      cluster_->Handle(request, body, out);
    } else if (cluster_ != nullptr && route.runs_on_owner) {
      cluster_->Write(request, body, out, [&] { Dispatch(route, caller, request, body, out); });
    } else if (const absl::Status fresh = Freshness(route, request); !fresh.ok()) {
      route.kind == RequestKind::kRest ? ReplyJsonError(fresh, out) : ReplyTextError(fresh, out);
    } else {
      Dispatch(route, caller, request, body, out);
    }
    requests_.End(route.kind, out.status(), absl::Now() - begun);
  }

  // A write sees everything: it is done where the log is.
  absl::Status Freshness(const Route& route, const HttpRequest& request) {
    return route.needs == Right::kRead ? freshness_.Await(request) : absl::OkStatus();
  }

  void Dispatch(const Route& route, const Caller& caller, const HttpRequest& request,
                const BodyReader& body, ResponseWriter& out) {
    if (route.kind == RequestKind::kProbe) return Probe(request, out);
    if (route.kind == RequestKind::kOther) return ReplyTextError(absl::NotFoundError("no such endpoint"), out);
    if (const absl::Status url = CheckNoEncodedSeparator(request); !url.ok()) return ReplyTextError(url, out);
    route.is_git() ? Git(route, caller, request, body, out) : rest_.Handle(caller, request, body, out);
  }

  void Probe(const HttpRequest& request, ResponseWriter& out) {
    if (request.path == "/healthz") return out.Reply(200, "text/plain", "alive\n");
    if (request.path == "/readyz") {
      if (const absl::Status ready = store_->Readiness(); !ready.ok()) {
        // The probe needs no token, so it does not show messages, which may name repositories.
        const int error = storage::ErrnoOf(ready);
        const std::string cause = error == 0 ? "" : absl::StrCat(": ", std::generic_category().message(error));
        return out.Reply(503, "text/plain",
                         absl::StrCat("the store is not accepting writes", cause, "\n"),
                         {{"Retry-After", "5"}});
      }
      if (node_ != nullptr && !node_->is_member()) {
        return out.Reply(503, "text/plain", "the node is not a member of the cluster\n",
                         {{"Retry-After", "5"}});
      }
      // A node that does not follow would show old refs as new ones, and forward to nobody.
      if (node_ != nullptr && !node_->Health().ok()) {
        return out.Reply(503, "text/plain", "the node is not following the log\n", {{"Retry-After", "1"}});
      }
      return out.Reply(200, "text/plain", "ready\n");
    }
    std::string text;
    requests_.AppendText(&text);
    AppendStoreMetrics(store_->Metrics(), &text);
    AppendScrubMetrics(store_->ScrubStatus(), &text);
    AppendConsumerMetrics(store_->ListConsumers(), &text);
    if (cluster_ != nullptr) cluster_->AppendMetrics(&text);
    out.Reply(200, "text/plain; version=0.0.4", text);
  }

  void Git(const Route& route, const Caller& caller, const HttpRequest& request,
           const BodyReader& body, ResponseWriter& out) {
    if (route.kind == RequestKind::kAdvertise && !NamesGitService(request)) {
      return out.Reply(403, "text/plain", "only the smart HTTP protocol is supported\n");
    }
    const auto path = txn::RepositoryPath::ParseUrl(route.repository);
    if (!path.ok()) return ReplyTextError(path.status(), out);
    Gate& gate = route.is_upload ? fetches_ : pushes_;
    if (!gate.Enter()) {
      return out.Reply(503, "text/plain", "too many requests of this kind, try again\n",
                       {{"Retry-After", "1"}});
    }
    if (route.kind == RequestKind::kAdvertise) {
      route.is_upload ? upload_pack_.Advertise(*path, request, out)
                      : receive_pack_.Advertise(*path, request, out);
    } else {
      route.is_upload ? upload_pack_.Serve(*path, request, body, out)
                      : receive_pack_.Push(*path, caller.name, request, body, out);
    }
    gate.Leave();
  }

  const ServerOptions options_;
  const std::unique_ptr<Authorizer> authorizer_;
  const std::unique_ptr<txn::Store> own_store_;
  const std::unique_ptr<cluster::Node> node_;
  txn::Store* const store_;
  ReadFreshness freshness_;
  RestApi rest_;
  ReceivePack receive_pack_;
  UploadPack upload_pack_;
  Gate pushes_;
  Gate fetches_;
  RequestMetrics requests_;
  std::unique_ptr<ClusterApi> cluster_;
  std::atomic<bool> is_stopped_{false};
  std::vector<std::unique_ptr<EventDelivery>> deliveries_;
  // Last, so that it is destroyed first: its handlers use all of the above.
  std::unique_ptr<HttpServer> http_;
};

Server::Server(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}

Server::~Server() {
  const absl::Status status = Stop();
  if (!status.ok()) storage::LogError(absl::StrCat("stopping failed: ", status.message()));
}

absl::StatusOr<std::unique_ptr<Server>> Server::Start(const ServerOptions& options, std::function<void()> restart) {
  if (options.token_file.empty() && !IsLoopback(options.host)) {
    return absl::FailedPreconditionError(
        "listening on an address other than loopback requires --token-file");
  }
  REPOTXN_ASSIGN_OR_RETURN(std::unique_ptr<Authorizer> authorizer, Authorizer::Open(options.token_file));
  ServerOptions resolved = options;
  if (!options.hooks_directory.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(resolved.hooks_directory, AbsoluteHooksDirectory(options.hooks_directory));
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::string root, AbsolutePath(options.store));
  txn::StoreOptions store_options;
  store_options.create_if_missing = true;
  store_options.scrub_interval = options.scrub_interval;
  store_options.scrub_bytes_per_second = options.scrub_bytes_per_second;
  std::unique_ptr<txn::Store> store;
  std::unique_ptr<cluster::Node> node;
  if (options.cluster_file.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(store, txn::Store::Open(root, store_options));
    REPOTXN_RETURN_IF_ERROR(store->CheckNotOutsideCluster());
  } else {
    REPOTXN_ASSIGN_OR_RETURN(const std::string text, ReadTextFile(options.cluster_file));
    REPOTXN_ASSIGN_OR_RETURN(const cluster::NodeOptions node_options,
                             cluster::ParseNodeOptionsFile(options.cluster_file, text));
    REPOTXN_ASSIGN_OR_RETURN(node, cluster::Node::Open(root, store_options, node_options, std::move(restart)));
  }
  auto impl = std::make_unique<Impl>(resolved, std::move(authorizer), std::move(store), std::move(node));
  REPOTXN_RETURN_IF_ERROR(impl->StartDeliveries());
  REPOTXN_RETURN_IF_ERROR(impl->Listen());
  return std::unique_ptr<Server>(new Server(std::move(impl)));
}

std::string Server::url() const { return impl_->url(); }
absl::Status Server::Reload() { return impl_->Reload(); }
absl::Status Server::Stop() { return impl_->Stop(); }

int RunDaemon(int argc, char** argv) {
  storage::TrustLockOrder();
  storage::DenyWorldWritableFiles();
  storage::RaiseDescriptorsMax();  // a handle or two a pack, a few a connection
  const absl::StatusOr<CommandLine> line =
      ParseCommandLine(std::vector<std::string>(argv + 1, argv + argc));
  const auto complain = [](const absl::Status& status) {
    std::fprintf(stderr, "repotxnd: %s\n",
                 std::string(status.message().data(), status.message().size()).c_str());
  };
  if (!line.ok()) {
    complain(line.status());
    return 2;
  }
  if (line->action != CommandLine::Action::kServe) {
    std::fputs(line->action == CommandLine::Action::kHelp ? HelpText().c_str()
                                                          : VersionText().c_str(),
               stdout);
    return 0;
  }
  // Blocked before any thread is made, so that this thread alone receives them.
  sigset_t signals;
  sigemptyset(&signals);
  for (const int number : {SIGTERM, SIGINT, SIGHUP, kRestartSignal}) sigaddset(&signals, number);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);

  int signal = kRestartSignal;
  while (signal == kRestartSignal) {
    const absl::StatusOr<std::unique_ptr<Server>> server =
        Server::Start(line->options, [] { kill(storage::CurrentProcessId(), kRestartSignal); });
    if (!server.ok()) {
      complain(server.status());
      return 1;
    }
    std::printf("listening on %s\n", (*server)->url().c_str());
    std::fflush(stdout);
    while (sigwait(&signals, &signal) == 0 && signal == SIGHUP) {
      if (const absl::Status reloaded = (*server)->Reload(); reloaded.ok()) {
        storage::LogInfo("reloaded on SIGHUP");
      } else {
        storage::LogError(absl::StrCat("reload failed, keeping the previous settings: ", reloaded.message()));
      }
    }
    const absl::Status status = (*server)->Stop();
    if (!status.ok()) complain(status);
    if (!status.ok() && signal != kRestartSignal) return 1;
  }
  return 0;
}

}  // namespace repotxn::daemon
