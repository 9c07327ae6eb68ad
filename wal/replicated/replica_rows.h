// The rows that a replicated store keeps in its sequencer (wal/sequencer.h), and their bytes.
//
// Keys, below "/repotxn/<store id>/":
//
//   record           who may append: configuration, replicas, which of them are drained, owner, epoch
//   head             newest entry: LSN, epoch, chain
//   trim             newest entry whose row may be gone: LSN, chain. A row of its own: a trim must not look like a change of
//                    ownership to whoever compares `record` [hard case A23]
//   log/<lsn>        an entry, 16 hex digits, so that their order is that of the LSNs
//   position/<node>  what the node holds durably outside the log: LSN, chain [A20]
//   node/<node>      its addresses, while it lives; a hint
//   shared/...       consumers and settings (services/shared/shared_row.h)
//   format-level     the format level that every replica was raised to, in decimal; absent: unknown
//   claim            random bytes of the newest claim that wrote any, by which its sender recognizes it
//   barrier          written for nothing but to be told whether one may write
//
// Values are compared as bytes, so each has one encoding: fields of fixed width, little-endian, unused bytes zero, replicas in
// the order of their names.
//
//   record (296)  level 4 (1), replicas 4, configuration 8, epoch 8, drained 4 (bit i: replica i), reserved 12, owner 32,
//                 seven names of 32
//   head (40)     level 4 (1), reserved 4, LSN 8, epoch 8, chain 16
//   position (32) level 4 (1), reserved 4, LSN 8, chain 16; also `trim`
//   log           level 4 (1), holders 4, configuration 8, names of the nodes that hold its payload of 32 each, then the entry
//                 (wal/format/entry_codec.h)
//
// A larger level is kUnimplemented, everything else that is wrong kDataLoss.
//
// Values and pure functions. Thread-compatible.
#ifndef REPOTXN_WAL_REPLICA_ROWS_H_
#define REPOTXN_WAL_REPLICA_ROWS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/id128.h"
#include "wal/format/entry_codec.h"
#include "wal/log_state.h"
#include "wal/lsn.h"
#include "wal/node_name.h"

namespace repotxn::wal {

// An entry as the sequencer keeps it.
struct LogRow {
  uint64_t configuration = 0;     // that it was committed under
  std::vector<NodeName> holders;  // of its payload; none when it has none
  std::string entry;              // The header, the body and the dropped refs.

  friend bool operator==(const LogRow&, const LogRow&) = default;
};

class ReplicaKeys {
 public:
  explicit ReplicaKeys(const StoreId& store);

  std::string record() const { return prefix_ + "record"; }
  std::string head() const { return prefix_ + "head"; }
  std::string trim() const { return prefix_ + "trim"; }
  std::string claim() const { return prefix_ + "claim"; }
  std::string barrier() const { return prefix_ + "barrier"; }
  std::string format_level() const { return prefix_ + "format-level"; }
  std::string shared() const { return prefix_ + "shared/"; }
  std::string log(Lsn lsn) const;
  std::string position(const NodeName& node) const { return prefix_ + "position/" + node.text(); }
  std::string positions() const { return prefix_ + "position/"; }
  std::string node(const NodeName& node) const { return prefix_ + "node/" + node.text(); }
  std::string nodes() const { return prefix_ + "node/"; }

 private:
  std::string prefix_;
};

std::string EncodeRecord(const ReplicaRecord& record);
absl::StatusOr<ReplicaRecord> DecodeRecord(absl::string_view bytes);
std::string EncodeHead(const LogHead& head);
absl::StatusOr<LogHead> DecodeHead(absl::string_view bytes);
inline constexpr size_t kReplicaPositionBytes = 32;
std::string EncodeReplicaPosition(const LogPosition& position);
absl::StatusOr<LogPosition> DecodeReplicaPosition(absl::string_view bytes);
std::string EncodeLogRow(const LogRow& row);
absl::StatusOr<LogRow> DecodeLogRow(absl::string_view bytes);
// The same without a copy of the entry: a new row from `entry`.
std::string EncodeLogRow(uint64_t configuration, const std::vector<NodeName>& holders, const SealedEntry& entry);

// The header of a row's entry. Errors: as DecodeEntryHeader().
absl::StatusOr<EntryHeader> HeaderOfRow(const LogRow& row);

// The entry of a row, checked against what stands before it (rules 1 to 4 of wal/format/entry_codec.h).
//
// Errors: kDataLoss it does not continue `previous`, or is damaged; kUnimplemented a newer form.
absl::StatusOr<SealedEntry> EntryOfRow(const LogRow& row, const LogPosition& previous);

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_REPLICA_ROWS_H_
