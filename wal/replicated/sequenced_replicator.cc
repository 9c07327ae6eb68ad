// SequencedReplicator: ownership and the node's own log. Appending stands in sequenced_append.cc,
// pulling in sequenced_pull.cc, changes of the replicas in sequenced_members.cc.
#include "wal/replicated/sequenced_replicator.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "storage/base/check.h"
#include "storage/random.h"
#include "storage/status_macros.h"
#include "wal/format/era.h"
#include "wal/format/segment.h"
#include "wal/replicated/sequenced_turn.h"

namespace repotxn::wal {

using storage::MutexLock;

namespace {

// Room for an entry in the node's own log.
absl::Status ReserveFor(const SealedEntry& entry, LocalReplicator* local) {
  const int64_t bytes = EntryRecordBytes(static_cast<int64_t>(entry.body.size()),
                                         static_cast<int64_t>(entry.dropped.size()));
  absl::Status reserved = local->ReserveSpace(bytes);
  if (!absl::IsResourceExhausted(reserved)) return reserved;
  REPOTXN_RETURN_IF_ERROR(local->PrepareSpace());
  return local->ReserveSpace(bytes);
}

}  // namespace

SequencedReplicator::SequencedReplicator(Sequencer* sequencer, PayloadTransport* transport, PayloadStore* payloads,
                                         std::unique_ptr<LocalReplicator> local, Options options)
    : sequencer_(sequencer),
      transport_(transport),
      payloads_(payloads),
      local_(std::move(local)),
      options_(std::move(options)),
      keys_(options_.store),
      memory_(options_.memory) {}

SequencedReplicator::~SequencedReplicator() = default;

absl::StatusOr<LogTail> SequencedReplicator::Acquire() {
  REPOTXN_ASSIGN_OR_RETURN(LogTail tail, local_->Acquire());
  tail.epoch = 0;
  sizes_.Reset(tail.last);
  LogHistory history = RecoverHistory({tail.last, tail.chain});
  const MutexLock lock(&mutex_);
  history_ = std::move(history);
  if (const EpochStart* const newest = history_.StartOf(tail.last)) EnterEra(newest->epoch);
  head_ = LogHead{{tail.last, tail.chain}, 0};
  lost_ = absl::UnavailableError("this node does not own the store");
  return tail;
}

LogHistory SequencedReplicator::RecoverHistory(const LogPosition& end) {
  LogHistory history = options_.history;
  history.ForgetAfter(end.lsn);
  // Without a start to go on from, the entries may be from before the store had a cluster, which counts epochs anew.
  if (history.StartOf(history.end()) == nullptr && !options_.memory.record) return LogHistory::UnknownUpTo(end);
  const auto complete = [&]() -> absl::Status {
    if (history.end() == end.lsn) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const auto cursor, local_->FollowBytes(history.end().Next()));
    while (history.end() < end.lsn) {
      LogRow row;
      REPOTXN_ASSIGN_OR_RETURN(row.entry, cursor->Next());
      REPOTXN_ASSIGN_OR_RETURN(const EntryHeader header, HeaderOfRow(row));
      history.Append({header.lsn, header.chain}, header.epoch);
    }
    return absl::OkStatus();
  };
  // The log does not reach back that far if a release without histories has used it meanwhile.
  return complete().ok() ? history : LogHistory::UnknownUpTo(end);
}

void SequencedReplicator::EnterEra(uint64_t epoch) {
  if (EraOfEpoch(epoch) <= memory_.era) return;
  memory_.era = EraOfEpoch(epoch);
  memory_.epoch = std::max(memory_.epoch, epoch);
  if (options_.on_era) options_.on_era(memory_.era);
}

ReplicaMemory SequencedReplicator::memory() const {
  const MutexLock lock(&mutex_);
  return memory_;
}

uint64_t SequencedReplicator::newest_epoch() const {
  const MutexLock lock(&mutex_);
  return memory_.epoch;
}

LogHistory SequencedReplicator::history() const {
  const MutexLock lock(&mutex_);
  return history_;
}

