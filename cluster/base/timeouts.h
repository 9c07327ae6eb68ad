// The timeouts that follow from the lease.
//
// A cluster works while a round trip to etcd or to a peer takes at most a third of the lease.
// Callers of EtcdSequencer and GrpcPeerLink choose their timeouts for the default lease, at one
// second per sequential round trip plus a margin. Both classes extend them with Stretch(), so wal/
// and txn/ need not know the lease.
//
// A value type.
#ifndef REPOTXN_CLUSTER_TIMEOUTS_H_
#define REPOTXN_CLUSTER_TIMEOUTS_H_

#include <algorithm>
#include <cstdint>

#include "absl/time/time.h"

namespace repotxn::cluster {

inline constexpr absl::Duration kDefaultLease = absl::Seconds(3);
// For a call that its receiver answers from memory: one round trip at the default lease.
inline constexpr absl::Duration kRoundTripTimeout = absl::Milliseconds(1250);

class Timeouts {
 public:
  explicit Timeouts(absl::Duration lease) : lease_(lease) {}

  // The longest round trip that counts as healthy.
  absl::Duration latency_max() const { return lease_ / 3; }
  // How long to wait for one answer before its sender counts as silent.
  absl::Duration round_trip() const { return latency_max() + kMargin; }
  // For a new connection: TCP, TLS 1.2 and the HTTP/2 settings take four round trips.
  absl::Duration connect() const { return 4 * latency_max() + kMargin; }

  // How long a change of owner may take once the old owner is known to be gone, if etcd answers in
  // `etcd_latency`.
  absl::Duration TakeOver(absl::Duration etcd_latency) const {
    return absl::Seconds(2) + kTakeOverRoundTrips * std::min(etcd_latency, latency_max());
  }

  // How long it may take to replace a silent owner. Its machine may have had etcd's leader too.
  absl::Duration FailOver(absl::Duration etcd_latency) const {
    return kEtcdElection + lease_ + TakeOver(etcd_latency);
  }

  // Extends a timeout for a lease above the default. Each whole second, up to five, stands for one
  // round trip, so a timeout below a second is never extended.
  absl::Duration Stretch(absl::Duration timeout) const {
    const absl::Duration extra = std::max(latency_max() - kDefaultLease / 3, absl::ZeroDuration());
    return timeout + std::clamp<int64_t>(absl::ToInt64Seconds(timeout), 0, 5) * extra;
  }

 private:
  static constexpr absl::Duration kMargin = absl::Milliseconds(250);
  // With its default timings, etcd notices a silent leader within 2 s. The next one starts every
  // lease afresh with 1 s more, and looks for expired ones twice a second.
  static constexpr absl::Duration kEtcdElection = absl::Seconds(4);
  // Noticing (4), checking the rows (1), finishing a pull (1), following to the head (1), claiming
  // (1), the members checking the claim (1), catching up (1), and the other nodes reading the new
  // record (1).
  static constexpr int kTakeOverRoundTrips = 11;

  absl::Duration lease_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_TIMEOUTS_H_
