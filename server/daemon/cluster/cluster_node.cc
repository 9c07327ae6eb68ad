#include "server/daemon/cluster/cluster_node.h"

#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cluster/node.h"
#include "cluster/node/setup_check.h"
#include "server/daemon/cluster/cluster_api.h"
#include "server/daemon/cluster/cluster_status.h"
#include "server/daemon/cluster/etcd_space.h"
#include "server/daemon/cluster/hook_agreement.h"
#include "server/daemon/cluster/read_router.h"
#include "server/daemon/cluster/starting_server.h"
#include "server/daemon/cluster/tunnel.h"
#include "server/daemon/options/config_file.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

class ClusterNode final : public ClusterRole {
 public:
  ClusterNode(std::unique_ptr<cluster::Node> node, const ServerOptions& options,
              const ClusterHost& host)
      : node_(std::move(node)),
        authorizer_(host.authorizer),
        api_(node_.get()),
        tunnel_(node_->link(), cluster::Node::kEmbedderCallsMax,
                ForwardProbeTimeout(node_->options().lease)),
        reads_(node_.get(), api_.forwarder(), options.local_reads) {
    if (authorizer_ == nullptr) return;
    DeclareTokens();
    // A reader never owns the log, so it runs no hooks.
    if (!node_->is_reader()) hooks_.emplace(node_.get(), options.push.hooks_directory);
  }

  ClusterApi* api() { return &api_; }

  txn::Store* store() override { return node_->store(); }
  std::string name() const override { return node_->options().self.text(); }
  absl::Duration lease() const override { return node_->options().lease; }
  bool is_owner() const override { return node_->is_owner(); }
  bool is_handing_over() const override { return api_.is_handing_over(); }
  void AcceptHosted(HttpRequest* request) override { api_.forwarder()->AcceptHosted(request); }
  void NoteFinished(const FinishedRequest& finished) override { reads_.NoteFinished(finished); }

  absl::Span<const ClusterRoute> routes() const override { return ClusterApi::Routes(); }
  void Handle(const ClusterRoute& route, const HttpRequest& request, const BodyReader& body,
              ResponseWriter& out) override {
    (api_.*route.handler)(request, body, out);
  }
  void Write(const HttpRequest& request, const BodyReader& body, ResponseWriter& out,
             const std::function<void()>& serve) override {
    api_.Write(request, body, out, serve);
  }
  absl::Status Read(const Route& route, const HttpRequest& request, const ReadDemand& demand,
                    const BodyReader& body, ResponseWriter& out, LocalRead local) override {
    return reads_.Serve(route, request, demand, body, out, local);
  }
  bool CatchUp() override {
    const bool has_owner = !node_->owner().IsNone();
    const absl::StatusOr<cluster::ReadPoint> point = node_->reads()->Locate(lease());
    // The log also looks empty while the node that has the store has yet to found it.
    if (point.ok() && point->lsn == wal::Lsn::Zero() && !has_owner) return false;
    return point.ok() && node_->reads()->AwaitApplied(point->lsn, lease()) && point->is_confirmed;
  }
  absl::Status CheckHooks() override { return hooks_ ? hooks_->Check() : absl::OkStatus(); }
  void NoteWriteFailure(const absl::Status& failure, int64_t bytes) override {
    node_->NoteWriteFailure(failure, bytes);
  }

  bool ReplyIfUnready(ResponseWriter& out) override {
    const absl::Status writable = node_->CheckWritable();
    if (writable.ok()) {
      if (node_->CheckFit().ok()) return false;
      out.Reply(503, "text/plain", "the node has a local fault or too little disk space\n",
                {{"Retry-After", "5"}});
      return true;
    }
    out.Reply(503, "text/plain", absl::StrCat(writable.message(), "\n"),
              {{"Retry-After", node_->is_member() || node_->is_reader() ? "1" : "5"}});
    return true;
  }
  absl::Status ReadReadiness() override { return reads_.Readiness(); }
  void AddToStatus(admin::Json& status) override {
    admin::Json cluster = ClusterStatusJson(node_.get());
    admin::Json errors = admin::Json::array();
    const auto add = [&](const char* code, const admin::Json& message) {
      errors.push_back({{"severity", "error"}, {"code", code}, {"message", message}});
    };
    if (!cluster.value("writable", false)) add("cluster_not_writable", "the cluster cannot commit");
    if (cluster.contains("reason")) {
      add("not_following", "this node is not following the log: " + cluster.value("reason", ""));
    }
    for (const admin::Json& risk : cluster.at("risks")) add("cluster_risk", risk);
    if (!errors.empty()) status["healthy"] = false;
    status["reasons"].insert(status["reasons"].begin(), errors.begin(), errors.end());
    for (const admin::Json& warning : cluster.at("warnings")) {
      status["reasons"].push_back(
          {{"severity", "warning"}, {"code", "cluster_warning"}, {"message", warning}});
    }
    status["cluster"] = std::move(cluster);
  }
  void AppendMetrics(std::string* out) const override {
    reads_.AppendMetrics(out);
    api_.AppendMetrics(out);
  }