void SequencedReplicator::NoteEpoch(uint64_t epoch) {
  const MutexLock lock(&mutex_);
  memory_.epoch = std::max(memory_.epoch, epoch);
  if (!is_owner_ || epoch <= record_->epoch) return;
  is_owner_ = false;
  lost_ = absl::UnavailableError("this node no longer owns the store");
}

absl::StatusOr<Decision> SequencedReplicator::Ask(const Proposal& proposal) {
  absl::StatusOr<Decision> decision =
      absl::UnavailableError("no request was sent to the sequencer (etcd)");
  for (int i = 0; i < options_.attempts_max && absl::IsUnavailable(decision.status()); ++i) {
    decision = sequencer_->Propose(proposal, options_.answer_timeout);
  }
  return decision;
}

absl::StatusOr<std::optional<ReplicaRecord>> SequencedReplicator::ReadRecord() {
  REPOTXN_ASSIGN_OR_RETURN(const auto rows, sequencer_->Read({keys_.record(), "", 0}, options_.answer_timeout));
  return NoteRecord(rows);
}

absl::StatusOr<std::optional<ReplicaRecord>> SequencedReplicator::NoteRecord(const std::vector<SequencerRow>& rows) {
  if (rows.empty()) return std::nullopt;
  REPOTXN_ASSIGN_OR_RETURN(ReplicaRecord record, DecodeRecord(rows.front().value));
  // An owner's record is what it compares: only its own ownership goes on there.
  if (Adopt(record)) return record;
  const MutexLock lock(&mutex_);
  if (!is_owner_) record_ = record;
  Remember(record);
  return record;
}

void SequencedReplicator::Remember(const ReplicaRecord& record) {
  const auto age = [](const ReplicaRecord& one) { return std::make_pair(one.configuration, one.epoch); };
  if (!memory_.record || age(*memory_.record) < age(record)) memory_.record = record;
  memory_.epoch = std::max(memory_.epoch, record.epoch);
}

absl::Status SequencedReplicator::Found(std::vector<NodeName> replicas, const LogPosition& start) {
  ReplicaRecord record;
  record.configuration = 1;
  std::sort(replicas.begin(), replicas.end());
  record.replicas = std::move(replicas);
  if (!record.HasReplica(options_.self)) {
    return absl::InvalidArgumentError("this node is not in the replica set");
  }
  REPOTXN_ASSIGN_OR_RETURN(const Decision decision, Ask(FoundProposal(keys_, record, LogHead{start, 0})));
  REPOTXN_ASSIGN_OR_RETURN(const ShownRows shown, RowsShownBy(decision));
  // Of two who found the same, each may take the rows for his own: they say the same.
  if (shown.record != record) return absl::AlreadyExistsError("cluster is already initialized");
  return absl::OkStatus();
}

absl::StatusOr<LogHead> SequencedReplicator::Claim(const ReplicaRecord& seen) {
  if (!seen.HasReplica(options_.self)) {
    return absl::FailedPreconditionError("this node is not a replica of the store");
  }
  if (seen.IsDrained(options_.self)) return absl::FailedPreconditionError("this node is drained");
  const SequencerRow mark{keys_.claim(), storage::NewId<TransactionId>(*storage::SystemRandom()).ToHex()};
  Proposal proposal = ClaimProposal(keys_, seen, options_.self);
  proposal.changes.push_back({mark.key, mark.value, ""});
  proposal.reads.push_back({mark.key, "", 0});
  REPOTXN_ASSIGN_OR_RETURN(Decision decision, Ask(proposal));
  if (decision.reads.size() != proposal.reads.size()) return absl::DataLossError("incomplete response from the sequencer (etcd)");
  const bool is_marked = decision.reads.back() == std::vector{mark};
  decision.reads.pop_back();
  REPOTXN_ASSIGN_OR_RETURN(const ShownRows shown, RowsShownBy(decision));
  const MutexLock lock(&mutex_);
  record_ = shown.record;
  if (record_) Remember(*record_);
  // Hand-overs, restores and the claims of older versions leave the mark as it is, so the record must match too.
  const bool was_applied = is_marked && shown.record && EncodeRecord(*shown.record) == proposal.changes.front().value;
  if (!decision.is_applied && !was_applied) return absl::AbortedError("log ownership changed concurrently");
  if (!shown.record || !shown.head) return absl::DataLossError("the etcd sequencer has no log head");
  claimed_ = shown;
  return *shown.head;
}

