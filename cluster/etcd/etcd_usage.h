// Settings and figures for the space that a store uses in etcd. Thread-compatible.
#ifndef REPOTXN_CLUSTER_ETCD_USAGE_H_
#define REPOTXN_CLUSTER_ETCD_USAGE_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace repotxn::cluster {

// Whether the node compacts etcd, which discards the old revisions of every program's keys.
enum class EtcdCompaction : uint8_t {
  kAuto,  // Only while the node can see that all keys belong to stores.
  kOn,
  kOff,
};

struct EtcdSpaceOptions {
  static constexpr int64_t kRetentionMin = 64 << 10;
  static constexpr int64_t kQuotaMin = 1 << 20;

  EtcdCompaction compact = EtcdCompaction::kAuto;
  // The most bytes of log entries to keep in etcd. A small or shared quota lowers it.
  int64_t retention_bytes = int64_t{128} << 20;
  // etcd's --quota-backend-bytes, or 0 to detect it.
  int64_t quota_bytes = 0;
  // Optional. Finds the quota of an etcd before 3.6, whose API does not report it. A thread of the
  // node calls it about once a minute, and Node::Stop() waits for it.
  std::function<std::optional<int64_t>()> read_quota = nullptr;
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

#endif  // REPOTXN_CLUSTER_ETCD_USAGE_H_
