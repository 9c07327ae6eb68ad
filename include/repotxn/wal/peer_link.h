// Calls between the nodes of a replicated store: a request and a reply, each with a stream of bytes behind it.
//
// The network stands behind this seam alone: gRPC with certificates on both sides in cluster/, function calls with
// faults in tests. What is said over it belongs to its users: copies of payload files, copies
// of whole stores.
//
// Nothing is trusted because it came over a link: who is at the other end is a node of ours by its certificate, what it
// says is checked like any input.
//
// Thread-safe.
#ifndef REPOTXN_WAL_PEER_LINK_H_
#define REPOTXN_WAL_PEER_LINK_H_

#include <cstddef>
#include <functional>
#include <string>

#include "../wal/node_name.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace repotxn::wal {

inline constexpr size_t kPeerChunkBytesMax = 256 << 10;
inline constexpr size_t kPeerHeaderBytesMax = 1 << 20;

// A stream that is read once: the next bytes, at most 256 KiB; empty at its end, and only there: a stream that was cut
// ends with an error. An error ends the call with it.
using ByteSource = std::function<absl::StatusOr<std::string>()>;
// A stream that is written, in pieces of any size; returns when there is room again. kUnavailable: the other end is
// gone.
using ByteSink = std::function<absl::Status(absl::string_view)>;

struct PeerRequest {
  std::string method;  // "payload.stage"
  NodeName from;       // proved by its certificate
  std::string header;  // a message of the method's own, at most 1 MiB
};

class PeerLink {
 public:
  // Answers a request: the reply's header, at most 1 MiB. May read `body` and write `reply`, in turn or at once; need
  // not read all of it. Its streams fail as soon as the caller is gone or the handler is replaced: it has to end then.
  using Handler =
      std::function<absl::StatusOr<std::string>(const PeerRequest&, const ByteSource& body, const ByteSink& reply)>;

  virtual ~PeerLink() = default;

  // Sends a request to a node and waits for its whole answer. `body` and `reply` may be empty: nothing is sent, or what
  // comes is an error. `timeout` bounds the time without a byte in either direction, not the whole call. `body` and
  // `reply` are never called two at a time, so neither may wait for the other.
  //
  // Errors: kUnavailable the node cannot be reached, is starting or stopping, or went away: it may have done what was asked;
  // kNotFound no node of this name is known here; kUnimplemented the node will not serve the method however long it runs;
  // kInvalidArgument the header is too long; that of `body` or `reply`; else what its handler returned.
  virtual absl::StatusOr<std::string> Call(const NodeName& node, absl::string_view method, absl::string_view header,
                                           const ByteSource& body, const ByteSink& reply, absl::Duration timeout) = 0;

  // Whether the process of a node is gone for certain: its machine answers that nobody listens at its address. False for a node
  // that is silent, paused or not known. Waits for at most `timeout`.
  virtual bool IsGone(const NodeName& node, absl::Duration timeout) = 0;

  // Who answers `method` here, on threads of the link; an empty handler: nobody any more, and no call of it runs when
  // this returns. Called again for a method that has a handler: replaces it in the same way. Not from a handler.
  virtual void Serve(absl::string_view method, Handler handler) = 0;
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_PEER_LINK_H_
