// Copies the payload files of transactions between the nodes of a replicated store.
//
// Before an entry may be committed its payload lies on a majority of the replicas [hard case B3]: Stage(). A replica
// that lacks the payload of a committed entry brings it from one that has it: Fetch(). Files are immutable and named by
// their transaction; SHA-256 decides whether one is there already [B24], and what was interrupted goes on where it
// stopped.
//
// A replica acknowledges when every file has its digest and is durable under its name, by syncs or by a journal. What is
// acknowledged survives restarts and is removed only when its proposal is known to be dead [A8]: by the receiver's
// owner (txn/), or by Discard().
//
// Thread-safe. Memory: a few chunks of 256 KiB a call, whatever the size of a file.
#ifndef REPOTXN_WAL_PAYLOAD_TRANSPORT_H_
#define REPOTXN_WAL_PAYLOAD_TRANSPORT_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "storage/id128.h"
#include "wal/node_name.h"
#include "wal/operation.h"

namespace repotxn::wal {

class PayloadTransport {
 public:
  virtual ~PayloadTransport() = default;

  // Sends the sealed payload of a transaction to `nodes` at once and returns those that have acknowledged it, as soon
  // as `wanted` have, or when the others have failed or `timeout` has passed without a byte of any payload to them. The rest goes on behind
  // the call. This node is not one of them: its own copy counts without being sent.
  // `epoch` is the sender's: a node that has seen a newer one refuses (saves work; safety does not need it).
  virtual std::vector<NodeName> Stage(const TransactionId& id, absl::Span<const PayloadFile> files, uint64_t epoch,
                                      absl::Span<const NodeName> nodes, size_t wanted, absl::Duration timeout) = 0;

  // Makes sure that the payload is here, verified and synced: from disk, else from the first of `nodes` that has it.
  // kUnavailable: a node that may have it could not be asked. kDataLoss: all of them were, and lack it or have other
  // bytes. kResourceExhausted: no room here.
  virtual absl::Status Fetch(const TransactionId& id, absl::Span<const PayloadFile> files,
                             absl::Span<const NodeName> nodes, absl::Duration timeout) = 0;

  // Tells `nodes` that a transaction of this node, in its own epoch, will never be proposed: they may remove its
  // payload. Behind the call and without a promise: who does not hear of it finds out by itself.
  virtual void Discard(const TransactionId& id, uint64_t epoch, absl::Span<const NodeName> nodes) = 0;

  // Repeats a batch of unanswered discards, since a node that has missed one keeps the payload until the owner changes.
  // Forgets the discards of other epochs and of nodes outside `nodes`. Does not wait for the answers.
  virtual void RepeatDiscards(uint64_t /*epoch*/, absl::Span<const NodeName> /*nodes*/) {}
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_PAYLOAD_TRANSPORT_H_
