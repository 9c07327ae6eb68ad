// Answers other nodes that send payload files here, or want some (wal/transfer/payload_message.h).
//
//   payload.held     how much of these files is there?
//   payload.stage    takes the bytes behind the request; answered when all of it is whole and durable
//   payload.batch    the same for the small payload of many transactions, each with an answer of its own
//   payload.fetch    sends the bytes behind the reply
//   payload.discard  removes the payload of a transaction that will never be proposed
//
// Who held, staged or discards names its epoch; one older than the newest that was seen is refused with
// kFailedPrecondition. That saves the work of copies that nobody will commit. Safety does not need it, so the number is
// not kept over a restart.
//
// While held and stage read a large file that they found, they send a byte now and then, so that nobody takes them for
// dead. So does stage while bytes arrive: on a slow link, the sender has handed over the last of them long before.
//
// What a request says is checked before anything is touched; it names files by number only, so that no path leaves
// payload/.
//
// Thread-safe.
#ifndef REPOTXN_WAL_PAYLOAD_SERVICE_H_
#define REPOTXN_WAL_PAYLOAD_SERVICE_H_

#include <cstdint>
#include <functional>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "storage/base/sync.h"
#include "storage/clock.h"
#include "storage/file_system.h"
#include "storage/id128.h"
#include "wal/log/payload_store.h"
#include "wal/peer_link.h"
#include "wal/transfer/payload_arrival.h"

namespace repotxn::wal {

class PayloadService {
 public:
  // `is_needed` tells whether a payload belongs to an entry that is committed as far as this node knows: then no other
  // node can have it removed. Empty: it never does. All arguments must outlive the service. Without `clock`, arriving
  // bytes cause no signs of life.
  PayloadService(PeerLink* link, storage::FileSystem* file_system, PayloadStore* store, PayloadArrivals* arrivals,
                 std::function<bool(const TransactionId&)> is_needed, storage::Clock* clock = nullptr);
  // Waits for answers that are under way.
  ~PayloadService();
  PayloadService(const PayloadService&) = delete;
  PayloadService& operator=(const PayloadService&) = delete;

  // The node that has last sent or offered payload, and so may be sending more; none after ForgetSender().
  NodeName sender() ABSL_LOCKS_EXCLUDED(mutex_);
  void ForgetSender() ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  // kFailedPrecondition: a newer one is known.
  absl::Status Admit(const NodeName& sender, uint64_t epoch) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<std::string> Held(const PeerRequest& request, const ByteSink& reply);
  absl::StatusOr<std::string> Stage(const PeerRequest& request, const ByteSource& body, const ByteSink& reply);
  absl::StatusOr<std::string> Batch(const PeerRequest& request);
  absl::StatusOr<std::string> Fetch(const PeerRequest& request, const ByteSink& reply);
  absl::StatusOr<std::string> Discard(const PeerRequest& request);

  PeerLink* const link_;
  storage::FileSystem* const file_system_;
  PayloadStore* const store_;
  PayloadArrivals* const arrivals_;
  const std::function<bool(const TransactionId&)> is_needed_;
  storage::Clock* const clock_;

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  uint64_t newest_epoch_ ABSL_GUARDED_BY(mutex_) = 0;
  NodeName sender_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_PAYLOAD_SERVICE_H_
