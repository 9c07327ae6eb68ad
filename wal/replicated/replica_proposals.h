// What a node of a replicated store proposes to the sequencer, and what an answer means. Pure.
//
//   Found       a store that has no rows yet gets its first configuration and its start
//   Claim       a replica becomes the owner under the next epoch; the answer shows the head, which nobody of an older epoch can
//               move any more [hard case B20]
//   Append      the owner adds a group of entries behind the head: `record` and `head` must be exactly what it knows
//   Change      the owner changes the replicas, or which of them are drained, if `record`, `head` and `trim` are exactly what it
//               knows: what it found out about the new members still holds then [hard case A21]
//   HandOver    the owner names another one, under the next epoch, when everything of its own is in the log
//   Trim        a replica removes rows of entries that enough replicas hold outside the log
//
// Every one of them may be sent again as it is: when it was applied before, the second answer shows our own values.
//
// If a node dies between a proposal and its answer, the proposal is applied or not; whoever comes next finds one state of the
// rows, in which every entry up to `head` is there and nobody but `owner` under `epoch` may add another.
//
// Thread-compatible.
#ifndef REPOTXN_WAL_REPLICA_PROPOSALS_H_
#define REPOTXN_WAL_REPLICA_PROPOSALS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "wal/format/entry_codec.h"
#include "wal/node_name.h"
#include "wal/replicated/replica_rows.h"
#include "wal/sequencer.h"

namespace repotxn::wal {

// Entries and bytes of one group: below the limits of etcd (128 operations, 1.5 MiB).
inline constexpr int kReplicatedGroupEntriesMax = 100;
inline constexpr int64_t kReplicatedGroupBytesMax = 1 << 20;

Proposal FoundProposal(const ReplicaKeys& keys, const ReplicaRecord& record, const LogHead& start);
// `seen`: the record as it is believed to be. It must name `self` as a replica.
Proposal ClaimProposal(const ReplicaKeys& keys, const ReplicaRecord& seen, const NodeName& self);
Proposal HandOverProposal(const ReplicaKeys& keys, const ReplicaRecord& own, const LogHead& head, const NodeName& to);
// `next`: the configuration behind `own`, with the same owner. Forgets the positions of those that leave.
Proposal ChangeProposal(const ReplicaKeys& keys, const ReplicaRecord& own, const LogHead& head, const LogPosition& trim,
                        const ReplicaRecord& next);
// `from`: the old value of `trim`, at or below `to`.
Proposal TrimProposal(const ReplicaKeys& keys, const ReplicaRecord& own, const LogPosition& from, const LogPosition& to);
// The part of a trim that a full sequencer accepts: deletes the rows before `kept`, and puts nothing.
Proposal DeleteRowsProposal(const ReplicaKeys& keys, const ReplicaRecord& record, const LogPosition& trim, Lsn kept);

// An entry of a group with the nodes that hold its payload.
struct HeldEntry {
  const SealedEntry* entry = nullptr;
  std::vector<NodeName> holders;  // none: no payload
};
Proposal AppendProposal(const ReplicaKeys& keys, const ReplicaRecord& own, const LogHead& head,
                        absl::Span<const HeldEntry> group);

// At most one node joins and one leaves at a time.
struct MemberChange {
  NodeName joins;   // none: nobody
  NodeName leaves;
};
// `record` with the change made, as the next configuration.
//
// Errors: kAlreadyExists it is made; kNotFound `leaves` is no replica; kFailedPrecondition it cannot be made now: `leaves` owns the
// log, is the last one, or too many of those that stay are drained; or there are kReplicasMax.
absl::StatusOr<ReplicaRecord> ChangedRecord(const ReplicaRecord& record, const MemberChange& change);
// The same for a replica that is to take no ownership any more, or again. A majority of them always may: whoever is left then can go
// on.
absl::StatusOr<ReplicaRecord> DrainedRecord(const ReplicaRecord& record, const NodeName& node, bool is_drained);

// What an answer shows of the rows that decide.
struct ShownRows {
  std::optional<ReplicaRecord> record;
  std::optional<LogHead> head;
  std::optional<LogRow> newest;  // of an append: the row at the LSN of its last entry
};
// Every proposal above reads `record` and `head`, an append also its last row. kDataLoss, kUnimplemented.
absl::StatusOr<ShownRows> RowsShownBy(const Decision& decision);

enum class AppendVerdict : uint8_t {
  kCommitted,      // by this proposal, or by an earlier sending of it
  kReconfigured,   // nothing but the configuration moved on: propose again under it [hard case A21]
  kNotCommitted,   // another owner came first; nothing of it is in the log, or ever will be
  kUnknown,        // another owner came first, and the rows that would tell are gone
};
// What an answer means for the group whose last entry is `newest`.
AppendVerdict JudgeAppend(const ReplicaRecord& own, const SealedEntry& newest, bool is_applied, const ShownRows& shown);

// The nodes of `replicas` that are among `holders`.
size_t CountHolders(const ReplicaRecord& record, const std::vector<NodeName>& holders);

// How far the log may be trimmed: the newest position that at least a majority of the replicas hold durably outside it
// [hard case A20], and, unless `force`, all of them and whoever is joining. `positions` has one for each node that told any; who is
// no replica only holds the log back: he may be gone tomorrow.
struct ReplicaPosition {
  NodeName node;
  LogPosition position;
};
LogPosition TrimTarget(const ReplicaRecord& record, std::vector<ReplicaPosition> positions, bool force);

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_REPLICA_PROPOSALS_H_
