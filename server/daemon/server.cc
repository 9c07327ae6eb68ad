#include "server/daemon/server.h"

#include <algorithm>
#include <atomic>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/git_child.h"
#include "server/admin/base/retention_record.h"
#include "server/daemon/base/authorizer.h"
#include "server/daemon/base/metrics.h"
#include "server/daemon/events/event_delivery.h"
#include "server/daemon/events/event_file.h"
#include "server/daemon/events/webhook.h"
#include "server/daemon/http/access_log.h"
#include "server/daemon/http/http_server.h"
#include "server/daemon/options/config_file.h"
#include "server/daemon/routes/request_handler.h"
#include "services/backup_directory/directory_session.h"
#include "storage/base/errno_status.h"
#include "storage/base/thread.h"
#include "storage/bucket.h"
#include "storage/clock.h"
#include "storage/lock_order.h"
#include "storage/log.h"
#include "storage/os/address_probe.h"
#include "storage/os/descriptor.h"
#include "storage/os/first_process.h"
#include "storage/os/host_checks.h"
#include "storage/os/host_paths.h"
#include "storage/os/host_programs.h"
#include "storage/os/lock_holders.h"
#include "storage/os/port_probe.h"
#include "storage/status_macros.h"
#include "txn/backup.h"
#include "txn/store.h"

#if REPOTXN_CLUSTER
#include "cluster/health/local_condition.h"
#include "server/daemon/cluster/cluster_node.h"
#endif

