// The connections to an etcd cluster, and the choice of the member for each request. Private to the
// etcd client, because it includes gRPC.
//
// Requests are hedged. One that has no answer after patience() is also sent to the next member,
// and the first answer to any sending counts. A hung member therefore costs little time, and a slow
// cluster still gets its answers through.
//
// Errors are those of cluster/etcd/etcd_client.h. Thread-safe.
#ifndef REPOTXN_CLUSTER_ETCD_MEMBERS_H_
#define REPOTXN_CLUSTER_ETCD_MEMBERS_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "cluster/base/timeouts.h"
#include "cluster/etcd/etcd_client.h"
#include "cluster/etcd/etcd_identity.h"
#include "cluster/etcd/etcd_login.h"
#include "cluster/etcd/etcd_options.h"
#include "cluster/etcd/etcd_sending.h"
#include "storage/base/sync.h"

namespace repotxn::cluster {

class EtcdMembers {
 public:
  using MakeSending = absl::FunctionRef<std::unique_ptr<EtcdSending>()>;
  using BlockingCall = absl::FunctionRef<grpc::Status(EtcdConnection*, grpc::ClientContext*)>;

  // `options` have passed CheckEtcdOptions().
  explicit EtcdMembers(const EtcdOptions& options);

  // Sends until a member answers or `timeout` has passed. Sendings that are still under way then
  // are awaited until the end of the stretched timeout.
  absl::Status Call(absl::Duration timeout, MakeSending make, EtcdClient::Route* route = nullptr);
  // One call to the member that answered last. If it fails, the next call goes to another one.
  absl::Status CallOnce(absl::Duration timeout, BlockingCall call);
  // One call to this member. Waits for its connection, and does not ask whether it has a leader.
  absl::Status CallMember(size_t member, absl::Duration timeout, BlockingCall call);

  // Runs `attempt` with the token to send. If it returns kUnauthenticated, etcd did nothing, and it
  // runs again with a new token. Authentication has a `timeout` of its own.
  absl::Status WithToken(absl::Duration timeout,
                         absl::FunctionRef<absl::Status(const std::string& token)> attempt);

  std::shared_ptr<EtcdConnection> current() { return ConnectionTo(current_); }
  size_t size() const { return options_.endpoints.size(); }
  const Timeouts& timeouts() const { return timeouts_; }
  const std::string& prefix() const { return options_.prefix; }
  // Call() ignores the answers of another cluster. The callers of the other two have to.
  EtcdIdentity* identity() { return &identity_; }
  // A moving average of the time that answers take.
  absl::Duration latency() const { return absl::Nanoseconds(latency_ns_.load()); }
  // How long an answer may take before the next member is asked as well.
  absl::Duration patience() const;

 private:
  class HedgedCall;

  std::shared_ptr<EtcdConnection> Connect(size_t member) const;
  std::shared_ptr<EtcdConnection> ConnectionTo(size_t member) ABSL_LOCKS_EXCLUDED(mutex_);
  // Later calls get a new connection, unless `silent` was already replaced.
  void Reconnect(size_t member, const EtcdConnection* silent) ABSL_LOCKS_EXCLUDED(mutex_);
  // Makes the next member the current one, unless another thread has moved on.
  void MoveOnFrom(size_t member);
  void NoteAnswer(size_t member, absl::Duration latency);
  absl::StatusOr<std::string> Authenticate(const std::string& password, absl::Duration timeout);
  absl::Status StatusOf(const grpc::Status& status) const;

  const EtcdOptions options_;
  const Timeouts timeouts_;
  EtcdLogin login_;
  EtcdIdentity identity_;
  std::atomic<size_t> current_ = 0;
  std::atomic<int64_t> latency_ns_ = 0;

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::vector<std::shared_ptr<EtcdConnection>> connections_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_ETCD_MEMBERS_H_