absl::StatusOr<LogTail> SequencedReplicator::Own() {
  const MutexLock lock(&mutex_);
  if (!claimed_) return absl::FailedPreconditionError("ownership was not claimed");
  const LogHead& end = *claimed_->head;
  if (head_.position.lsn < end.position.lsn) {
    return absl::FailedPreconditionError("this node's log is incomplete");
  }
  if (head_.position != end.position) {
    return absl::DataLossError("this node's log has diverged from the sequencer (etcd)");
  }
  const ShownRows claimed = *std::exchange(claimed_, std::nullopt);
  if (memory_.epoch > claimed.record->epoch) {
    return absl::AbortedError("log ownership changed concurrently");
  }
  // Our own claim, not what was read last: that may be older.
  record_ = claimed.record;
  head_ = *claimed.head;
  EnterEra(record_->epoch);
  unknown_.clear();  // they are among what was pulled, or never will be
  is_owner_ = true;
  lost_ = absl::OkStatus();
  return LogTail{head_.position.lsn, head_.position.chain, record_->epoch};
}

absl::Status SequencedReplicator::CheckOwnership() {
  const auto own = Ownership();
  if (!own.ok()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<ReplicaRecord> shown, ReadRecord());
  if (shown && shown->epoch > own->first.epoch) Lose(absl::UnavailableError("this node no longer owns the store"));
  return absl::OkStatus();
}

void SequencedReplicator::Lose(const absl::Status& why) {
  const MutexLock lock(&mutex_);
  if (!is_owner_) return;
  REPOTXN_PROBE("wal.ownership_lost");
  is_owner_ = false;
  lost_ = why;
}

absl::StatusOr<std::pair<ReplicaRecord, LogHead>> SequencedReplicator::Ownership() const {
  const MutexLock lock(&mutex_);
  if (!is_owner_) return lost_;
  return std::make_pair(*record_, head_);
}

absl::Status SequencedReplicator::HandOver(const NodeName& to) {
  const Turn turn(this);
  REPOTXN_ASSIGN_OR_RETURN(const auto own, Ownership());
  if (!to.IsNone() && !own.first.HasReplica(to)) return absl::InvalidArgumentError("no such replica");
  if (own.first.IsDrained(to)) return absl::FailedPreconditionError("target replica is drained");
  // Whatever becomes of the proposal: nothing is appended under an epoch that may be over.
  Lose(absl::UnavailableError("ownership is being transferred"));
  REPOTXN_ASSIGN_OR_RETURN(const Decision decision, Ask(HandOverProposal(keys_, own.first, own.second, to)));
  REPOTXN_ASSIGN_OR_RETURN(const ShownRows shown, RowsShownBy(decision));
  const MutexLock lock(&mutex_);
  record_ = shown.record;
  // `to` must not be told to go on: the sequencer may have been restored from a backup.
  if (!record_ || record_->owner != to) {
    return absl::AbortedError("the etcd sequencer and this node disagree about the log owner");
  }
  return absl::OkStatus();
}

absl::StatusOr<LogPosition> SequencedReplicator::ReadTrim() {
  REPOTXN_ASSIGN_OR_RETURN(const auto rows, sequencer_->Read({keys_.trim(), "", 0}, options_.answer_timeout));
  if (rows.empty()) return LogPosition();
  REPOTXN_ASSIGN_OR_RETURN(const LogPosition trim, DecodeReplicaPosition(rows.front().value));
  sizes_.DropUpTo(trim.lsn);
  return trim;
}