namespace repotxn::daemon {
namespace {

// To itself: a node of a cluster begins anew.
constexpr int kRestartSignal = SIGUSR1;

admin::Json FindingOf(absl::string_view subject, const absl::Status& status,
                      absl::string_view if_ok) {
  return {{"subject", std::string(subject)},
          {"result", status.ok() ? "ok" : "error"},
          {"detail", std::string(status.ok() ? if_ok : status.message())}};
}

#if REPOTXN_CLUSTER
bool IsFaultOfThisMachine(const absl::Status& failure) { return cluster::LocalErrnoOf(failure) != 0 || storage::ErrnoOf(failure) == EAGAIN; }
#else
// Only a node of a cluster restarts itself, so nothing asks this.
bool IsFaultOfThisMachine(const absl::Status&) { return false; }

constexpr const char* kNoClusterSupport =
    "this repotxnd was built without cluster support: --cluster needs a build with -DREPOTXN_CLUSTER=ON";

absl::StatusOr<std::unique_ptr<ClusterRole>> OpenClusterRole(const auto&...) { return absl::UnimplementedError(kNoClusterSupport); }

admin::Json CheckClusterFile(const std::string&) {
  return admin::Json::array(
      {FindingOf("repotxnd", absl::UnimplementedError(kNoClusterSupport), "")});
}
#endif

// Hooks run in another working directory, so they need an absolute path.
absl::StatusOr<std::string> AbsoluteHooksDirectory(const std::string& path) {
  if (const absl::Status usable = storage::CheckSearchableDirectory(path); !usable.ok()) {
    return absl::NotFoundError(absl::StrCat("cannot use the hooks directory ", path, ": ", usable.message()));
  }
  return storage::AbsoluteHostPath(path);
}

// Returns the absolute path or URL of the backup directory, or "".
absl::StatusOr<std::string> PrepareBackups(const ServerOptions& options, txn::StoreOptions& store_options) {
  REPOTXN_RETURN_IF_ERROR(CheckBackupOptions(options));
  if (options.backup_directory.empty()) return std::string();
  REPOTXN_ASSIGN_OR_RETURN(const std::string directory, txn::backup::AbsoluteLocation(options.backup_directory));
  if (options.archive_log) store_options.archive_directory = directory;
  if (!storage::IsBucketUrl(directory)) MakeBackupDirectory(directory, options.store);
  return directory;
}

// Null without a certificate.
absl::StatusOr<http::TlsContext::Shared> LoadServerTls(const ServerOptions& options) {
  if (options.tls_cert.empty() && options.tls_key.empty()) return nullptr;
  return http::TlsContext::ForServer(options.tls_cert, options.tls_key);
}

absl::Status CheckHasTokens(const ServerOptions& options) {
  if (!options.token_file.empty() || storage::IsLoopbackHost(options.http.host)) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "listening on an address other than loopback requires --token-file");
}

// What is loaded before the store is opened, so that a bad file creates no store.
struct Prerequisites {
  std::unique_ptr<Authorizer> authorizer;
  http::TlsContext::Shared server_tls;
  http::TlsContext::Shared client_tls;
  std::unique_ptr<AccessLog> access_log;
};

absl::StatusOr<Prerequisites> LoadPrerequisites(const ServerOptions& options) {
  Prerequisites loaded;
  REPOTXN_ASSIGN_OR_RETURN(loaded.authorizer, Authorizer::Open(options.token_file));
  REPOTXN_ASSIGN_OR_RETURN(loaded.server_tls, LoadServerTls(options));
  if (!options.tls_ca.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(loaded.client_tls, http::TlsContext::ForClient(options.tls_ca));
  }
  if (!options.git_program.empty()) REPOTXN_RETURN_IF_ERROR(objects::SetGitProgram(options.git_program));
  if (!options.access_log.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(loaded.access_log, AccessLog::Open(options.access_log));
  }
  return loaded;
}

// The findings for a server's configuration and the cluster file that it names.
admin::Json CheckConfiguration(const std::string& path) {
  absl::StatusOr<ServerOptions> options = ReadServerConfig(path);
  if (options.ok() && options->cluster_file.empty())
    options =
        absl::InvalidArgumentError(path + " names no cluster file: expected `cluster = FILE`");
  if (!options.ok()) return admin::Json::array({FindingOf("file", options.status(), "")});
  options->access_log.clear();  // Opening it would create it.
  absl::Status usable = LoadPrerequisites(*options).status();
  admin::Json findings = admin::Json::array();
  if (!options->http.host.empty()) {
    usable.Update(CheckHasTokens(*options));
    const std::string address =
        absl::StrCat(HostForUrl(options->http.host), ":", options->http.port);
    // The node may be running.
    findings.push_back(
        storage::IsPortInUse(address)
            ? admin::Json{{"subject", "listen"},
                          {"result", "warning"},
                          {"detail",
                           address + " is in use, which is right only while the node runs"}}
            : FindingOf("listen", storage::CheckCanListen(address), "can listen on " + address));
  }
  findings.push_back(FindingOf("configuration", usable, "the files that it names can be loaded"));
  for (const admin::Json& finding : CheckClusterFile(options->cluster_file))
    findings.push_back(finding);
  return findings;
}

// The answer of `repotxn cluster check`.
admin::Json CheckSetupFile(const std::string& path) {
  const bool is_configuration =
      path.ends_with(".conf") ||
      !(path.ends_with(".json") || absl::StrContains(ReadTextFile(path).value_or("{"), '{'));
  const admin::Json findings = is_configuration ? CheckConfiguration(path) : CheckClusterFile(path);
  const auto is_error = [](const admin::Json& finding) { return finding.at("result") == "error"; };
  return {{"ok", std::none_of(findings.begin(), findings.end(), is_error)}, {"findings", findings}};
}

// Starts a server, and turns SIGTERM or SIGINT, which must be blocked, into a request to `stop` meanwhile.
absl::StatusOr<std::unique_ptr<Server>> StartUnlessSignalled(const ServerOptions& options, storage::CancellationSource stop) {
  const auto restart = [] { kill(storage::CurrentProcessId(), kRestartSignal); };
  if (options.cluster_file.empty()) return Server::Start(options, restart);
  std::thread watcher;
  const absl::Status watching = storage::StartThread(&watcher, [&stop] {
    sigset_t signals;
    sigemptyset(&signals);
    for (const int number : {SIGTERM, SIGINT}) sigaddset(&signals, number);
    siginfo_t received{};
    while (sigwaitinfo(&signals, &received) < 0) {
    }
    if (received.si_pid != storage::CurrentProcessId()) stop.request_stop();
  });
  REPOTXN_RETURN_IF_ERROR(watching);
  absl::StatusOr<std::unique_ptr<Server>> server = Server::Start(options, restart, stop.get_token());
  // A signal for one thread is taken before one for the process, which stays pending for the caller.
  pthread_kill(watcher.native_handle(), SIGINT);
  watcher.join();
  return server;
}

}  // namespace

class Server::Impl {
 public:
  // One of `own_store` and `cluster` is null.
  Impl(const ServerOptions& options, Prerequisites prerequisites, std::unique_ptr<txn::Store> own_store,
       std::unique_ptr<ClusterRole> cluster)
      : options_(options),
        authorizer_(std::move(prerequisites.authorizer)),
        access_log_(std::move(prerequisites.access_log)),
        client_tls_(std::move(prerequisites.client_tls)),
        own_store_(std::move(own_store)),
        cluster_(std::move(cluster)),
        store_(cluster_ != nullptr ? cluster_->store() : own_store_.get()),
        handler_(options, authorizer_.get(), store_, cluster_.get(),
                 [this](std::string* out) { AppendOwnMetrics(out); }) {}

  // Before the first push: the consumers are there when it is committed.
  absl::Status StartDeliveries() {
    if (!options_.events_file.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(auto file, EventFile::OpenPath(options_.events_file));
      REPOTXN_RETURN_IF_ERROR(StartDelivery("events-file", NodeName(), std::move(file)));
    }
    if (!options_.webhook.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(const http::Url url, ParseWebhookUrl(options_.webhook));
      REPOTXN_RETURN_IF_ERROR(
          StartDelivery("webhook", WebhookDigest(url), MakeWebhook(url, {.tls = client_tls_})));
    }
    return absl::OkStatus();
  }

