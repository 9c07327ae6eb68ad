// A store on three nodes in this process, over an etcd of three members on this machine.
//
// Everything that they have is below one directory, so that nodes and etcd sync to the same file
// system.
#ifndef REPOTXN_BENCH_THREE_NODES_H_
#define REPOTXN_BENCH_THREE_NODES_H_

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cluster/node.h"
#include "tests/support/etcd_cluster.h"

namespace repotxn::bench {

// Thread-compatible; the store of the owner is thread-safe.
class ThreeNodes {
 public:
  // kNotFound: there is no etcd on this machine. `directory` exists, and is where TMPDIR points to
  // afterwards.
  static absl::StatusOr<std::unique_ptr<ThreeNodes>> Start(const std::string& directory);
  // The same on an etcd that is already running and outlives the result.
  static absl::StatusOr<std::unique_ptr<ThreeNodes>> StartOn(
      const std::string& directory, const std::vector<std::string>& endpoints,
      txn::StoreOptions store);

  // Of the node that owns the log. Nobody takes it away: all of them live.
  txn::Store& owner() { return *nodes_.front()->store(); }
  txn::Store& follower() { return *nodes_.back()->store(); }
  std::vector<std::string> etcd_endpoints() const { return nodes_.front()->options().endpoints; }
  // Returns when every node has all that is committed.
  absl::Status AwaitAlike();
  absl::Status Stop();

 private:
  ThreeNodes() = default;

  std::unique_ptr<testing::EtcdCluster> etcd_;  // Null after StartOn().
  std::vector<std::unique_ptr<cluster::Node>> nodes_;
};

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_THREE_NODES_H_