absl::StatusOr<Lsn> SequencedReplicator::TrimRows(bool force) {
  REPOTXN_ASSIGN_OR_RETURN(const auto own, Ownership());
  REPOTXN_ASSIGN_OR_RETURN(std::vector<ReplicaPosition> positions, ReadPositions());
  REPOTXN_ASSIGN_OR_RETURN(const LogPosition from, ReadTrim());
  if (TrimTarget(own.first, positions, force).lsn <= from.lsn) return from.lsn;
  REPOTXN_ASSIGN_OR_RETURN(positions, WithoutDiverged(own.first, from.lsn, std::move(positions)));
  const LogPosition target = TrimTarget(own.first, std::move(positions), force);
  if (target.lsn <= from.lsn) return from.lsn;
  LogPosition trim = from;
  while (trim.lsn < target.lsn) {
    if (trim.lsn > from.lsn) PauseBetweenTrimSteps();
    REPOTXN_ASSIGN_OR_RETURN(const LogPosition step, NextTrimStep(trim.lsn, target));
    // Not applied: somebody else trims, or owns, or trims are held. Nothing is lost but this round.
    REPOTXN_ASSIGN_OR_RETURN(const Decision decision, AskToTrim(TrimProposal(keys_, own.first, trim, step)));
    if (!decision.is_applied) break;
    sizes_.DropUpTo(step.lsn);
    trim = step;
  }
  return trim.lsn;
}

absl::Status SequencedReplicator::ReportPosition(const LogPosition& applied) {
  Proposal proposal;
  proposal.changes = {{keys_.position(options_.self), EncodeReplicaPosition(applied), ""}};
  return Ask(proposal).status();
}

absl::Status SequencedReplicator::ReadBarrier() {
  REPOTXN_ASSIGN_OR_RETURN(const auto own, Ownership());
  // A write: who was fenced learns it, whatever a read would have shown.
  Proposal proposal;
  proposal.expectations = {{keys_.record(), EncodeRecord(own.first)}};
  proposal.changes = {{keys_.barrier(), own.first.owner.text(), ""}};
  REPOTXN_ASSIGN_OR_RETURN(const Decision decision, Ask(proposal));
  if (decision.is_applied) return absl::OkStatus();
  // It may have new replicas only.
  REPOTXN_RETURN_IF_ERROR(ReadRecord().status());
  const auto now = record();
  if (is_owner() && now->epoch == own.first.epoch && now->configuration > own.first.configuration) return ReadBarrier();
  return absl::UnavailableError("this node no longer owns the store");
}

absl::StatusOr<Lsn> SequencedReplicator::ConfirmHead() {
  const Lsn known = head().position.lsn;
  // Only a proposal is ordered with the appends. A plain read may be old.
  Proposal proposal;
  proposal.changes = {{keys_.barrier(), options_.self.text(), ""}};
  proposal.reads = {{keys_.head(), "", 0}};
  const absl::StatusOr<Decision> decision = Ask(proposal);
  if (!decision.ok()) return absl::UnavailableError(decision.status().message());
  if (decision->reads.empty() || decision->reads.front().empty()) return absl::UnavailableError("cluster is not initialized yet");
  REPOTXN_ASSIGN_OR_RETURN(const LogHead shown, DecodeHead(decision->reads.front().front().value));
  if (shown.position.lsn < known) return absl::UnavailableError("the sequencer (etcd) has lost entries");
  return shown.position.lsn;
}

bool SequencedReplicator::is_owner() const {
  const MutexLock lock(&mutex_);
  return is_owner_;
}
absl::Status SequencedReplicator::lost_because() const {
  const MutexLock lock(&mutex_);
  return lost_;
}
std::optional<ReplicaRecord> SequencedReplicator::record() const {
  const MutexLock lock(&mutex_);
  return record_;
}
LogHead SequencedReplicator::head() const {
  const MutexLock lock(&mutex_);
  return head_;
}

absl::Status SequencedReplicator::Release() {
  REPOTXN_RETURN_IF_ERROR(WriteWaiting());
  Lose(absl::UnavailableError("store is closed"));
  return local_->Release();
}

// The node's own log.

