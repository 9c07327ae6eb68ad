// Where the log of a cluster stands, as its status and surveys show it.
//
// Value types. Thread-compatible.
#ifndef REPOTXN_WAL_LOG_STATE_H_
#define REPOTXN_WAL_LOG_STATE_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "../wal/lsn.h"
#include "../wal/node_name.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::wal {

// State of the chain after an entry: two logs with one chain at one LSN hold the same entries up to
// it. All zero before the first entry.
struct ChainChecksum {
  std::array<uint8_t, 16> bytes{};

  // kInvalidArgument unless 16 bytes.
  static absl::StatusOr<ChainChecksum> FromBytes(absl::string_view bytes);
  absl::string_view view() const {
    return absl::string_view(reinterpret_cast<const char*>(bytes.data()), bytes.size());
  }
  std::string ToHex() const;

  friend auto operator<=>(const ChainChecksum&, const ChainChecksum&) = default;
  template <typename H>
  friend H AbslHashValue(H h, const ChainChecksum& chain) {
    return H::combine(std::move(h), chain.bytes);
  }
};

// A place in the log together with the chain there; what is kept durably to find the log's
// continuation again.
struct LogPosition {
  Lsn lsn;
  ChainChecksum chain;

  friend bool operator==(const LogPosition&, const LogPosition&) = default;
};

inline constexpr size_t kReplicasMax = 7;

// Who has the store, and who may commit.
struct ReplicaRecord {
  uint64_t configuration = 0;      // counts changes of `replicas` and `drained`
  std::vector<NodeName> replicas;  // sorted, 1 to kReplicasMax
  NodeName owner;                  // one of the replicas; none: nobody, after a hand-over to nobody
  uint64_t epoch = 0;              // counts ownerships
  // Those that take no ownership: somebody wants to stop them. Sorted.
  std::vector<NodeName> drained = {};

  bool HasReplica(const NodeName& node) const;
  bool IsDrained(const NodeName& node) const;
  // How many nodes are a majority.
  size_t majority() const { return replicas.size() / 2 + 1; }
  friend bool operator==(const ReplicaRecord&, const ReplicaRecord&) = default;
};

struct LogHead {
  LogPosition position;
  uint64_t epoch = 0;  // of the newest entry

  friend bool operator==(const LogHead&, const LogHead&) = default;
};

// What a node says of its log when another one asks.
struct ReplicaView {
  LogPosition committed;  // The newest entry that it has.
  LogPosition applied;    // The newest that is durable outside the log.
  LogPosition behind;     // The one before the oldest in its log.
  uint64_t epoch = 0;     // The newest that it has heard of, as is the record.
  std::optional<ReplicaRecord> record;

  friend bool operator==(const ReplicaView&, const ReplicaView&) = default;
};

using ReplicaViews = std::map<NodeName, ReplicaView>;

// The rows of etcd that decide who may append, as they were read. Absent ones have no value.
struct DecidingRows {
  std::optional<ReplicaRecord> record;
  std::optional<LogHead> head;
  std::optional<LogPosition> trim;
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_LOG_STATE_H_
