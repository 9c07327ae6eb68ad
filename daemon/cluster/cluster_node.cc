#include "daemon/cluster/cluster_node.h"

#include <utility>

#include "cluster/node.h"
#include "daemon/cluster/cluster_api.h"
#include "daemon/cluster/cluster_status.h"
#include "daemon/cluster/etcd_space.h"
#include "daemon/cluster/read_router.h"
#include "daemon/cluster/tunnel.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

class ClusterNode final : public ClusterRole {
 public:
  ClusterNode(std::unique_ptr<cluster::Node> node, const ServerOptions& options,
              http::TlsContext::Shared tls)
      : node_(std::move(node)),
        // The owner may not read a forwarded body while it is queued there.
        api_(node_.get(), options.http.idle_timeout + options.http.queue_timeout, std::move(tls)),
        tunnel_(node_->link(), cluster::Node::kEmbedderCallsMax,
                ForwardProbeTimeout(node_->options().lease)),
        reads_(node_.get(), api_.forwarder(), options.local_reads) {}

  txn::Store* store() override { return node_->store(); }
  std::string name() const override { return node_->options().self.text(); }
  absl::Duration lease() const override { return node_->options().lease; }
  bool is_owner() const override { return node_->is_owner(); }
  bool is_handing_over() const override { return api_.is_handing_over(); }
  bool IsForwarded(const HttpRequest& request) override {
    return api_.forwarder()->IsForwarded(request);
  }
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
    const absl::StatusOr<cluster::ReadPoint> point = node_->reads()->Locate(lease());
    return point.ok() && node_->reads()->AwaitApplied(point->lsn, lease()) && point->is_confirmed;
  }
  void NoteWriteFailure(const absl::Status& failure, int64_t bytes) override {
    node_->NoteWriteFailure(failure, bytes);
  }

  bool ReplyIfUnready(ResponseWriter& out) override {
    const auto reply = [&out](const char* text, const char* retry_after) {
      out.Reply(503, "text/plain", text, {{"Retry-After", retry_after}});
      return true;
    };
    if (!node_->is_member()) return reply("the node is not a member of the cluster\n", "5");
    // A node that does not follow would show old refs as new ones, and forward to nobody.
    if (!node_->Health().ok()) return reply("the node is not following the log\n", "1");
    return !node_->CheckFit().ok() &&
           reply("the node has a local fault or too little disk space\n", "5");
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
    status["cluster"] = std::move(cluster);
  }
  void AppendMetrics(std::string* out) const override {
    reads_.AppendMetrics(out);
    api_.AppendMetrics(out);
  }

  void OpenTunnel(HttpServer* server) override { tunnel_.Open(server); }
  void CloseTunnel() override { tunnel_.Close(); }
  void GiveLogAway(absl::Duration patience) override { api_.GiveLogAway(patience); }
  absl::Status Stop() override {
    if (!node_->is_member()) DropEventsFileOf(node_->options().self, node_.get());
    return node_->Stop();
  }

 private:
  const std::unique_ptr<cluster::Node> node_;
  ClusterApi api_;
  TunnelServer tunnel_;
  ReadRouter reads_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<ClusterRole>> OpenClusterRole(const ServerOptions& options,
                                                             const std::string& root,
                                                             const txn::StoreOptions& store_options,
                                                             http::TlsContext::Shared tls,
                                                             std::function<void()> restart) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string text, ReadTextFile(options.cluster_file));
  REPOTXN_ASSIGN_OR_RETURN(const cluster::NodeOptions node_options,
                           cluster::ParseNodeOptionsFile(options.cluster_file, text));
  REPOTXN_ASSIGN_OR_RETURN(
      std::unique_ptr<cluster::Node> node,
      cluster::Node::Open(root, store_options, WithEtcdQuotaReader(node_options),
                          std::move(restart)));
  return std::make_unique<ClusterNode>(std::move(node), options, std::move(tls));
}

}  // namespace repotxn::daemon
