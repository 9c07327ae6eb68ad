// A RowWatch on one etcd member. Private to the etcd client, because it includes gRPC.
#ifndef REPOTXN_CLUSTER_ETCD_WATCH_H_
#define REPOTXN_CLUSTER_ETCD_WATCH_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "cluster/base/row_watch.h"
#include "cluster/etcd.grpc.pb.h"
#include "grpcpp/grpcpp.h"

namespace repotxn::cluster {

// Uses gRPC's asynchronous interface, because a blocking read cannot time out without ending the
// stream. At most one operation is outstanding.
class EtcdWatch final : public RowWatch {
 public:
  ~EtcdWatch() override;

  // Call once. Returns when etcd has confirmed the watch. kUnauthenticated: etcd refused it, and
  // does not tell an expired token from a missing permission. kUnavailable otherwise.
  absl::Status Start(etcdserverpb::Watch::Stub* stub, const std::string& token,
                     const std::string& begin, const std::string& end, absl::Duration timeout);
  absl::StatusOr<std::vector<wal::SequencerRow>> Next(absl::Duration timeout) override;
  // After Start(). The stream stays with that member.
  uint64_t cluster_id() const { return response_.header().cluster_id(); }

 private:
  enum class Progress { kDone, kPending, kEnded };

  // Waits for the outstanding operation.
  Progress Await(gpr_timespec deadline);
  // Waits for the next message, which is put in `response_`.
  Progress Receive(gpr_timespec deadline);

  grpc::CompletionQueue queue_;
  grpc::ClientContext context_;
  std::unique_ptr<
      grpc::ClientAsyncReaderWriter<etcdserverpb::WatchRequest, etcdserverpb::WatchResponse>>
      stream_;
  etcdserverpb::WatchResponse response_;
  bool is_reading_ = false;
  bool has_ended_ = false;
};

// The moment `timeout` from now, on the monotonic clock because the wall clock may jump.
gpr_timespec DeadlineIn(absl::Duration timeout);

// Adds the token, if any. With `needs_leader`, a member that has no leader fails the call, or ends
// the stream, instead of falling silent.
void AddEtcdMetadata(const std::string& token, bool needs_leader, grpc::ClientContext* context);

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_ETCD_WATCH_H_
