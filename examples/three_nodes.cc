// Runs three nodes of one store in a single process. Nodes a and b found the cluster, c joins it,
// and the log is handed over while clients write. A real host runs one node per machine and
// replaces the direct calls between the servers with its own RPC.
//
// usage: three_nodes ABSOLUTE_DIRECTORY ETCD PEER_A PEER_B PEER_C    (addresses: 127.0.0.1:PORT)
#include <cstdlib>
#include <future>
#include <iostream>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "cluster/node.h"
#include "cluster/write_router.h"
#include "storage/lock_order.h"
#include "storage/status_macros.h"
#include "txn/store.h"

namespace {

namespace cluster = repotxn::cluster;
namespace txn = repotxn::txn;
namespace wal = repotxn::wal;

constexpr absl::Duration kTimeout = absl::Seconds(60);
constexpr int kMaxHops = 3;
constexpr int kWritesPerClient = 10;

struct Server {
  std::unique_ptr<cluster::Node> node;
  std::unique_ptr<cluster::WriteRouter> router;
};
using Servers = std::map<std::string, Server>;  // By URL, which here is the node's name.
using Peers = std::map<std::string, std::string>;

absl::StatusOr<Server> Start(const std::string& directory, const std::string& etcd,
                             const Peers& peers, const std::string& self) {
  cluster::NodeOptions options;
  REPOTXN_ASSIGN_OR_RETURN(options.store,
                           repotxn::StoreId::FromHex("5f0c6d2e8a414b7f9c3d1e0a2b4c6d8e"));
  REPOTXN_ASSIGN_OR_RETURN(options.self, wal::NodeName::Parse(self));
  options.endpoints = {etcd};
  for (const auto& [name, address] : peers) {
    REPOTXN_ASSIGN_OR_RETURN(const wal::NodeName node, wal::NodeName::Parse(name));
    options.nodes[node] = {.peer = address, .url = name};
  }
  txn::StoreOptions store_options;
  store_options.create_if_missing = true;
  const auto restart = [] {
    std::cerr << "the node needs a new copy of the store; start it again\n";
    std::_Exit(EXIT_FAILURE);
  };

  Server server;
  REPOTXN_ASSIGN_OR_RETURN(
      server.node, cluster::Node::Open(directory + "/" + self, store_options, options, restart));
  server.router = std::make_unique<cluster::WriteRouter>(server.node.get());
  return server;
}

// Calls `step` on the owner until it succeeds. It fails while a node is starting or catching up.
absl::Status RetryOnOwner(const Servers& servers,
                          absl::FunctionRef<absl::Status(const Server&)> step) {
  absl::Status status = absl::UnavailableError("the cluster has no owner");
  for (const absl::Time deadline = absl::Now() + kTimeout; absl::Now() < deadline;) {
    for (const auto& [url, server] : servers) {
      if (server.node->is_owner()) status = step(server);
      if (status.ok()) return status;
    }
    absl::SleepFor(absl::Milliseconds(50));
  }
  return status;
}

// Handles a client's request, which may arrive at any server.
absl::Status CreateRepository(const Servers& servers, const Server& server,
                              const txn::RepositoryPath& path, int hops) {
  absl::Status reply;
  const auto serve = [&] {
    const auto body = [&](txn::Transaction& t) { return t.EnsureRepository(path, {}).status(); };
    reply = server.node->store()->Run({}, body).status;
  };
  const auto forward = [&](const cluster::OwnerAddress& owner) {
    if (hops == kMaxHops) return cluster::ForwardResult::kGiveUp;
    reply = CreateRepository(servers, servers.at(owner.url), path, hops + 1);
    return cluster::ForwardResult::kSent;
  };
  REPOTXN_RETURN_IF_ERROR(server.router->Write(serve, forward));
  return reply;
}

absl::Status RunClient(const Servers& servers, const std::string& url) {
  for (int i = 0; i < kWritesPerClient; ++i) {
    REPOTXN_ASSIGN_OR_RETURN(const auto path,
                             txn::RepositoryPath::Parse(absl::StrCat(url, "/", i)));
    REPOTXN_RETURN_IF_ERROR(CreateRepository(servers, servers.at(url), path, 0));
  }
  return absl::OkStatus();
}

// Afterwards, reads on this node see every write that any node acknowledged before the call.
absl::Status CatchUp(cluster::Node& node) {
  txn::BeginOptions options;
  options.access = txn::Access::kReadOnly;
  options.deadline = absl::Now() + kTimeout;
  REPOTXN_ASSIGN_OR_RETURN(options.at_least, node.ReadBarrier(kTimeout));
  return node.store()->Begin(options).status();
}

absl::Status Join(const Servers& servers, const cluster::Node& joining) {
  return RetryOnOwner(servers, [&](const Server& owner) {
    REPOTXN_RETURN_IF_ERROR(owner.node->members()->Add(joining.options().self, {}));
    return joining.Health();  // OK once the node knows that it is a member.
  });
}

absl::Status HandOverDuringWrites(const Servers& servers, const wal::NodeName& successor) {
  std::vector<std::future<absl::Status>> clients;
  for (const auto& [url, server] : servers) {
    clients.push_back(std::async(std::launch::async, RunClient, std::cref(servers), url));
  }
  absl::Status status = RetryOnOwner(servers, [&](const Server& owner) {
    REPOTXN_ASSIGN_OR_RETURN(const cluster::Handover done, owner.router->HandOver(successor));
    std::cout << "the owner is now " << done.owner.plain().text() << "\n";
    return absl::OkStatus();
  });
  for (auto& client : clients) status.Update(client.get());
  return status;
}

absl::Status Stop(const Server& server) {
  const absl::Status handed_over = server.router->HandOverToStop();
  if (!handed_over.ok()) std::cerr << "stopping without a successor: " << handed_over << "\n";
  // A real host stops accepting requests here, and waits for those in progress.
  return server.node->Stop();
}

absl::Status Run(const std::string& directory, const std::string& etcd, const Peers& peers) {
  Peers founders = peers;
  founders.erase("c");
  Servers servers;
  REPOTXN_ASSIGN_OR_RETURN(servers["a"], Start(directory, etcd, founders, "a"));
  REPOTXN_ASSIGN_OR_RETURN(servers["b"], Start(directory, etcd, founders, "b"));
  REPOTXN_ASSIGN_OR_RETURN(servers["c"], Start(directory, etcd, peers, "c"));

  const cluster::Node& c = *servers.at("c").node;
  REPOTXN_RETURN_IF_ERROR(Join(servers, c));
  std::cout << "c has joined\n";
  REPOTXN_RETURN_IF_ERROR(HandOverDuringWrites(servers, c.options().self));

  for (const auto& [url, server] : servers) {
    REPOTXN_RETURN_IF_ERROR(CatchUp(*server.node));
    REPOTXN_ASSIGN_OR_RETURN(const auto listed,
                             server.node->store()->ListRepositories("", "", 100));
    std::cout << url << " has " << listed.size() << " repositories\n";
  }
  for (const auto& [url, server] : servers) REPOTXN_RETURN_IF_ERROR(Stop(server));
  return absl::OkStatus();
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 6) {
    std::cerr << "usage: three_nodes ABSOLUTE_DIRECTORY ETCD PEER_A PEER_B PEER_C\n";
    return 2;
  }
  repotxn::storage::TrustLockOrder();
  const absl::Status status =
      Run(argv[1], argv[2], {{"a", argv[3]}, {"b", argv[4]}, {"c", argv[5]}});
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
