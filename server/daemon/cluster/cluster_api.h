// A node's part in a cluster over HTTP: the routes below /api/cluster (docs/reference/http-api.md), which any node takes and
// which may be repeated, and the way of a write: served here by the owner, else forwarded to it (forwarder.h).
//
// Thread-safe.
#ifndef REPOTXN_DAEMON_CLUSTER_API_H_
#define REPOTXN_DAEMON_CLUSTER_API_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "cluster/node.h"
#include "cluster/write_router.h"
#include "server/admin/base/json_fields.h"
#include "server/daemon/base/routing.h"
#include "server/daemon/cluster/forwarder.h"
#include "server/daemon/http/http_message.h"

namespace repotxn::daemon {

enum class MemberVerb : uint8_t { kAdd, kRemove, kReplace, kDrain, kUndrain };

// If `former` is no longer a member, drops the consumer of its --events-file, which would hold the log on every node.
// While that node runs, it keeps the consumer alive. Logs a failure.
void DropEventsFileOf(const wal::NodeName& former, cluster::Node* node);

// Replies with 200 and the JSON, or with the error. Unlike ReplyJson(), it notes no LSN in the access log.
void ReplyClusterJson(const absl::StatusOr<admin::Json>& answer, ResponseWriter& out);

class ClusterApi {
 public:
  explicit ClusterApi(cluster::Node* node);

  Forwarder* forwarder() { return &forwarder_; }
  cluster::WriteRouter* router() { return &router_; }

  // The rows live until the process exits.
  static const std::vector<ClusterRoute>& Routes();

  // Runs `serve` when this node owns the log, else forwards the request to the node that does. While nobody does, or the one that
  // did cannot be reached, it waits for the next owner, for Node::FailOverTime(); then the client gets 503.
  void Write(const HttpRequest& request, const BodyReader& body, ResponseWriter& out,
             const std::function<void()>& serve);

  // Whether a planned hand-over is waiting for running writes.
  bool is_handing_over() const { return router_.is_handing_over(); }

  void AppendMetrics(std::string* out) const;

  // Before the server stops, while it still answers: another node goes on, so that only what is sent here meets the stop. Writes under
  // way may take `patience`; those that take longer are refused at their end.
  void GiveLogAway(absl::Duration patience);

 private:
  // Why a request reached no owner, given the `failure` of the last Forward(), if any. Logs that at most once a minute.
  absl::Status ExplainUnrouted(const absl::Status& failure) ABSL_LOCKS_EXCLUDED(mutex_);
  void ShowMembers(const HttpRequest& request, const BodyReader& body, ResponseWriter& out);
  void ShowStatus(const HttpRequest& request, const BodyReader& body, ResponseWriter& out);
  cluster::ForwardResult Forward(const cluster::OwnerAddress& owner, const HttpRequest& request, const BodyReader& body,
                                 ResponseWriter& out, absl::Status* failure);

  // Of members (server/daemon/cluster/cluster_members.cc).
  static std::vector<ClusterRoute> MemberRoutes();
  void Transfer(const HttpRequest& request, const BodyReader& body, ResponseWriter& out);
  // Calls `serve` on the owner, and forwards the request with the body `text` otherwise. The request is routed again if `serve`
  // has handed the log over and returns nothing, or fails because this node no longer owns it.
  using OwnersAnswer = std::optional<absl::StatusOr<admin::Json>>;
  void ServeOnOwner(const HttpRequest& request, const std::string& text, ResponseWriter& out, const std::function<OwnersAnswer()>& serve);
  template <MemberVerb kVerb>
  void ChangeMembers(const HttpRequest& request, const BodyReader& body, ResponseWriter& out);

  // For when nodes or etcd have lost something (server/daemon/cluster/cluster_recovery.cc).
  static std::vector<ClusterRoute> RecoveryRoutes();
  // Replies with what `kServe` makes of the fields of the body.
  template <absl::StatusOr<admin::Json> (*kServe)(cluster::Node*, admin::JsonFields)>
  void ServeJson(const HttpRequest& request, const BodyReader& body, ResponseWriter& out);

  cluster::Node* const node_;
  Forwarder forwarder_;
  cluster::WriteRouter router_;
  std::atomic<int64_t> forwarded_{0};

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  absl::Duration failure_logged_at_ ABSL_GUARDED_BY(mutex_) = -absl::InfiniteDuration();
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_CLUSTER_API_H_
