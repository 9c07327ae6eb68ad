// The state of a cluster as one of its nodes reports it, and what that puts at risk.
//
// Values and pure functions. Thread-compatible.
#ifndef REPOTXN_CLUSTER_SURVEY_H_
#define REPOTXN_CLUSTER_SURVEY_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "../cluster/node_options.h"
#include "../wal/log_state.h"
#include "../wal/lsn.h"
#include "../wal/node_name.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace repotxn::cluster {

// What one sees of a node from any other.
struct MemberStatus {
  wal::NodeName name;       // with its disk
  NodeAddresses addresses;  // empty: not known here
  bool is_alive = false;    // its announcement is there
  bool is_replica = false;  // counts towards the majority
  bool is_owner = false;
  bool is_drained = false;
  std::optional<wal::Lsn> applied_lsn;  // durable there without the log, as it told last
  bool is_reader = false;               // See NodeOptions::is_reader.
  // The newest entry that it shows, or last showed if it does not answer. Set by Node::Status() and
  // Node::TakeSurvey().
  std::optional<wal::Lsn> committed_lsn = std::nullopt;
};

struct ClusterStatus {
  std::optional<wal::ReplicaRecord> record;
  std::optional<wal::LogHead> head;
  std::optional<wal::LogPosition> trim;
  std::vector<MemberStatus> members;
};

// The value of a setting that starts with this is only compared, and never shown.
inline constexpr absl::string_view kHiddenSetting = "hidden:";

// What a node says of its own condition. Texts are empty if there is no such problem. They may hold
// any bytes; escape them for display.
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

struct Survey {
  wal::ReplicaViews views;  // of the nodes that answer
  wal::DecidingRows rows;   // read after they were asked
  // Of the newest payload that the log names, the one that is on the fewest replicas that answer:
  // on how many. None: no payload.
  std::optional<size_t> payload_copies_min;

  wal::NodeName self;  // The node that made the survey.
  absl::Duration lease;
  // The sequencer did not answer. `rows` are the newest that the nodes remember, and a member is
  // alive if it answers.
  bool are_rows_remembered = false;
  std::vector<MemberStatus> members;
  NodeReports reports;                 // Of the nodes that answer.
  std::vector<wal::NodeName> too_old;  // The nodes that are refused because of their release.
};

// What is at risk, a sentence each, the worst first; none: every committed entry would outlive the
// loss of any minority of the nodes. Includes whatever keeps writes from working. The sentences are
// printable.
std::vector<std::string> RisksOf(const Survey& survey);

// What needs attention although nothing is at risk yet: certificates that expire soon, settings
// that differ between nodes, joining nodes that still copy the store, and every problem of a
// reader. The sentences are printable.
std::vector<std::string> WarningsOf(const Survey& survey, absl::Time now);

// Whether a push would succeed: an owner commits, and it reaches the sequencer and a majority that
// can store payload.
bool IsWritable(const Survey& survey);

struct NodeDamage {
  wal::NodeName node;
  std::vector<std::string> findings;  // One printable line each.
  bool is_metadata_damaged = false;
  bool was_fully_read = false;  // For this report.
};

// For Node::CollectDamage().
struct DamageReports {
  enum class Depth : uint8_t {
    kKnown,  // The results of earlier scrubs.
    kRead,   // Each node first verifies checksums, for at most ten seconds.
  };
};

struct EtcdUsage {
  // False if no member of etcd reported its status. The sizes and alarms are then empty.
  bool is_reported = false;
  // Of the largest member. The quota applies to the file, which only defragmentation shrinks.
  int64_t file_bytes = 0;
  int64_t used_bytes = 0;
  std::vector<std::string> alarms = {};  // Such as "NOSPACE".
  bool is_full = false;
  bool was_full = false;  // Within the last ten minutes, as far as this node has seen.

  int64_t quota_bytes = 0;
  bool is_quota_assumed = true;

  // This store's log entries in etcd, and the limit in effect.
  int64_t retained_bytes = 0;
  int64_t retention_bytes = 0;
  // Why this node does not compact etcd, or empty if it does.
  std::string not_compacted_because = {};
};

// One printable line with a remedy for each problem.
std::vector<std::string> RisksOfEtcdUsage(const EtcdUsage& usage);

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_SURVEY_H_
