// SequencedReplicator: puts the rows again that a sequencer lacks which was restored from a backup.
//
// Steps
//   0  If the plan trims many rows, most of them go first, in the steps of an ordinary trim.
//        Die here: the rows are those of the backup, trimmed further.
//   1  One proposal reopens the rows (wal/replicated/restore_plan.h): this node owns them under an epoch that nobody has heard of.
//        Die here: the head is that of the backup, or newer, and all before it is there or trimmed.
//   2  The entries behind it come from this node's log, group by group, as if they were appended for the first time.
//        Die here: the head is an entry of the log, with all before it. Called again, it goes on from there.
// At no time do the rows show anything else than a beginning of the log, so that a node that follows meanwhile is right.
#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "storage/status_macros.h"
#include "wal/replicated/sequenced_replicator.h"

namespace repotxn::wal {
namespace {

// Cuts the entries of a log into groups that one proposal takes.
class Groups {
 public:
  Groups(std::unique_ptr<EntryBytesCursor> cursor, const LogPosition& behind) : cursor_(std::move(cursor)), last_(behind) {}

  // Entries up to `end`, at least one.
  absl::StatusOr<std::vector<SealedEntry>> Next(Lsn end) {
    std::vector<SealedEntry> group;
    int64_t bytes = 0;
    while (group.size() < static_cast<size_t>(kReplicatedGroupEntriesMax)) {
      if (!waiting_ && last_.lsn < end) REPOTXN_RETURN_IF_ERROR(Read());
      if (!waiting_ || (!group.empty() && bytes + waiting_->size() > kReplicatedGroupBytesMax)) break;
      bytes += waiting_->size();
      group.push_back(*std::exchange(waiting_, std::nullopt));
    }
    return group;
  }

 private:
  absl::Status Read() {
    LogRow row;
    REPOTXN_ASSIGN_OR_RETURN(row.entry, cursor_->Next());
    REPOTXN_ASSIGN_OR_RETURN(waiting_, EntryOfRow(row, last_));
    last_ = {waiting_->lsn, waiting_->chain};
    return absl::OkStatus();
  }

  const std::unique_ptr<EntryBytesCursor> cursor_;
  LogPosition last_;  // that was read
  std::optional<SealedEntry> waiting_;
};

}  // namespace

absl::StatusOr<DecidingRows> SequencedReplicator::ReadRows() {
  DecidingRows rows;
  const std::vector<KeyRange> ranges = {{keys_.record(), "", 0}, {keys_.head(), "", 0}, {keys_.trim(), "", 0}};
  REPOTXN_ASSIGN_OR_RETURN(const auto reads, sequencer_->ReadMany(ranges, options_.answer_timeout));
  REPOTXN_ASSIGN_OR_RETURN(rows.record, NoteRecord(reads[0]));
  const std::vector<SequencerRow>& head = reads[1];
  if (!head.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(rows.head, DecodeHead(head.front().value));
  }
  const std::vector<SequencerRow>& trim = reads[2];
  if (!trim.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(rows.trim, DecodeReplicaPosition(trim.front().value));
  }
  return rows;
}

absl::StatusOr<std::vector<LogRow>> SequencedReplicator::ReadEntries(Lsn from, int limit) {
  std::vector<LogRow> rows;
  while (true) {
    const int count = RowsToRead(limit);
    REPOTXN_ASSIGN_OR_RETURN(const Page page, ReadPage(from, count));
    for (const SequencerRow& row : page.rows) {
      REPOTXN_ASSIGN_OR_RETURN(rows.emplace_back(), DecodeLogRow(row.value));
    }
    from = std::max(Lsn(from.value() + static_cast<uint64_t>(count)), page.trim.Next());
    if ((limit > 0 && !rows.empty()) || from > page.head) break;
  }
  return rows;
}

ComparedLog SequencedReplicator::RowsAsLog(const DecidingRows& rows) {
  const auto chain_at = [this](Lsn lsn) -> absl::StatusOr<ChainChecksum> {
    REPOTXN_ASSIGN_OR_RETURN(const auto found, sequencer_->Read({keys_.log(lsn), "", 0}, options_.answer_timeout));
    if (found.empty()) return absl::DataLossError(absl::StrCat("the etcd sequencer has no entry at LSN ", lsn.value()));
    REPOTXN_ASSIGN_OR_RETURN(const LogRow row, DecodeLogRow(found.front().value));
    REPOTXN_ASSIGN_OR_RETURN(const EntryHeader header, HeaderOfRow(row));
    return header.chain;
  };
  const LogPosition end = rows.head ? rows.head->position : LogPosition();
  return {"etcd as the sequencer", rows.trim.value_or(LogPosition()), end, chain_at};
}

ReplicaView SequencedReplicator::View() const {
  ReplicaView view;
  view.behind = local_->retained_behind();
  const storage::MutexLock lock(&mutex_);
  view.committed = head_.position;
  view.record = memory_.record;
  view.epoch = std::max(head_.epoch, memory_.epoch);
  return view;
}

absl::StatusOr<std::unique_ptr<EntryBytesCursor>> SequencedReplicator::FollowBytes(Lsn from) {
  REPOTXN_RETURN_IF_ERROR(WriteWaiting());
  return local_->FollowBytes(from);
}

absl::StatusOr<ChainChecksum> SequencedReplicator::ChainAt(Lsn lsn) {
  REPOTXN_ASSIGN_OR_RETURN(const auto cursor, FollowBytes(lsn));
  LogRow row;
  REPOTXN_ASSIGN_OR_RETURN(row.entry, cursor->Next());
  REPOTXN_ASSIGN_OR_RETURN(const EntryHeader header, HeaderOfRow(row));
  return header.chain;
}

absl::Status SequencedReplicator::Restore(const DecidingRows& seen, const RestorePlan& plan) {
  REPOTXN_RETURN_IF_ERROR(WriteWaiting());
  DecidingRows trimmed = seen;
  REPOTXN_RETURN_IF_ERROR(TrimBeforeRestore(plan, &trimmed));
  REPOTXN_ASSIGN_OR_RETURN(const Decision decision, Ask(ReopenProposal(keys_, trimmed, plan)));
  REPOTXN_ASSIGN_OR_RETURN(const ShownRows reopened, RowsShownBy(decision));
  // Sent twice, it was applied by the first sending.
  if (reopened.record != plan.record) return absl::AbortedError("the etcd sequencer rows changed concurrently");
  LogHead last = plan.head;
  const Lsn end = head().position.lsn;
  if (last.position.lsn >= end) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(auto cursor, local_->FollowBytes(last.position.lsn.Next()));
  Groups groups(std::move(cursor), last.position);
  while (last.position.lsn < end) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<SealedEntry> group, groups.Next(end));
    std::vector<HeldEntry> held;
    // Who has acknowledged their payload is not known any more: every replica is asked for it.
    for (const SealedEntry& entry : group) held.push_back({&entry, {}});
    REPOTXN_ASSIGN_OR_RETURN(const Decision put, Ask(AppendProposal(keys_, plan.record, last, held)));
    REPOTXN_ASSIGN_OR_RETURN(const ShownRows shown, RowsShownBy(put));
    if (JudgeAppend(plan.record, group.back(), put.is_applied, shown) != AppendVerdict::kCommitted) {
      return absl::AbortedError("the etcd sequencer rows changed concurrently");
    }
    last = LogHead{{group.back().lsn, group.back().chain}, plan.record.epoch};
  }
  return absl::OkStatus();
}

}  // namespace repotxn::wal
