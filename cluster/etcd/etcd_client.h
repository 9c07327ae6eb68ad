// Calls to an etcd cluster: each goes to the member that answered last, and also to the next one when that is slow or fails.
//
// Everything of gRPC is behind this header. What is sent and what an answer means is the caller's.
//
// Errors of all calls
//   kUnavailable        no member answered in time, or none that has a leader and is of the right cluster.
//                       What was sent may be done all the same.
//   kResourceExhausted  etcd says that it has no space left. A transaction may have been applied all the same: see
//                       EtcdSequencer::Propose.
//   kInvalidArgument, kNotFound, kOutOfRange  etcd refused, and did nothing: no such request, lease or revision.
//   kPermissionDenied   the password is wrong or missing, or the user lacks the right. An earlier sending may have been done.
//
// Thread-safe. Every call blocks its thread.
#ifndef REPOTXN_CLUSTER_ETCD_CLIENT_H_
#define REPOTXN_CLUSTER_ETCD_CLIENT_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "cluster/base/row_watch.h"
#include "cluster/etcd.pb.h"
#include "cluster/etcd/etcd_identity.h"
#include "cluster/etcd/etcd_options.h"
#include "storage/wait_limit.h"

namespace repotxn::cluster {

class EtcdMembers;

class EtcdClient {
 public:
  // `options` have passed CheckEtcdOptions(). Keys are used as they are, whatever the prefix. Connects when first called.
  explicit EtcdClient(const EtcdOptions& options);
  ~EtcdClient();

  // How an answer came.
  struct Route {
    size_t member = 0;      // who gave it
    bool was_direct = true;  // nobody else was sent the same before
  };

  // Sent again, to one member after the other, until there is an answer: it may be applied several times.
  absl::StatusOr<etcdserverpb::TxnResponse> Txn(const etcdserverpb::TxnRequest& request, absl::Duration timeout,
                                                Route* route);
  // Sent once.
  absl::StatusOr<etcdserverpb::TxnResponse> TxnOnce(const etcdserverpb::TxnRequest& request, absl::Duration timeout);

  // What the cluster holds.
  absl::StatusOr<etcdserverpb::RangeResponse> Range(const etcdserverpb::RangeRequest& request, absl::Duration timeout);
  // What one member holds, which may be old, but has everything of which this member has told anybody.
  absl::StatusOr<etcdserverpb::RangeResponse> RangeAt(size_t member, etcdserverpb::RangeRequest request,
                                                      absl::Duration timeout);
  // Returns when `key` was changed in `revision` or later, or when `timeout` has passed, or for nothing.
  absl::Status AwaitEvent(const std::string& key, int64_t revision, absl::Duration timeout);
  // Watches for puts in [begin, end) from now on, at the member that answered last. Must not outlive the client.
  absl::StatusOr<std::unique_ptr<RowWatch>> WatchPuts(const std::string& begin, const std::string& end,
                                                      absl::Duration timeout);
  absl::Status Compact(int64_t revision, absl::Duration timeout);

  // Returns the lease's number.
  absl::StatusOr<int64_t> GrantLease(int64_t seconds, absl::Duration timeout);
  // Deletes the rows that are under it. OK for one that is gone.
  absl::Status RevokeLease(int64_t lease, absl::Duration timeout);
  // Returns those that are gone.
  absl::StatusOr<std::vector<int64_t>> RenewLeases(absl::Span<const int64_t> leases, absl::Duration timeout);

  // What each member that answers says of itself.
  std::vector<etcdserverpb::StatusResponse> AskMembers();

  // The first key at or after `from` in all of etcd, whatever the prefix. Sent once.
  absl::StatusOr<std::optional<std::string>> FirstKeyFrom(const std::string& from, absl::Duration timeout);
  // The same below `end`, unless that is empty. etcd visits every key in the range.
  absl::StatusOr<std::optional<std::string>> FirstKeyIn(const std::string& from, const std::string& end, absl::Duration timeout);
  // Compacts up to `revision` and defragments one member after the other, each within `timeout`. A member does not answer
  // meanwhile. Members that are down are skipped. A stop request ends the wait with kUnavailable, but not the member's work.
  absl::Status CompactAndDefragment(int64_t revision, absl::Duration timeout, const storage::CancellationToken& stop);
  // Disarms the NOSPACE alarm of one member, if it has one. Sent once.
  absl::Status DisarmNoSpace(uint64_t member_id, absl::Duration timeout);

  // A moving average of the time that answers take.
  absl::Duration latency() const;
  EtcdIdentity* identity();

 private:
  // Reads before it lets a write go to a cluster that may be another one.
  absl::Status CheckClusterBeforeWrite(absl::Duration timeout);

  const std::unique_ptr<EtcdMembers> members_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_ETCD_CLIENT_H_
