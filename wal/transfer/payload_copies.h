// Copies payload files between nodes over their links: both sides of PayloadTransport.
//
// Sending. What is small goes out at once. Of anything larger the node is asked first what it holds, then gets the
// rest: a file that is there is not sent again, and one that was interrupted goes on where it stopped, whoever brings
// the rest. A digest that is wrong in the end makes a file that was taken up begin anew, once.
//
// Once the store has a journal, all small payload that waits for a node goes in one call. Payload waits only for that of a
// similar size, and never fails for waiting while the node takes other bytes.
//
// Fetching. An entry is committed when a majority has its payload, so another node may see it first. That node waits for
// what is on its way, and asks the sender about the rest ("payload.await"), so that no byte travels twice.
//
// Receiving: wal/transfer/payload_service.h; how a file becomes whole, and what a crash leaves: wal/transfer/payload_arrival.h.
//
// Durability: as wal/transfer/payload_transport.h says. After a failed sync of a directory this node acknowledges nothing more
// until it is started again.
//
// Thread-safe. Lifetime: all pointers must outlive it; `store` is initialized. The destructor waits for calls under
// way: up to their time-out when a node says nothing.
#ifndef REPOTXN_WAL_PAYLOAD_COPIES_H_
#define REPOTXN_WAL_PAYLOAD_COPIES_H_

#include <any>
#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <tuple>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_set.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "storage/base/sync.h"
#include "storage/file_system.h"
#include "storage/id128.h"
#include "wal/log/payload_store.h"
#include "wal/node_name.h"
#include "wal/peer_link.h"
#include "wal/transfer/payload_arrival.h"
#include "wal/transfer/payload_service.h"
#include "wal/transfer/payload_transport.h"
#include "wal/transfer/peer_calls.h"
#include "wal/transfer/pending_discards.h"

namespace repotxn::wal {

class PayloadCopies final : public PayloadTransport {
 public:
  struct Options {
    // With no threads, Stage() and Discard() call one node after the other and return when all have answered.
    PeerCalls::Options calls = {};
    // Payload up to this many bytes is sent without asking first what the node has of it: that would cost more than it
    // saves.
    int64_t unasked_bytes_max = 256 << 10;
    // See PayloadService.
    std::function<bool(const TransactionId&)> is_needed = {};
    // Hears why a node did not do what it was told, on a thread of this object or on the caller's. Must not block.
    std::function<void(const NodeName&, const absl::Status&)> on_refusal = {};
    // See PayloadService.
    storage::Clock* clock = nullptr;
  };

  PayloadCopies(PeerLink* link, storage::FileSystem* file_system, PayloadStore* store, Options options);
  ~PayloadCopies() override;

  std::vector<NodeName> Stage(const TransactionId& id, absl::Span<const PayloadFile> files, uint64_t epoch,
                              absl::Span<const NodeName> nodes, size_t wanted, absl::Duration timeout) override
      ABSL_LOCKS_EXCLUDED(mutex_);
  // Two for one transaction come one after the other.
  absl::Status Fetch(const TransactionId& id, absl::Span<const PayloadFile> files, absl::Span<const NodeName> nodes,
                     absl::Duration timeout) override ABSL_LOCKS_EXCLUDED(mutex_);
  // Also ends what is still being sent of the transaction.
  void Discard(const TransactionId& id, uint64_t epoch, absl::Span<const NodeName> nodes) override
      ABSL_LOCKS_EXCLUDED(mutex_);
  void RepeatDiscards(uint64_t epoch, absl::Span<const NodeName> nodes) override;

  // Bytes of payload that went to other nodes by Stage(), and that came from them by Fetch().
  int64_t bytes_sent() const { return bytes_sent_.load(std::memory_order_relaxed); }
  int64_t bytes_fetched() const { return bytes_fetched_.load(std::memory_order_relaxed); }

 private:
  class Staging;

  void SendDiscard(const PendingDiscards::Call& call);

  void SendBatch(const NodeName& node, absl::Span<const std::any> stagings);
  void NoteSent(Staging& staging, const NodeName& node, const absl::Status& sent);
  // Not OK if nothing is to be sent to the node after all.
  absl::Status BeginSending(Staging& staging, const NodeName& node);
  absl::Status Send(Staging& staging, const NodeName& node);
  absl::Status SendFiles(Staging& staging, const NodeName& node, absl::Span<const PayloadFile> files);
  absl::Status SendRests(Staging& staging, const NodeName& node, std::vector<PayloadRest> rests);
  // What a node lacks of `files`.
  absl::StatusOr<std::vector<PayloadRest>> Ask(Staging& staging, const NodeName& node,
                                               absl::Span<const PayloadFile> files);
  // Ends what is being sent of a transaction; of all without one.
  void CallOff(std::optional<TransactionId> id) ABSL_LOCKS_EXCLUDED(mutex_);

  // Both sides of "payload.await". The second returns when nothing more of `files` is to be expected unasked.
  absl::StatusOr<std::string> AnswerAwait(const PeerRequest& request) ABSL_LOCKS_EXCLUDED(mutex_);
  void AwaitSender(const TransactionId& id, absl::Span<const PayloadFile> files, absl::Duration timeout);
  // Whether these files travel in one piece and are journaled.
  bool IsJournaled(absl::Span<const PayloadFile> files) const;
  // The content of all `rests` from one node, or nothing.
  std::optional<std::string> FetchWhole(const TransactionId& id, const std::vector<PayloadRest>& rests, const NodeName& node,
                                        absl::Duration timeout);
  // Brings what the arrival lacks. From a node: kDataLoss when it has no such bytes, kUnavailable when it could not be
  // asked.
  absl::Status FetchMissing(PayloadArrival& arrival, const TransactionId& id, absl::Span<const NodeName> nodes,
                            absl::Duration timeout);
  absl::Status FetchFromAny(PayloadArrival& arrival, const TransactionId& id, absl::Span<const NodeName> nodes,
                            absl::Duration timeout);
  absl::Status FetchFrom(PayloadArrival& arrival, const TransactionId& id, const NodeName& node,
                         absl::Duration timeout);
  // Who did not answer when asked last is asked after the others: the next entry is not to wait for it again.
  std::vector<NodeName> SilentLast(absl::Span<const NodeName> nodes) const ABSL_LOCKS_EXCLUDED(mutex_);
  void NoteSilent(const NodeName& node, bool is_silent) ABSL_LOCKS_EXCLUDED(mutex_);

  PeerLink* const link_;
  storage::FileSystem* const file_system_;
  PayloadStore* const store_;
  const Options options_;

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar fetched_;
  absl::flat_hash_set<NodeName> silent_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_set<TransactionId> fetching_ ABSL_GUARDED_BY(mutex_);
  // Those whose calls are not all done, and some that went since.
  std::vector<std::weak_ptr<Staging>> stagings_ ABSL_GUARDED_BY(mutex_);
  // Grows whenever the node shows that it takes payload. Never erased.
  std::map<NodeName, std::atomic<uint64_t>> progress_ ABSL_GUARDED_BY(mutex_);

  std::atomic<int64_t> bytes_sent_{0}, bytes_fetched_{0};
  PendingDiscards discards_;
  PayloadArrivals arrivals_;
  PayloadService service_;
  PeerCalls calls_;
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_PAYLOAD_COPIES_H_
