// A cluster node behind a repotxn_store.
#include <memory>
#include <mutex>
#include <shared_mutex>
#include <string>
#include <utility>

#include "bindings/c/arguments.h"
#include "bindings/c/handles.h"
#include "bindings/c/results.h"
#include "storage/status_macros.h"

#if REPOTXN_CLUSTER
#include "cluster/node.h"
#include "cluster/write_router.h"
#include "server/daemon/cluster/cluster_node.h"
#endif

namespace repotxn::capi {

#if REPOTXN_CLUSTER
namespace {

class NodeStore final : public OpenStore {
 public:
  NodeStore(std::string root, daemon::HostedNode hosted)
      : OpenStore(std::move(root)),
        role_(std::move(hosted.role)),
        node_(hosted.node),
        router_(hosted.router) {}

  txn::Store& store() override { return *node_->store(); }

  absl::Status CheckWritable() override {
    return WhileOpen([&]() -> absl::Status {
      REPOTXN_RETURN_IF_ERROR(node_->CheckWritable());
      // The node's check must not block, so it does not look at the disk.
      return store().Readiness();
    });
  }

  absl::Status Write(repotxn_route_fn route, void* context) override {
    absl::Status reply;
    const auto call = [&](const repotxn_bytes* url) {
      bool unreachable = false;
      reply = TakeError(route(context, url, &unreachable));
      return unreachable ? cluster::ForwardResult::kUnreachable : cluster::ForwardResult::kSent;
    };
    const auto serve = [&] { call(nullptr); };
    const auto forward = [&](const cluster::OwnerAddress& owner) {
      const repotxn_bytes url = Borrow(owner.url);
      return call(&url);
    };
    REPOTXN_RETURN_IF_ERROR(WhileOpen([&] { return router_->Write(serve, forward); }));
    return reply;
  }

  absl::Status WithRole(absl::FunctionRef<absl::Status(daemon::ClusterRole*)> call) override {
    return WhileOpen([&] { return call(role_.get()); });
  }

 private:
  // Unlike a store, a node must not be called while it stops, or afterwards.
  absl::Status WhileOpen(absl::FunctionRef<absl::Status()> call) {
    const std::shared_lock lock(stopping_);
    REPOTXN_RETURN_IF_ERROR(CheckOpen());
    return call();
  }

  absl::Status Stop() override {
    // Later calls fail at CheckOpen(), so it is enough to wait for those that are running.
    REPOTXN_DCHECK(!CheckOpen().ok());
    { const std::lock_guard lock(stopping_); }
    std::call_once(stop_once_, [this] { stopped_ = node_->Stop(); });
    return stopped_;
  }

  const std::unique_ptr<daemon::ClusterRole> role_;
  cluster::Node* const node_;
  cluster::WriteRouter* const router_;
  std::shared_mutex stopping_;
  std::once_flag stop_once_;
  absl::Status stopped_;
};

}  // namespace

absl::StatusOr<std::shared_ptr<OpenStore>> OpenNode(const std::string& root,
                                                    const txn::StoreOptions& store_options,
                                                    const repotxn_node_options& given) {
  Input in;
  in.Expect(given.restart != nullptr, "restart", "a callback");
  auto options =
      in.Parsed(cluster::ParseNodeOptions(in.Text("configuration", given.configuration)));
  REPOTXN_RETURN_IF_ERROR(in.status());
  options.cancellation = repotxn_cancel::TokenOf(given.cancel);
  const auto restart = [given] { given.restart(given.context); };
  REPOTXN_ASSIGN_OR_RETURN(auto node, cluster::Node::Open(root, store_options, options, restart));
  return std::make_shared<NodeStore>(root, daemon::HostNode(std::move(node)));
}
#else
absl::StatusOr<std::shared_ptr<OpenStore>> OpenNode(const std::string&, const txn::StoreOptions&,
                                                    const repotxn_node_options&) {
  return absl::UnimplementedError("cannot open a node: expected a build with REPOTXN_CLUSTER=ON");
}
#endif

}  // namespace repotxn::capi
