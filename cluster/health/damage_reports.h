// Collects what each node's scrubber has found, for `cluster status` and `cluster verify`.
//
// Thread-safe. The arguments must outlive it.
#ifndef REPOTXN_CLUSTER_DAMAGE_REPORTS_H_
#define REPOTXN_CLUSTER_DAMAGE_REPORTS_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cluster/survey.h"
#include "txn/store.h"
#include "wal/peer_link.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::cluster {

class DamageCollector {
 public:
  // Answers other nodes until it is destroyed.
  DamageCollector(txn::Store* store, wal::PeerLink* link);

  using Depth = DamageReports::Depth;
  // Asks the nodes in parallel. Those that do not answer, or have no scrubber, are left out.
  std::vector<NodeDamage> Collect(const std::vector<wal::NodeName>& nodes, Depth depth);

 private:
  absl::StatusOr<NodeDamage> Ask(const wal::NodeName& node, Depth depth);
  std::string Answer(Depth depth);

  txn::Store* const store_;
  wal::PeerLink* const link_;
  wal::ServedMethods served_{link_};
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_DAMAGE_REPORTS_H_
