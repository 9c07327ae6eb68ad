// Calls to other nodes that nobody waits for, on threads of their own.
//
// Bounded: a node that is slow or gone holds a few threads and a queue of its own, and no other node's calls. Calls
// about one transaction to one node run one after the other, in the order in which they were added: an order to remove
// something never overtakes its sending. Otherwise a call waits only for those in its own lane.
//
// Thread-safe.
#ifndef REPOTXN_WAL_PEER_CALLS_H_
#define REPOTXN_WAL_PEER_CALLS_H_

#include <any>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <thread>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/types/span.h"
#include "storage/base/sync.h"
#include "storage/id128.h"
#include "wal/node_name.h"

namespace repotxn::wal {

class PeerCalls {
 public:
  struct Options {
    // 0: no thread; Add() makes the call itself. For simulations.
    int threads = 32;
    // Calls to one node in one lane: under way at once, and waiting.
    size_t running_per_node_max = 4;
    size_t waiting_per_node_max = 1024;
  };
  enum class Lane : uint8_t { kBatched, kSmall, kMedium, kLarge };
  using BatchCall = std::function<void(absl::Span<const std::any> items)>;
  // A batch takes no further item once it has so many, or so many bytes.
  static constexpr size_t kBatchItemsMax = 64;
  static constexpr int64_t kBatchBytesHigh = 256 << 10;

  explicit PeerCalls(const Options& options);
  // Drops calls that have not begun and waits for those that have.
  ~PeerCalls();
  PeerCalls(const PeerCalls&) = delete;
  PeerCalls& operator=(const PeerCalls&) = delete;

  // Makes the call soon. False: too many wait for the node; it is not made.
  bool Add(const NodeName& node, const TransactionId& id, std::function<void()> call, Lane lane = Lane::kSmall)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // The same, but the items that wait for a node share the `call` of the first. One batch at a time is under way to it.
  bool AddToBatch(const NodeName& node, const TransactionId& id, std::any item, int64_t bytes, BatchCall call)
      ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  // Counts the calls about one transaction to one node.
  struct Turns {
    uint64_t added = 0, ended = 0;
  };
  using TurnsMap = std::map<std::pair<NodeName, TransactionId>, Turns>;
  struct Call {
    BatchCall run;
    std::any item = {};
    int64_t bytes = 0;
    TurnsMap::iterator turns = {};
    uint64_t turn = 0;

    bool is_next() const { return turn == turns->second.ended; }
  };
  struct Queue {
    std::deque<Call> waiting;
    size_t running = 0;
    bool is_batched = false;
  };

  bool Enqueue(const NodeName& node, const TransactionId& id, Lane lane, Call call) ABSL_LOCKS_EXCLUDED(mutex_);
  void Run() ABSL_LOCKS_EXCLUDED(mutex_);
  bool HasRoom(const Queue& queue) const;
  // A queue with a call that may begin, or null.
  Queue* FindReady() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  static std::vector<Call> Take(Queue* queue);

  const Options options_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar changed_;
  TurnsMap turns_ ABSL_GUARDED_BY(mutex_);
  std::map<std::pair<Lane, NodeName>, Queue> queues_ ABSL_GUARDED_BY(mutex_);
  bool is_shut_ ABSL_GUARDED_BY(mutex_) = false;
  std::vector<std::thread> threads_;
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_PEER_CALLS_H_
