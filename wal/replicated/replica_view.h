// What a node of a replicated store says of its log when another one asks.
//
//   offset  bytes  field
//        0     32  position of the newest entry that is here, all of it committed (wal/replicated/replica_rows.h)
//       32     32  position that is durable outside the log
//       64     32  position before the oldest entry in the node's log
//       96      8  newest epoch that it has heard of, little-endian
//      104      -  the newest record of the replicas that it has heard of, or nothing
//
// Values and pure functions. Thread-compatible.
#ifndef REPOTXN_WAL_REPLICA_VIEW_H_
#define REPOTXN_WAL_REPLICA_VIEW_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "wal/format/entry_codec.h"
#include "wal/log_state.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::wal {

std::string EncodeReplicaView(const ReplicaView& view);
// kDataLoss, kUnimplemented.
absl::StatusOr<ReplicaView> DecodeReplicaView(absl::string_view bytes);

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_REPLICA_VIEW_H_
