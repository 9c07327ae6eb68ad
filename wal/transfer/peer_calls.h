// Calls to other nodes that nobody waits for, on threads of their own.
//
// Bounded: a node that is slow or gone holds a few threads and a queue of its own, and no other node's calls. Calls
// about one transaction to one node run one after the other, in the order in which they were added: an order to remove
// something never overtakes its sending.
//
// Thread-safe.
#ifndef REPOTXN_WAL_PEER_CALLS_H_
#define REPOTXN_WAL_PEER_CALLS_H_

#include <cstddef>
#include <deque>
#include <functional>
#include <thread>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "storage/base/sync.h"
#include "storage/id128.h"
#include "wal/node_name.h"

namespace repotxn::wal {

class PeerCalls {
 public:
  struct Options {
    // 0: no thread; Add() makes the call itself. For simulations.
    int threads = 16;
    // Calls to one node: under way at once, and waiting.
    size_t running_per_node_max = 4;
    size_t waiting_per_node_max = 256;
  };

  explicit PeerCalls(const Options& options);
  // Drops calls that have not begun and waits for those that have.
  ~PeerCalls();
  PeerCalls(const PeerCalls&) = delete;
  PeerCalls& operator=(const PeerCalls&) = delete;

  // Makes the call soon. False: too many wait for the node; it is not made.
  bool Add(const NodeName& node, const TransactionId& id, std::function<void()> call) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  struct Call {
    NodeName node;
    TransactionId id;
    std::function<void()> run;
  };

  void Run() ABSL_LOCKS_EXCLUDED(mutex_);
  bool MayBegin(const Call& call) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Options options_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar changed_;
  std::deque<Call> waiting_ ABSL_GUARDED_BY(mutex_);
  // What they run is with their threads.
  std::vector<const Call*> running_ ABSL_GUARDED_BY(mutex_);
  bool is_shut_ ABSL_GUARDED_BY(mutex_) = false;
  std::vector<std::thread> threads_;
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_PEER_CALLS_H_
