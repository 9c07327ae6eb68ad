#include "wal/replicated/replica_proposals.h"

#include <algorithm>
#include <utility>

#include "absl/status/status.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::wal {
namespace {

void ReadRecordAndHead(const ReplicaKeys& keys, Proposal* proposal) {
  proposal->reads.push_back({keys.record(), "", 0});
  proposal->reads.push_back({keys.head(), "", 0});
}

}  // namespace

Proposal FoundProposal(const ReplicaKeys& keys, const ReplicaRecord& record, const LogHead& start) {
  Proposal proposal;
  proposal.expectations = {{keys.record(), std::nullopt}, {keys.head(), std::nullopt}};
  proposal.changes = {{keys.record(), EncodeRecord(record), ""},
                      {keys.head(), EncodeHead(start), ""},
                      {keys.trim(), EncodeReplicaPosition(start.position), ""}};
  ReadRecordAndHead(keys, &proposal);
  return proposal;
}

Proposal ClaimProposal(const ReplicaKeys& keys, const ReplicaRecord& seen, const NodeName& self) {
  REPOTXN_DCHECK(seen.HasReplica(self));
  ReplicaRecord claimed = seen;
  claimed.owner = self;
  ++claimed.epoch;
  Proposal proposal;
  proposal.expectations = {{keys.record(), EncodeRecord(seen)}};
  proposal.changes = {{keys.record(), EncodeRecord(claimed), ""}};
  ReadRecordAndHead(keys, &proposal);
  return proposal;
}

Proposal HandOverProposal(const ReplicaKeys& keys, const ReplicaRecord& own, const LogHead& head, const NodeName& to) {
  REPOTXN_DCHECK(to.IsNone() || own.HasReplica(to));
  ReplicaRecord next = own;
  next.owner = to;
  ++next.epoch;
  Proposal proposal;
  proposal.expectations = {{keys.record(), EncodeRecord(own)}, {keys.head(), EncodeHead(head)}};
  proposal.changes = {{keys.record(), EncodeRecord(next), ""}};
  ReadRecordAndHead(keys, &proposal);
  return proposal;
}

Proposal ChangeProposal(const ReplicaKeys& keys, const ReplicaRecord& own, const LogHead& head, const LogPosition& trim,
                        const ReplicaRecord& next) {
  REPOTXN_DCHECK(next.configuration == own.configuration + 1 && next.owner == own.owner && next.epoch == own.epoch);
  Proposal proposal;
  proposal.expectations = {{keys.record(), EncodeRecord(own)}};
  if (!REPOTXN_PLANT("wal.change_without_head")) proposal.expectations.push_back({keys.head(), EncodeHead(head)});
  if (!REPOTXN_PLANT("wal.change_without_trim")) {
    proposal.expectations.push_back({keys.trim(), EncodeReplicaPosition(trim)});
  }
  proposal.changes = {{keys.record(), EncodeRecord(next), ""}};
  for (const NodeName& node : own.replicas) {
    if (!next.HasReplica(node)) proposal.changes.push_back({keys.position(node), std::nullopt, ""});
  }
  ReadRecordAndHead(keys, &proposal);
  return proposal;
}

Proposal TrimProposal(const ReplicaKeys& keys, const ReplicaRecord& own, const LogPosition& from,
                      const LogPosition& to) {
  REPOTXN_DCHECK(from.lsn <= to.lsn);
  Proposal proposal;
  proposal.expectations = {{keys.record(), EncodeRecord(own)}, {keys.trim(), EncodeReplicaPosition(from)}};
  proposal.changes = {{keys.trim(), EncodeReplicaPosition(to), ""},
                      // A trim in a full sequencer leaves the row of `from`.
                      {keys.log(from.lsn), std::nullopt, keys.log(to.lsn.Next())}};
  ReadRecordAndHead(keys, &proposal);
  return proposal;
}

Proposal DeleteRowsProposal(const ReplicaKeys& keys, const ReplicaRecord& record, const LogPosition& trim, Lsn kept) {
  REPOTXN_DCHECK(trim.lsn < kept);
  Proposal proposal;
  proposal.expectations = {{keys.record(), EncodeRecord(record)}, {keys.trim(), EncodeReplicaPosition(trim)}};
  proposal.changes = {{keys.log(trim.lsn), std::nullopt, keys.log(kept)}};
  return proposal;
}

Proposal AppendProposal(const ReplicaKeys& keys, const ReplicaRecord& own, const LogHead& head,
                        absl::Span<const HeldEntry> group) {
  REPOTXN_DCHECK(!group.empty() && group.front().entry->lsn == head.position.lsn.Next());
  const SealedEntry& newest = *group.back().entry;
  Proposal proposal;
  // No entry can stand behind the head, so its row need not be compared: `head` moves only together with them.
  proposal.expectations = {{keys.record(), EncodeRecord(own)}, {keys.head(), EncodeHead(head)}};
  for (const HeldEntry& held : group) {
    REPOTXN_DCHECK(held.holders.empty() || CountHolders(own, held.holders) >= own.majority());
    proposal.changes.push_back(
        {keys.log(held.entry->lsn), EncodeLogRow(own.configuration, held.holders, *held.entry), ""});
  }
  proposal.changes.push_back({keys.head(), EncodeHead({{newest.lsn, newest.chain}, own.epoch}), ""});
  ReadRecordAndHead(keys, &proposal);
  proposal.reads.push_back({keys.log(newest.lsn), "", 0});
  return proposal;
}

