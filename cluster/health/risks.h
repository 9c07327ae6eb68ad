// Whether anything of a replicated store is at risk: what stands in the sequencer beside what the nodes say themselves.
//
// Values and pure functions. Thread-compatible.
#ifndef REPOTXN_CLUSTER_RISKS_H_
#define REPOTXN_CLUSTER_RISKS_H_

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "absl/types/span.h"
#include "cluster/base/node_report.h"
#include "cluster/peers/member_directory.h"
#include "cluster/survey.h"
#include "wal/lsn.h"
#include "wal/node_name.h"
#include "wal/replicated/restore_plan.h"

namespace repotxn::cluster {

// A committed entry whose payload others may still have to get.
struct PayloadRow {
  wal::Lsn lsn;
  std::vector<wal::NodeName> holders;  // that have acknowledged it
};
// Who has applied an entry has its payload as well.
std::optional<size_t> LeastPayloadCopies(const wal::ReplicaRecord& record, const wal::ReplicaViews& views,
                                         absl::Span<const PayloadRow> rows);

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_RISKS_H_
