#include "wal/replicated/replica_memory.h"

#include "storage/status_macros.h"
#include "wal/format/byte_order.h"

namespace repotxn::wal {

std::string EncodeReplicaMemory(const ReplicaMemory& memory) {
  std::string bytes;
  Append64(memory.epoch, &bytes);
  Append32(memory.era, &bytes);
  if (memory.record) bytes += EncodeRecord(*memory.record);
  return bytes;
}

absl::StatusOr<ReplicaMemory> DecodeReplicaMemory(absl::string_view bytes) {
  constexpr size_t kRecordOffset = 12;
  if (bytes.size() < kRecordOffset) return absl::DataLossError("memory of a node is truncated");
  ReplicaMemory memory{.epoch = Load64(bytes, 0), .era = Load32(bytes, 8)};
  if (bytes.size() > kRecordOffset) {
    REPOTXN_ASSIGN_OR_RETURN(memory.record, DecodeRecord(bytes.substr(kRecordOffset)));
  }
  return memory;
}

}  // namespace repotxn::wal
