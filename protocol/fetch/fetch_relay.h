// Connects a client to a `git upload-pack` child. Private to protocol/.
#ifndef REPOTXN_PROTOCOL_FETCH_RELAY_H_
#define REPOTXN_PROTOCOL_FETCH_RELAY_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "protocol/fetch/path_mask.h"
#include "protocol/stream.h"
#include "protocol/wire/pkt_reader.h"
#include "storage/child_process.h"

namespace repotxn::protocol {

absl::Status FetchTookTooLong();

// Waits until a descriptor of a child is readable.
absl::Status AwaitChild(int descriptor, absl::Time deadline);

// Returns kUnknown if a child that has closed its output failed.
absl::Status CheckExit(storage::ChildProcess& child);

absl::Status FetchRequestTooLarge(size_t bytes_max);

// Relays a stateful session of version 0 or 1.
//
// Copying both directions at once would need streams that read and write concurrently and whose
// reads can be interrupted. Instead the relay follows the protocol to know whose turn it is:
//
//   child   refs, flush
//   client  wants, flush
//   child   shallow commits, flush     only after a "deepen" line
//   client  haves, flush               these two any number of times
//   child   ACKs, NAK
//   client  "done"
//   child   everything up to its exit
//
// Not thread-safe.
class FetchRelay {
 public:
  // `child` and `client` must outlive the relay. The child runs in `directory`. The client may send
  // `bytes_max` bytes.
  FetchRelay(storage::ChildProcess* child, std::string directory, Stream* client,
             absl::Time deadline, size_t bytes_max)
      : child_(child),
        mask_(std::move(directory)),
        client_(client),
        reader_(client),
        deadline_(deadline),
        bytes_max_(bytes_max) {}

  // Runs the session and tells the client about errors.
  absl::Status Run();

  // Whether the child got to send a pack or exited, rather than the client giving up first.
  bool has_child_finished() const { return has_child_finished_; }

 private:
  // Returns false if the client wants nothing.
  absl::StatusOr<bool> RelayWants();
  absl::Status RelayHaves();
  absl::Status RelayPack();

  // Passes on a packet of the client. No value means that the client hung up.
  absl::Status SendToChild(const std::optional<Pkt>& pkt);
  // Passes on the child's packets, one piece or until a condition holds.
  absl::Status ForwardPiece();
  absl::Status ForwardUntil(absl::FunctionRef<bool()> condition);

  storage::ChildProcess* const child_;
  PathMask mask_;
  Stream* const client_;
  PktReader reader_;
  const absl::Time deadline_;
  const size_t bytes_max_;
  size_t bytes_received_ = 0;

  // What the child has sent.
  PktDecoder output_;
  int64_t flushes_ = 0;
  int64_t naks_ = 0;
  bool has_plain_ack_ = false;
  bool has_child_finished_ = false;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_RELAY_H_
