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
#include "wal/node_name.h"

namespace repotxn::cluster {

// Texts are empty if there is no such problem. They may hold any bytes; escape them for display.
// The value of a setting that starts with this is only compared, and never shown.
inline constexpr absl::string_view kHiddenSetting = "hidden:";

struct NodeReport {
  // Why the node cannot commit to some or all repositories.
  std::string fault = {};
  // Why some writes may fail although it has no fault, such as little free space.
  std::string weakness = {};
  // Why it does not follow the log.
  std::string not_following = {};
  bool is_owner = false;
  bool refuses_all_writes = false;  // The fault is not limited to some repositories.
  bool lacks_space = false;         // The weakness is a lack of space.
  bool has_damage = false;          // The scrubber has found damage that it has not repaired.
  bool has_handed_over = false;     // It gave up the log because of a problem, a short time ago.
  bool is_assumed = false;          // An earlier release, which reports nothing. Not encoded.
  std::optional<int64_t> free_bytes = {};
  // What running writes occupy and will give back if they fail. Measured only if space is short.
  std::optional<int64_t> staged_bytes = {};
  std::optional<int64_t> format_level = {};  // The newest that it reads.
  std::optional<int64_t> behind_ms = {};     // Since it last had every committed entry.

  // The results of probes, which only a status request makes.
  std::string etcd_error = {};
  std::optional<int64_t> etcd_latency_ms = {};
  std::vector<wal::NodeName> unreachable = {};
  // How far it is, if it is copying the store. It then answers nothing else.
  std::string copying = {};
  std::optional<int64_t> certificate_expiry = {};  // In seconds since 1970.
  // What should be equal on all nodes but is not replicated, by name.
  std::map<std::string, std::string> settings = {};

  bool has_problem() const { return !fault.empty() || !weakness.empty() || has_damage; }
  int64_t room_bytes() const;  // Free and staged.

  friend bool operator==(const NodeReport&, const NodeReport&) = default;
};

using NodeReports = std::map<wal::NodeName, NodeReport>;

std::string EncodeNodeReport(const NodeReport& report);
// kDataLoss if it is malformed.
absl::StatusOr<NodeReport> DecodeNodeReport(absl::string_view bytes);

// Whether the log is better off on `other` than on `node`. A fault is left for any node without
// one. A lesser problem may be caused by the load and follow the log around, so it never moves the
// log between two nodes that have both handed it over recently, nor to one of unknown condition.
bool IsBetterOwner(const NodeReport& other, const NodeReport& node);

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_NODE_REPORT_H_
