#include "bench/support/three_nodes.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <cstdint>
#include <cstdlib>
#include <mutex>
#include <set>

#include "absl/strings/str_cat.h"
#include "storage/os/descriptor.h"
#include "storage/random.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

constexpr absl::Duration kPatience = absl::Seconds(30);
// Old values stay until the owner has etcd forget them.
constexpr int64_t kQuotaBytes = int64_t{8} << 30;

std::string FreeAddress() {
  const storage::OwnedDescriptor listener(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  sockaddr_in address = {};
  socklen_t size = sizeof(address);
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  if (bind(listener.get(), reinterpret_cast<sockaddr*>(&address), size) != 0 ||
      getsockname(listener.get(), reinterpret_cast<sockaddr*>(&address), &size) != 0) {
    std::abort();
  }
  return absl::StrCat("127.0.0.1:", ntohs(address.sin_port));
}

// Stores may start in parallel, and a port stays free until its node binds it.
std::string UnusedAddress() {
  static std::mutex mutex;
  static auto* const given = new std::set<std::string>();
  const std::scoped_lock lock(mutex);
  while (true) {
    const auto [address, is_new] = given->insert(FreeAddress());
    if (is_new) return *address;
  }
}

}  // namespace

absl::StatusOr<std::unique_ptr<ThreeNodes>> ThreeNodes::Start(const std::string& directory) {
  setenv("TMPDIR", directory.c_str(), 1);
  REPOTXN_ASSIGN_OR_RETURN(auto etcd,
                           testing::EtcdCluster::Start({.members = 3, .quota_bytes = kQuotaBytes}));
  REPOTXN_ASSIGN_OR_RETURN(auto made, StartOn(directory, etcd->endpoints(), {}));
  made->etcd_ = std::move(etcd);
  return made;
}

absl::StatusOr<std::unique_ptr<ThreeNodes>> ThreeNodes::StartOn(
    const std::string& directory, const std::vector<std::string>& endpoints,
    txn::StoreOptions store) {
  std::unique_ptr<ThreeNodes> made(new ThreeNodes());
  cluster::NodeOptions options;
  options.store = storage::NewId<StoreId>(*storage::SystemRandom());
  options.endpoints = endpoints;
  for (const char* name : {"a", "b", "c"}) {
    options.nodes[*wal::NodeName::Parse(name)] = {.peer = UnusedAddress(),
                                                  .url = "http://127.0.0.1:1"};
  }
  store.create_if_missing = true;
  for (const wal::NodeName& name : options.names()) {
    options.self = name;
    REPOTXN_ASSIGN_OR_RETURN(
        auto node,
        cluster::Node::Open(absl::StrCat(directory, "/", name.text()), store, options, [] {}));
    made->nodes_.push_back(std::move(node));
  }
  // The first by name founds the store.
  if (made->nodes_.front()->AwaitOwner(kPatience) != options.names().front()) {
    return absl::UnavailableError("the first node does not own the store");
  }
  return made;
}

absl::Status ThreeNodes::AwaitAlike() {
  txn::BeginOptions begin;
  begin.access = txn::Access::kReadOnly;
  begin.allows_stale_reads = true;
  begin.at_least = owner().committed_lsn();
  begin.deadline = absl::Now() + kPatience;
  for (const auto& node : nodes_) REPOTXN_RETURN_IF_ERROR(node->store()->Begin(begin).status());
  return absl::OkStatus();
}

absl::Status ThreeNodes::Stop() {
  absl::Status first;
  for (const auto& node : nodes_) first.Update(node->Stop());
  return first;
}

}  // namespace repotxn::bench
