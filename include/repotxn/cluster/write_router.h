// Sends writes to the node that owns the log, and hands the log over between two writes.
//
// Only the owner can commit. The embedder supplies the transport that forwards a request to it.
// Create one router per node and pass every write through it. A commit that bypasses the router is
// still safe, but a handover can make it fail.
//
// Thread-safe. The node must outlive the router, and all calls must return before Node::Stop().
// Callbacks run on the calling thread. Those of Write() must not call this router again, because a
// handover waits for them.
#ifndef REPOTXN_CLUSTER_WRITE_ROUTER_H_
#define REPOTXN_CLUSTER_WRITE_ROUTER_H_

#include <cstdint>
#include <memory>
#include <string>

#include "../cluster/node.h"
#include "../wal/node_name.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace repotxn::cluster {

struct OwnerAddress {
  wal::NodeName node;  // node.plain() is the name in the configuration.
  std::string url;     // Its NodeAddresses::url.
};

enum class ForwardResult : uint8_t {
  kSent,         // The owner may have received the request, so it is not sent again.
  kUnreachable,  // Nothing was sent. The router retries, possibly with another owner.
  kGiveUp,       // Nothing was sent, and the router must not retry: a hop limit, for example.
};

struct Handover {
  wal::NodeName owner;   // The new owner.
  absl::Duration pause;  // How long new writes had to wait.
};

enum class Departure : uint8_t { kDrain, kRemove };

class WriteRouter {
 public:
  using Serve = absl::FunctionRef<void()>;
  using Forward = absl::FunctionRef<ForwardResult(const OwnerAddress&)>;
  // Called several times a second during a wait. An error ends the wait with that error.
  using KeepWaiting = absl::FunctionRef<absl::Status()>;

  static constexpr absl::Duration kDrainTimeout = absl::Seconds(10);

  explicit WriteRouter(Node* node);
  ~WriteRouter();

  // Calls `serve` if this node owns the log, and `forward` otherwise. Waits for a handover in
  // progress, then up to Node::FailOverTime() for a reachable owner. OK means that the
  // request was served or sent; the callback learns whether it committed.
  //
  // Errors, after which the request was neither served nor sent:
  //   kFailedPrecondition  this node is neither a member nor a reader.
  //   kUnavailable         no owner was reached.
  absl::Status Write(Serve serve, Forward forward);
  // The same with a key, such as the repository. If overlapping slow writes keep a handover
  // waiting, new writes with their keys are held back before any others are.
  absl::Status Write(absl::string_view key, Serve serve, Forward forward);
  // Whether a handover is waiting for writes. An upload that is received completely before Write()
  // is called does not delay it.
  bool is_handing_over() const;

  // Like Write(), for requests that commit nothing, such as membership changes. It also works on a
  // node that is not a member, and `serve` may hand the log over.
  absl::Status RunOnOwner(Serve serve, Forward forward);

  // Makes `to` the owner without failing a write. The default is any other member that is up to
  // date and not drained. Waits up to `drain_timeout` for a moment with no write in progress. On
  // success the change is durable in etcd.
  //
  // Errors
  //   kNotFound            `to` is not a member.
  //   kFailedPrecondition  `to` is drained.
  //   kUnavailable         this node is not the owner, the successor lags, is unreachable or has a
  //                        fault, or a write or another handover is still in progress.
  //   kAborted             another node took the log first.
  // If etcd or the successor fails during the transfer itself, some node takes the log within a
  // lease of etcd being available.
  absl::StatusOr<Handover> HandOver(const wal::NodeName& to = {},
                                    absl::Duration drain_timeout = kDrainTimeout);
  // The same without a time limit. It waits for other handovers and for slow writes
  // until `keep_waiting` returns an error, and then returns that. The
  // wait also ends, with kUnavailable, when this node loses the log or HandOverToStop() is called.
  absl::StatusOr<Handover> HandOverWhenIdle(const wal::NodeName& to, KeepWaiting keep_waiting);

  // Whether a handover failed in the transfer itself. It may have stopped writes for a lease, so do
  // not repeat it automatically.
  static bool IsFailedTransfer(const absl::Status& handover);

  // The owner cannot drain or remove itself. This checks that the change would be allowed, then
  // calls HandOver(). Ask the new owner for the change afterwards.
  absl::Status HandOverToDepart(Departure departure);
  // The same with HandOverWhenIdle().
  absl::Status HandOverToDepart(Departure departure, KeepWaiting keep_waiting);

  // Call this before shutdown, while still serving requests. It hands over even if writes outlast
  // `drain_timeout`; those then fail to commit. Does nothing on a follower. Errors are those of
  // HandOver(), and the node may be stopped regardless.
  absl::Status HandOverToStop(absl::Duration drain_timeout = kDrainTimeout);

 private:
  // `choose` names the successor. It is called before the wait and again after it. The gate is
  // tried for `patience` at a time.
  absl::StatusOr<Handover> Drain(absl::FunctionRef<absl::StatusOr<wal::NodeName>()> choose,
                                 KeepWaiting keep_waiting, absl::Duration patience);
  absl::StatusOr<wal::NodeName> ChooseSuccessor(const wal::NodeName& to);

  Node* const node_;
  struct Writes;
  const std::unique_ptr<Writes> writes_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_WRITE_ROUTER_H_