  absl::Status Listen(const std::string& root, http::TlsContext::Shared tls) {
    HttpServerOptions http = options_.http;
    http.tls = std::move(tls);
    http.lanes = RequestHandler::Lanes(options_);
    http.spool.directory = root;
    http.admit = [this](const HttpRequest& request) { return handler_.Admit(request); };
    if (cluster_ != nullptr) http.end_injected = [this] { cluster_->CloseTunnel(); };
    http.on_finish = [this](const FinishedRequest& finished) {
      if (cluster_ != nullptr) cluster_->NoteFinished(finished);
      if (access_log_ != nullptr) access_log_->Write(finished);
    };
    REPOTXN_ASSIGN_OR_RETURN(
        http_, HttpServer::Start(http, [this](const HttpRequest& request, const BodyReader& body,
                                              ResponseWriter& out) {
          handler_.Handle(request, body, out);
          // The response waits for this, so that the client's next push is delivered.
          if (request.method == "DELETE" && absl::StartsWith(request.path, "/api/consumers/")) {
            for (const auto& delivery : deliveries_) delivery->RestartIfRemoved();
          }
        }));
    is_listening_.store(true);
    if (cluster_ != nullptr) cluster_->OpenTunnel(http_.get());
    return absl::OkStatus();
  }

  txn::Store* store() { return store_; }

  std::string url() const {
    return absl::StrCat(options_.tls_cert.empty() ? "http" : "https", "://", HostForUrl(options_.http.host), ":",
                        http_->port());
  }

  // A bad file does not keep the others from being reloaded.
  absl::Status Reload() {
    const absl::StatusOr<http::TlsContext::Shared> tls = LoadServerTls(options_);
    if (tls.ok()) http_->SetTls(*tls);
    absl::Status result;
    const auto note = [&result](absl::string_view part, const absl::Status& status) {
      if (status.ok()) return;
      const std::string kept = absl::StrCat("kept the previous ", part, ": ", status.message());
      result = result.ok() ? absl::Status(status.code(), kept)
                           : absl::Status(result.code(), absl::StrCat(result.message(), "; ", kept));
    };
    note("tokens", authorizer_->Reload());
    note("TLS certificate", tls.status());
    if (cluster_ != nullptr) note("node certificate", cluster_->Reload());
    if (access_log_ != nullptr) note("access log file", access_log_->Reopen());
    return result;
  }

  absl::Status Stop() {
    if (is_stopped_.exchange(true)) return absl::OkStatus();
    // Whoever asked for a task gets its answer within the grace.
    store_->StopHousekeeping();
    handler_.CancelLongCalls();
    absl::Duration grace = options_.stop_grace;
    if (cluster_ != nullptr) {
      // The handover gets half of the grace, and a write that outlasts that half is refused.
      cluster_->GiveLogAway(grace / 2);
      grace /= 2;
    }
    if (http_ != nullptr && !http_->Stop(grace)) {
      storage::LogWarning("server shutdown interrupted requests in progress");
    }
    handler_.Shutdown();
    for (const auto& delivery : deliveries_) delivery->Stop();
    return cluster_ != nullptr ? cluster_->Stop() : store_->Close();
  }

 private:
  std::string NodeName() const { return cluster_ != nullptr ? cluster_->name() : ""; }

  // Nodes with the same `destination` share one position.
  absl::Status StartDelivery(const std::string& name, const std::string& destination, std::unique_ptr<EventSink> sink) {
    EventDeliveryOptions options;
    if (cluster_ != nullptr) {
      options.group = absl::StrCat(name, "-", destination);
      options.lease = cluster_->lease();
    }
    REPOTXN_ASSIGN_OR_RETURN(auto delivery,
                             EventDelivery::Start(store_, name, std::move(sink), options));
    deliveries_.push_back(std::move(delivery));
    return absl::OkStatus();
  }

  void AppendOwnMetrics(std::string* out) const {
    // A request can arrive before http_ is set.
    if (!is_listening_.load()) return;
    AppendHttpMetrics(http_->Stats(), access_log_ != nullptr ? access_log_->dropped_lines() : 0, out);
  }