void SequencedReplicator::TakeCommitted(std::vector<SealedEntry> entries, uint64_t epoch) {
  for (const SealedEntry& entry : entries) sizes_.Append({entry.lsn, entry.chain}, entry.size());
  const MutexLock lock(&mutex_);
  for (SealedEntry& entry : entries) {
    REPOTXN_DCHECK(entry.lsn == head_.position.lsn.Next());  // S1
    head_ = LogHead{{entry.lsn, entry.chain}, epoch};
    history_.Append(head_.position, entry.epoch);
    EnterEra(entry.epoch);
    waiting_bytes_ += entry.size();
    waiting_.push_back(std::move(entry));
  }
}

absl::Status SequencedReplicator::WriteWaiting() {
  const MutexLock writing(&local_mutex_);
  std::vector<SealedEntry> entries;
  {
    const MutexLock lock(&mutex_);
    entries.swap(waiting_);
    waiting_bytes_ = 0;
  }
  absl::Status reserved;
  auto next = entries.begin();
  while (next != entries.end() && (reserved = ReserveFor(*next, local_.get())).ok()) ++next;
  if (next != entries.end()) {
    // On they wait, before what came meanwhile: the log has no gaps.
    const MutexLock lock(&mutex_);
    for (auto entry = next; entry != entries.end(); ++entry) waiting_bytes_ += entry->size();
    waiting_.insert(waiting_.begin(), std::make_move_iterator(next), std::make_move_iterator(entries.end()));
    entries.erase(next, entries.end());
  }
  if (entries.empty()) return reserved;
  absl::Status status;
  const AppendOutcome outcome = local_->Append(std::move(entries))->Wait(&status);
  return outcome == AppendOutcome::kCommitted ? reserved : status;
}

absl::Status SequencedReplicator::ReserveSpace(int64_t bytes) {
  const MutexLock lock(&mutex_);
  if (!is_owner_) return lost_;
  if (bytes > kReplicatedGroupBytesMax) return absl::ResourceExhaustedError("log record is too large");
  // The local log gets the entry only after the commit, when it is too late to refuse it.
  REPOTXN_RETURN_IF_ERROR(local_->CheckRecordSize(bytes));
  if (waiting_bytes_ > options_.waiting_bytes_max) {
    return absl::ResourceExhaustedError("this node's log lags behind the sequencer (etcd)");
  }
  return absl::OkStatus();
}

absl::Status SequencedReplicator::PrepareSpace() {
  REPOTXN_RETURN_IF_ERROR(WriteWaiting());
  return local_->PrepareSpace();
}

bool SequencedReplicator::HasSpareSpace() const {
  {
    const MutexLock lock(&mutex_);
    if (waiting_bytes_ > options_.waiting_bytes_max / 2) return false;
  }
  return local_->HasSpareSpace();
}

absl::Status SequencedReplicator::Applied(Lsn lsn) { return local_->Applied(lsn); }

absl::StatusOr<Resolution> SequencedReplicator::Resolve(const TransactionId& id) {
  {
    const MutexLock lock(&mutex_);
    if (unknown_.contains(id)) return Resolution{ProposalState::kUnknown, Lsn::Zero()};
  }
  REPOTXN_RETURN_IF_ERROR(WriteWaiting());
  return local_->Resolve(id);
}

// Reads the node's own log, which gets first what still waits for it.
class SequencedReplicator::Cursor : public EntryCursor {
 public:
  Cursor(SequencedReplicator* replicator, std::unique_ptr<EntryCursor> local)
      : replicator_(replicator), local_(std::move(local)) {}
  absl::StatusOr<DecodedEntry> Next() override {
    absl::StatusOr<DecodedEntry> entry = local_->Next();
    if (!absl::IsOutOfRange(entry.status())) return entry;
    REPOTXN_RETURN_IF_ERROR(replicator_->WriteWaiting());
    return local_->Next();
  }

 private:
  SequencedReplicator* const replicator_;
  const std::unique_ptr<EntryCursor> local_;
};

absl::StatusOr<std::unique_ptr<EntryCursor>> SequencedReplicator::Follow(Lsn from) {
  REPOTXN_ASSIGN_OR_RETURN(auto local, local_->Follow(from));
  return std::unique_ptr<EntryCursor>(std::make_unique<Cursor>(this, std::move(local)));
}

}  // namespace repotxn::wal
