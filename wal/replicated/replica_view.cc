#include "wal/replicated/replica_view.h"

#include "absl/status/status.h"
#include "storage/status_macros.h"
#include "wal/format/byte_order.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::wal {
namespace {

constexpr size_t kFixedBytes = 3 * kReplicaPositionBytes + 8;

}  // namespace

std::string EncodeReplicaView(const ReplicaView& view) {
  std::string bytes = EncodeReplicaPosition(view.committed);
  bytes += EncodeReplicaPosition(view.applied);
  bytes += EncodeReplicaPosition(view.behind);
  Append64(view.epoch, &bytes);
  if (view.record) bytes += EncodeRecord(*view.record);
  return bytes;
}

absl::StatusOr<ReplicaView> DecodeReplicaView(absl::string_view bytes) {
  if (bytes.size() < kFixedBytes) return absl::DataLossError("log status from a node is truncated");
  ReplicaView view;
  REPOTXN_ASSIGN_OR_RETURN(view.committed, DecodeReplicaPosition(bytes.substr(0, kReplicaPositionBytes)));
  REPOTXN_ASSIGN_OR_RETURN(view.applied, DecodeReplicaPosition(bytes.substr(kReplicaPositionBytes, kReplicaPositionBytes)));
  REPOTXN_ASSIGN_OR_RETURN(view.behind, DecodeReplicaPosition(bytes.substr(2 * kReplicaPositionBytes, kReplicaPositionBytes)));
  view.epoch = Load64(bytes, 3 * kReplicaPositionBytes);
  if (bytes.size() > kFixedBytes) {
    REPOTXN_ASSIGN_OR_RETURN(view.record, DecodeRecord(bytes.substr(kFixedBytes)));
  }
  return view;
}

}  // namespace repotxn::wal