  const ServerOptions options_;
  const std::unique_ptr<Authorizer> authorizer_;
  const std::unique_ptr<AccessLog> access_log_;
  const http::TlsContext::Shared client_tls_;
  const std::unique_ptr<txn::Store> own_store_;
  const std::unique_ptr<ClusterRole> cluster_;
  txn::Store* const store_;
  RequestHandler handler_;
  std::atomic<bool> is_listening_{false};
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

absl::StatusOr<std::unique_ptr<Server>> Server::Start(const ServerOptions& options, std::function<void()> restart,
                                                      storage::CancellationToken cancellation) {
  REPOTXN_RETURN_IF_ERROR(CheckHasTokens(options));
  storage::StartupThreads threads;
  REPOTXN_ASSIGN_OR_RETURN(Prerequisites prerequisites, LoadPrerequisites(options));
  if (!options.bucket_endpoint.empty()) storage::SetDefaultBucketEndpoint(options.bucket_endpoint);
  ServerOptions resolved = options;
  if (!options.push.hooks_directory.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(resolved.push.hooks_directory, AbsoluteHooksDirectory(options.push.hooks_directory));
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::string root, storage::AbsoluteHostPath(options.store));
  txn::StoreOptions store_options = options.store_options;
  store_options.create_if_missing = true;
  store_options.bucket.endpoint = options.bucket_endpoint;
  // Half of each lane stays free for cached repositories while the bucket is slow.
  store_options.bucket.slow_waiters_max = std::max(1, std::min(options.fetches_max, options.pushes_max) / 2);
  REPOTXN_ASSIGN_OR_RETURN(const std::string backup_directory, PrepareBackups(options, store_options));
  std::unique_ptr<txn::Store> store;
  std::unique_ptr<ClusterRole> cluster;
  if (options.cluster_file.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(store, txn::Store::Open(root, store_options));
    REPOTXN_RETURN_IF_ERROR(store->CheckNotOutsideCluster());
  } else {
    const ClusterHost host = {prerequisites.authorizer.get(), prerequisites.server_tls, std::move(restart), std::move(cancellation)};
    REPOTXN_ASSIGN_OR_RETURN(cluster, OpenClusterRole(options, root, store_options, host));
  }
  (cluster != nullptr ? cluster->store() : store.get())->backups()->Watch(backup_directory, options.backup_age_max);
  if (const absl::Status recorded = admin::RecordRetention(root, store_options); !recorded.ok()) {
    storage::LogWarning(absl::StrCat("cannot record the retention times for offline commands: ", recorded.message()));
  }
  http::TlsContext::Shared tls = std::move(prerequisites.server_tls);
  auto impl = std::make_unique<Impl>(resolved, std::move(prerequisites), std::move(store), std::move(cluster));
  REPOTXN_RETURN_IF_ERROR(threads.status());
  REPOTXN_RETURN_IF_ERROR(impl->StartDeliveries());
  REPOTXN_RETURN_IF_ERROR(impl->Listen(root, std::move(tls)));
  return std::unique_ptr<Server>(new Server(std::move(impl)));
}

std::string Server::url() const { return impl_->url(); }
txn::Store* Server::store() { return impl_->store(); }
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
  if (line->action == CommandLine::Action::kCheckCluster) {
    const admin::Json checked = CheckSetupFile(line->options.cluster_file);
    std::fputs(admin::JsonText(checked).c_str(), stdout);
    return checked.value("ok", false) ? 0 : 1;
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
  if (const absl::Status forked = storage::LeaveReaperIfFirstProcess(signals); !forked.ok()) {
    complain(forked);
    return 1;
  }

  int signal = kRestartSignal;
  for (bool is_restart = false; signal == kRestartSignal; is_restart = true) {
    const storage::CancellationSource stop;
    const absl::StatusOr<std::unique_ptr<Server>> server = StartUnlessSignalled(line->options, stop);
    if (stop.stop_requested()) {
      const absl::Status stopped = server.ok() ? (*server)->Stop() : server.status();
      if (!stopped.ok()) complain(stopped);
      return stopped.ok() || absl::IsCancelled(stopped) ? 0 : 1;
    }
    if (!server.ok()) {
      complain(server.status());
      // A node that reopens its store after an I/O error waits for the disk to work.
      if (!is_restart || !IsFaultOfThisMachine(server.status())) return 1;
      const timespec pause = {.tv_sec = 2, .tv_nsec = 0};
      const int received = sigtimedwait(&signals, nullptr, &pause);
      if (received == SIGTERM || received == SIGINT) return 1;
      continue;
    }
    std::printf("listening on %s\n", (*server)->url().c_str());
    std::fflush(stdout);
    while (sigwait(&signals, &signal) == 0 && signal == SIGHUP) {
      if (const absl::Status reloaded = (*server)->Reload(); reloaded.ok()) {
        storage::LogInfo("reloaded on SIGHUP");
      } else {
        storage::LogError(absl::StrCat("reload incomplete: ", reloaded.message(), "; everything else took effect"));
      }
    }
    const absl::Status status = (*server)->Stop();
    if (!status.ok()) complain(status);
    if (!status.ok() && signal != kRestartSignal) return 1;
  }
  return 0;
}

}  // namespace repotxn::daemon
