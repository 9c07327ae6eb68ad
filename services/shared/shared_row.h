// State that the nodes of a cluster share outside the log: consumer positions and the housekeeping
// pause. Each item is one row below ReplicaKeys::shared().
//
//   consumer/<name>     a consumer
//   housekeeping-pause  housekeeping is paused unless the row is absent or a tombstone
//
// Any two versions of a row merge to the same result in either order. Nodes keep copies, so rows
// that the sequencer lost or refused are written again later.
//
// Encoding, little-endian: version (4 bytes, 1), flags (4; bit 0 removed, 1 dropped, 2 large
// files, 3 left), generation (8), turn (8), position (32, as in wal/replicated/replica_rows.h), and
// then the name of the reader.
//
// Values and pure functions.
#ifndef REPOTXN_TXN_REPLICATION_SHARED_ROW_H_
#define REPOTXN_TXN_REPLICATION_SHARED_ROW_H_

#include <cstdint>
#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "wal/format/entry_codec.h"
#include "wal/node_name.h"

namespace repotxn::txn {

inline constexpr absl::string_view kSharedConsumerPrefix = "consumer/";
inline constexpr absl::string_view kSharedPauseKey = "housekeeping-pause";

// The default value stands for an absent row.
struct SharedRow {
  // Grows when the item is created, removed or moved back. See NextGeneration().
  uint64_t generation = 0;
  bool is_removed = true;
  // The rest is for consumers.
  bool is_dropped = false;
  bool large_files = false;
  // A tombstone from a node that left the group at `position`. Any remaining member revives it.
  bool is_left = false;
  wal::LogPosition position{};
  // The node that claimed the consumer last, and the number of claims in this generation.
  wal::NodeName reader{};
  uint64_t turn = 0;

  friend bool operator==(const SharedRow&, const SharedRow&) = default;
};

// By key, without ReplicaKeys::shared().
using SharedRows = std::map<std::string, SharedRow>;

// At least the time in microseconds, so that it also exceeds generations that were forgotten.
uint64_t NextGeneration(uint64_t previous, absl::Time now);
// The higher generation wins. Within one, the higher position and the later claim win.
SharedRow MergeSharedRows(const SharedRow& a, const SharedRow& b);
// Whether it is a tombstone that is old enough to be deleted.
bool IsExpiredTombstone(const SharedRow& row, absl::Time now);
// Whether this version knows what the key stands for.
bool IsSharedKey(absl::string_view key);

std::string EncodeSharedRow(const SharedRow& row);
// kUnimplemented for a newer version, otherwise kDataLoss.
absl::StatusOr<SharedRow> DecodeSharedRow(absl::string_view bytes);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REPLICATION_SHARED_ROW_H_
