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
#include "cluster/members.h"
#include "wal/lsn.h"
#include "wal/node_name.h"
#include "wal/replicated/restore_plan.h"

namespace repotxn::cluster {

struct Survey {
  wal::ReplicaViews views;  // of the nodes that answer
  wal::DecidingRows rows;   // read after they were asked
  // Of the newest payload that the log names, the one that is on the fewest replicas that answer: on how many. None: no payload.
  std::optional<size_t> payload_copies_min;

  wal::NodeName self;  // The node that made the survey.
  absl::Duration lease;
  // The sequencer did not answer. `rows` are the newest that the nodes remember, and a member is alive if it answers.
  bool are_rows_remembered = false;
  std::vector<MemberStatus> members;
  NodeReports reports;  // Of the nodes that answer.
};

// A committed entry whose payload others may still have to get.
struct PayloadRow {
  wal::Lsn lsn;
  std::vector<wal::NodeName> holders;  // that have acknowledged it
};
// Who has applied an entry has its payload as well.
std::optional<size_t> LeastPayloadCopies(const wal::ReplicaRecord& record, const wal::ReplicaViews& views,
                                         absl::Span<const PayloadRow> rows);

// What is at risk, a sentence each, the worst first; none: every committed entry would outlive the loss of any minority of the nodes.
// Includes whatever keeps writes from working. The sentences are printable.
std::vector<std::string> RisksOf(const Survey& survey);

// What needs attention although nothing is at risk yet: certificates that expire soon, settings that differ between nodes,
// joining nodes that still copy the store, and every problem of a reader. The sentences are printable.
std::vector<std::string> WarningsOf(const Survey& survey, absl::Time now);

// Whether a push would succeed: an owner commits, and it reaches the sequencer and a majority that can store payload.
bool IsWritable(const Survey& survey);

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_RISKS_H_
