// Serves Git pushes and fetches for a store, over any transport. See docs/library/protocol.md.
//
// A push is one transaction, and is durable before the client is told that a ref was accepted. If
// the client hangs up before the end of its pack, nothing changes; after it, the push goes on.
//
// Errors in Result::status, besides those of the callbacks, the stream and the commit:
//   kNotFound            The repository does not exist.
//   kInvalidArgument     The request or its pack is malformed or cut off, the pack is too large,
//                        or Request::settings or Request::hook_variables is invalid.
//   kFailedPrecondition  The pack needs a missing object, the repository was replaced meanwhile,
//                        or one of its settings has an invalid value.
//   kPermissionDenied    A push names no actor (ReceivePackOptions::allows_anonymous), or
//                        http.uploadpack or http.receivepack forbids a stateless request.
//   kResourceExhausted   The request exceeds a limit, or the repository's quota (txn/quota.h).
//   kUnavailable         A cluster node cannot catch up for a fetch (txn::ReadOptions).
//   kDeadlineExceeded    Request::deadline passed.
//   kCancelled           Request::cancellation was triggered, or the push was aborted.
//   kUnknown, kInternal  `git upload-pack` refused the request or could not read the repository,
//                        or a callback or the stream threw an exception.
#ifndef REPOTXN_PROTOCOL_SERVER_H_
#define REPOTXN_PROTOCOL_SERVER_H_

#include <memory>

#include "../protocol/options.h"
#include "../protocol/pending_push.h"
#include "../protocol/request.h"
#include "../protocol/result.h"
#include "../protocol/stream.h"
#include "../txn/store.h"

namespace repotxn::protocol {

class ReceivePack;
class UploadPack;

// Thread-safe. Calls block, so use a thread per session, and share one server among them.
class Server {
 public:
  // `store` must outlive the server, and the server must outlive its calls.
  explicit Server(txn::Store* store, const ServerOptions& options = {});
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // Runs a whole stateful session, as for SSH or git://, and sends errors to the client. A fetch
  // sees one snapshot throughout. Close the connection afterwards.
  Result Serve(const Request& request, Stream& stream);

  // The stateless calls, as for smart HTTP. If Result::responded is false, nothing was written:
  // answer with the error, or with an empty body if the status is OK.
  //
  // Writes the body for GET info/refs, including the "# service" line. Reads nothing.
  Result Advertise(const Request& request, Stream& stream);
  // Reads the decompressed body of one POST and writes the response body. The input must end where
  // the body does. A refused push may leave part of it unread.
  Result ServeStateless(const Request& request, Stream& stream);

  FetchMetrics Metrics() const;

  // Releases the pack cache, and the snapshots kept for stateless clients and, after up to 3
  // seconds, for background jobs of hooks. If the server still exists when the store is closed,
  // call this first, after the last session.
  void Shutdown();

 private:
  friend class StagedPushes;

  absl::Status Admit(const Request& request) const;

  txn::Store* const store_;
  const std::function<absl::Status(const Request&)> authorize_;
  const bool allows_anonymous_pushes_;
  const bool allows_stale_reads_;
  const std::unique_ptr<ReceivePack> receive_pack_;
  const std::unique_ptr<UploadPack> upload_pack_;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_SERVER_H_