  absl::Status Reload() override {
    DeclareTokens();
    return node_->ReloadCertificates();
  }

  void OpenTunnel(HttpServer* server) override { tunnel_.Open(server); }
  void CloseTunnel() override { tunnel_.Close(); }
  void GiveLogAway(absl::Duration patience) override { api_.GiveLogAway(patience); }
  absl::Status Stop() override {
    if (hooks_) hooks_->Stop();
    // This asks etcd, because is_member() lags behind a removal.
    DropEventsFileOf(node_->options().self, node_.get());
    return node_->Stop();
  }

 private:
  void DeclareTokens() {
    node_->DeclareSetting("tokens",
                          absl::StrCat(cluster::kHiddenSetting, authorizer_->TokenDigest()));
  }

  const std::unique_ptr<cluster::Node> node_;
  const Authorizer* const authorizer_;
  ClusterApi api_;
  TunnelServer tunnel_;
  ReadRouter reads_;
  std::optional<HookAgreement> hooks_;
};

absl::StatusOr<cluster::NodeOptions> ReadClusterFile(const std::string& path) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string text, ReadTextFile(path));
  return cluster::ParseNodeOptionsFile(path, text);
}

}  // namespace

absl::StatusOr<std::unique_ptr<ClusterRole>> OpenClusterRole(const ServerOptions& options,
                                                             const std::string& root,
                                                             const txn::StoreOptions& store_options,
                                                             const ClusterHost& host) {
  REPOTXN_ASSIGN_OR_RETURN(cluster::NodeOptions node_options,
                           ReadClusterFile(options.cluster_file));
  if (node_options.is_reader && !options.events_file.empty()) {
    return absl::InvalidArgumentError(
        "a reader cannot have --events-file: the members would keep their log for it when it is "
        "gone");
  }
  // The node keeps its options, but calls this only while it is being opened.
  StartingServer starting(options.http, host, node_options.self.text());
  node_options.on_progress = [&starting](const std::string& progress) { starting.Show(progress); };
  node_options.cancellation = host.cancellation;
  if (!node_options.is_reader) node_options.embedder_methods.emplace_back(kHooksMethod);
  REPOTXN_ASSIGN_OR_RETURN(
      std::unique_ptr<cluster::Node> node,
      cluster::Node::Open(root, store_options, WithEtcdQuotaReader(node_options), host.restart));
  return std::make_unique<ClusterNode>(std::move(node), options, host);
}

HostedNode HostNode(std::unique_ptr<cluster::Node> node) {
  cluster::Node* const kept = node.get();
  auto role = std::make_unique<ClusterNode>(std::move(node), ServerOptions(), ClusterHost());
  ClusterApi* const api = role->api();
  api->forwarder()->ServeHost();
  return {std::move(role), kept, api->router()};
}

admin::Json CheckClusterFile(const std::string& path) {
  using Result = cluster::SetupFinding::Result;
  const absl::StatusOr<cluster::NodeOptions> options = ReadClusterFile(path);
  std::vector<cluster::SetupFinding> findings;
  if (options.ok()) {
    findings = cluster::CheckSetup(*options);
  } else {
    findings.push_back({"file", Result::kError, std::string(options.status().message())});
  }
  admin::Json json = admin::Json::array();
  for (const auto& [subject, result, detail] : findings) {
    const char* const word = result == Result::kOk        ? "ok"
                             : result == Result::kWarning ? "warning"
                                                          : "error";
    json.push_back({{"subject", subject}, {"result", word}, {"detail", detail}});
  }
  return json;
}

}  // namespace repotxn::daemon
