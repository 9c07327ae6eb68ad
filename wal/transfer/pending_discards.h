// The discards of payload that an owner has sent and a node has not confirmed.
//
// A retry reuses its transaction id, so a discard that runs late would remove the retry's copy. A
// node that has left a discard unanswered therefore never counts for that id and epoch again.
//
// Nothing is durable: a new epoch lets every node find dead payload by itself. Thread-safe.
#ifndef REPOTXN_WAL_TRANSFER_PENDING_DISCARDS_H_
#define REPOTXN_WAL_TRANSFER_PENDING_DISCARDS_H_

#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <tuple>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/types/span.h"
#include "storage/base/sync.h"
#include "storage/id128.h"
#include "wal/node_name.h"

namespace repotxn::wal {

class PendingDiscards {
 public:
  struct Key {
    NodeName node;
    TransactionId id;
    uint64_t epoch = 0;

    friend bool operator<(const Key& a, const Key& b) {
      return std::tie(a.node, a.id, a.epoch) < std::tie(b.node, b.id, b.epoch);
    }
  };
  struct Call {
    Key key;
    uint64_t serial = 0;
  };
  enum class Result : uint8_t { kAnswered, kUnanswered, kNotSent };

  // Each call that Begin() or TakeRepeats() returns needs an End().
  Call Begin(const Key& key) ABSL_LOCKS_EXCLUDED(mutex_);
  void End(const Call& call, Result result) ABSL_LOCKS_EXCLUDED(mutex_);
  // Returns a few failed discards for each node that has none under way. Forgets those of other
  // epochs and nodes.
  std::vector<Call> TakeRepeats(uint64_t epoch, absl::Span<const NodeName> nodes)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // The payload is staged again, so its discard must not be repeated.
  void Cancel(const Key& key) ABSL_LOCKS_EXCLUDED(mutex_);
  bool MayStillRun(const Key& key) const ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  struct Owed {
    uint64_t serial = 0;
    bool is_running = false;
    bool is_repeat = false;
  };

  void NoteMayStillRun(const Key& key) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  uint64_t last_serial_ ABSL_GUARDED_BY(mutex_) = 0;
  std::map<Key, Owed> owed_ ABSL_GUARDED_BY(mutex_);
  std::set<Key> unanswered_ ABSL_GUARDED_BY(mutex_);
  std::deque<Key> unanswered_order_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_TRANSFER_PENDING_DISCARDS_H_
