// A network of named nodes in memory, with faults.
//
//   MemoryNetwork network;
//   const auto a = network.Connect(*NodeName::Parse("a"));
//   const auto b = network.Connect(*NodeName::Parse("b"));
//   b->Serve("echo", ...);
//   network.CutAfter(a_name, b_name, 1000);   // the next 1,000 bytes of streams pass from a to b, then nothing more
//   a->Call(b_name, "echo", ...);
//
// A call is a function call: the handler runs on the caller's thread, and streams go through it piece by piece, so that
// one thread gives one history. Time does not pass: time-outs are ignored, and what would wait for ever fails at once.
//
// Directions are those of the bytes: a call from a to b needs a->b for the request and b->a for the reply. Faults are
// seen as over a real network: a caller whose answer does not come gets kUnavailable, whatever the handler did.
//
// Thread-safe. Lifetime: the network must outlive its links, and a link the calls to and from it.
#ifndef REPOTXN_TESTS_SUPPORT_MEMORY_PEER_LINK_H_
#define REPOTXN_TESTS_SUPPORT_MEMORY_PEER_LINK_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "storage/base/sync.h"
#include "wal/node_name.h"
#include "wal/peer_link.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::testing {

class MemoryNetwork {
 public:
  // Streams are cut into pieces of at most `chunk_bytes`.
  explicit MemoryNetwork(size_t chunk_bytes = wal::kPeerChunkBytesMax) : chunk_bytes_(chunk_bytes) {}

  // The link of a node, which is up while it exists. A node that never had one is unknown; one whose link is gone is
  // down, and may connect again.
  std::unique_ptr<wal::PeerLink> Connect(const wal::NodeName& node) ABSL_LOCKS_EXCLUDED(mutex_);

  // Nothing passes from one node to another, until Heal().
  void Cut(const wal::NodeName& from, const wal::NodeName& to) { CutAfter(from, to, -1); }
  void CutBoth(const wal::NodeName& a, const wal::NodeName& b);
  // The same, but calls begin, and `bytes` of their streams still pass.
  void CutAfter(const wal::NodeName& from, const wal::NodeName& to, int64_t bytes) ABSL_LOCKS_EXCLUDED(mutex_);
  // Ends all that was ordered for the two nodes, in both directions.
  void Heal(const wal::NodeName& a, const wal::NodeName& b) ABSL_LOCKS_EXCLUDED(mutex_);
  // The next call is carried out, but its answer is lost; with `spared`, that many are answered before.
  void LoseAnswer(const wal::NodeName& caller, const wal::NodeName& answering, int spared = 0)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // A node that is down neither calls nor answers; streams of its calls under way end.
  void SetDown(const wal::NodeName& node, bool is_down) ABSL_LOCKS_EXCLUDED(mutex_);

  // Bytes of streams that have passed from one node to another.
  int64_t BytesPassed(const wal::NodeName& from, const wal::NodeName& to) const ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  friend class MemoryPeerLink;
  using Direction = std::pair<wal::NodeName, wal::NodeName>;

  // The handlers of a node that may be called over a direction that lets requests pass.
  absl::StatusOr<std::shared_ptr<wal::PeerHandlers>> Reach(const Direction& request) ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether a connection is refused: the machine of a node that is down answers, unless a link is cut.
  bool Refuses(const Direction& request) const ABSL_LOCKS_EXCLUDED(mutex_);
  // How many of `bytes` pass, at least one; kUnavailable: none does.
  absl::StatusOr<size_t> Pass(const Direction& direction, size_t bytes) ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether a reply to this request comes back; uses up a lost answer.
  absl::Status Return(const Direction& request) ABSL_LOCKS_EXCLUDED(mutex_);
  void Disconnect(const wal::NodeName& node, const std::shared_ptr<wal::PeerHandlers>& handlers)
      ABSL_LOCKS_EXCLUDED(mutex_);
  bool IsUp(const wal::NodeName& node) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const size_t chunk_bytes_;
  mutable storage::Mutex mutex_{storage::MutexRank::kInnermost};
  // No handlers: the node is down.
  std::map<wal::NodeName, std::shared_ptr<wal::PeerHandlers>> nodes_ ABSL_GUARDED_BY(mutex_);
  std::set<wal::NodeName> down_ ABSL_GUARDED_BY(mutex_);
  // Bytes that still pass; below zero: not even a call.
  std::map<Direction, int64_t> cuts_ ABSL_GUARDED_BY(mutex_);
  // Of requests; how many are answered before.
  std::map<Direction, int> lost_answers_ ABSL_GUARDED_BY(mutex_);
  std::map<Direction, int64_t> passed_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_SUPPORT_MEMORY_PEER_LINK_H_
