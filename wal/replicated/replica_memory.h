// What a node remembers of its cluster across restarts, so that the cluster can be recovered from
// its nodes when the sequencer has lost everything.
//
// The encoding is the epoch (8 bytes, little-endian), the era (4), and the record if there is one
// (wal/replicated/replica_rows.h).
//
// Values and pure functions. Thread-compatible.
#ifndef REPOTXN_WAL_REPLICATED_REPLICA_MEMORY_H_
#define REPOTXN_WAL_REPLICATED_REPLICA_MEMORY_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::wal {

struct ReplicaMemory {
  // The newest that was seen. A sequencer that was restored from a backup shows an older one.
  std::optional<ReplicaRecord> record = {};
  // The newest that a record, an entry or another replica has shown.
  uint64_t epoch = 0;
  // The newest era (wal/format/era.h) of which this node's log is known to be a part.
  uint32_t era = 0;

  friend bool operator==(const ReplicaMemory&, const ReplicaMemory&) = default;
};

std::string EncodeReplicaMemory(const ReplicaMemory& memory);
// Errors: kDataLoss, kUnimplemented.
absl::StatusOr<ReplicaMemory> DecodeReplicaMemory(absl::string_view bytes);

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_REPLICATED_REPLICA_MEMORY_H_
