// What a node tells other nodes about its own condition, and which of two nodes should own the log.
//
// A report is encoded as rows (services/scan/copy_stream.h), one for each field that is set.
// Numbers are decimal. Unknown keys are ignored, so later releases can add fields.
//
// Values and pure functions. Thread-compatible.
#ifndef REPOTXN_CLUSTER_NODE_REPORT_H_
#define REPOTXN_CLUSTER_NODE_REPORT_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "cluster/survey.h"
#include "wal/node_name.h"

namespace repotxn::cluster {

std::string EncodeNodeReport(const NodeReport& report);
// kDataLoss if it is malformed.
absl::StatusOr<NodeReport> DecodeNodeReport(absl::string_view bytes);

// Whether the log is better off on `other` than on `node`. A fault is left for any node without
// one. A lesser problem may be caused by the load and follow the log around, so it never moves the
// log between two nodes that have both handed it over recently.
bool IsBetterOwner(const NodeReport& other, const NodeReport& node);

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_NODE_REPORT_H_