namespace {

absl::StatusOr<ReplicaRecord> NextConfiguration(ReplicaRecord record) {
  if (record.replicas.size() - record.drained.size() < record.majority()) {
    return absl::FailedPreconditionError("too few undrained nodes would remain: undrain another node first");
  }
  ++record.configuration;
  return record;
}

void InsertSorted(const NodeName& node, std::vector<NodeName>* nodes) {
  nodes->insert(std::upper_bound(nodes->begin(), nodes->end(), node), node);
}

}  // namespace

absl::StatusOr<ReplicaRecord> ChangedRecord(const ReplicaRecord& record, const MemberChange& change) {
  const bool has_joined = change.joins.IsNone() || record.HasReplica(change.joins);
  const bool has_left = change.leaves.IsNone() || !record.HasReplica(change.leaves);
  if (has_joined && has_left && !change.joins.IsNone()) return absl::AlreadyExistsError("node is already a member");
  if (has_left && !change.leaves.IsNone()) {
    return absl::NotFoundError("node is not a member of the cluster");
  }
  if (change.leaves == record.owner && !record.owner.IsNone()) {
    return absl::FailedPreconditionError(
        "cannot remove the node that owns the log: transfer ownership first");
  }
  ReplicaRecord next = record;
  std::erase(next.replicas, change.leaves);
  std::erase(next.drained, change.leaves);
  if (!has_joined) InsertSorted(change.joins, &next.replicas);
  if (next.replicas.empty()) return absl::FailedPreconditionError("cannot remove the last member");
  if (next.replicas.size() > kReplicasMax) {
    return absl::FailedPreconditionError("too many members: expected at most 7");
  }
  return NextConfiguration(std::move(next));
}

absl::StatusOr<ReplicaRecord> DrainedRecord(const ReplicaRecord& record, const NodeName& node, bool is_drained) {
  if (!record.HasReplica(node)) return absl::NotFoundError("node is not a member of the cluster");
  if (record.IsDrained(node) == is_drained) {
    return absl::AlreadyExistsError("node is already in the requested drain state");
  }
  if (is_drained && node == record.owner) {
    return absl::FailedPreconditionError(
        "cannot drain the node that owns the log: transfer ownership first");
  }
  ReplicaRecord next = record;
  std::erase(next.drained, node);
  if (is_drained) InsertSorted(node, &next.drained);
  return NextConfiguration(std::move(next));
}

absl::StatusOr<ShownRows> RowsShownBy(const Decision& decision) {
  if (decision.reads.size() < 2) {
    return absl::DataLossError("incomplete response from the sequencer (etcd)");
  }
  ShownRows shown;
  if (!decision.reads[0].empty()) {
    REPOTXN_ASSIGN_OR_RETURN(shown.record, DecodeRecord(decision.reads[0].front().value));
  }
  if (!decision.reads[1].empty()) {
    REPOTXN_ASSIGN_OR_RETURN(shown.head, DecodeHead(decision.reads[1].front().value));
  }
  if (decision.reads.size() > 2 && !decision.reads[2].empty()) {
    REPOTXN_ASSIGN_OR_RETURN(shown.newest, DecodeLogRow(decision.reads[2].front().value));
  }
  return shown;
}

AppendVerdict JudgeAppend(const ReplicaRecord& own, const SealedEntry& newest, bool is_applied, const ShownRows& shown) {
  if (is_applied) return AppendVerdict::kCommitted;
  if (shown.newest) {
    // The chain of the last entry stands for the whole group. A row that is another one's has taken the place for ever.
    const absl::string_view bytes(shown.newest->entry);
    const auto header = DecodeEntryHeader(bytes.substr(0, static_cast<size_t>(kEntryHeaderBytes)));
    return header.ok() && header->chain == newest.chain ? AppendVerdict::kCommitted : AppendVerdict::kNotCommitted;
  }
  if (!shown.record || !shown.head) return AppendVerdict::kUnknown;
  // The log ends before our last entry: no sending of it was applied. Otherwise its row was there, and is trimmed.
  const bool is_absent = shown.head->position.lsn < newest.lsn;
  if (shown.record->owner == own.owner && shown.record->epoch == own.epoch) {
    const bool is_reconfigured = is_absent && shown.record->configuration > own.configuration;
    return is_reconfigured ? AppendVerdict::kReconfigured : AppendVerdict::kUnknown;
  }
  // Fenced: `record` never again is what the proposal expects.
  return is_absent ? AppendVerdict::kNotCommitted : AppendVerdict::kUnknown;
}

size_t CountHolders(const ReplicaRecord& record, const std::vector<NodeName>& holders) {
  return static_cast<size_t>(std::count_if(record.replicas.begin(), record.replicas.end(), [&](const NodeName& node) {
    return std::find(holders.begin(), holders.end(), node) != holders.end();
  }));
}

LogPosition TrimTarget(const ReplicaRecord& record, std::vector<ReplicaPosition> positions, bool force) {
  const auto joining = std::stable_partition(positions.begin(), positions.end(), [&](const ReplicaPosition& told) {
    return record.HasReplica(told.node) || REPOTXN_PLANT("wal.trim_counts_joining");
  });
  const std::vector<ReplicaPosition> held_back(joining, positions.end());
  positions.erase(joining, positions.end());
  const size_t wanted = force ? record.majority() : record.replicas.size();
  if (positions.size() < wanted) return {};
  std::sort(positions.begin(), positions.end(), [](const ReplicaPosition& a, const ReplicaPosition& b) {
    return a.position.lsn > b.position.lsn;
  });
  LogPosition target = positions[wanted - 1].position;
  for (const ReplicaPosition& told : held_back) {
    if (!force && told.position.lsn < target.lsn) target = told.position;
  }
  return target;
}

}  // namespace repotxn::wal
