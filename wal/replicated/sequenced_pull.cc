// SequencedReplicator: committed entries and their payload, brought here one after the other.
#include <algorithm>
#include <utility>

#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "wal/format/manifest_codec.h"
#include "wal/replicated/sequenced_replicator.h"

namespace repotxn::wal {

using storage::MutexLock;

std::vector<NodeName> SequencedReplicator::AskedFor(const std::vector<NodeName>& holders) const {
  std::vector<NodeName> asked = holders;
  const MutexLock lock(&mutex_);
  for (const NodeName& node : record_ ? record_->replicas : std::vector<NodeName>()) {
    if (std::find(asked.begin(), asked.end(), node) == asked.end()) asked.push_back(node);
  }
  std::erase(asked, options_.self);
  return asked;
}

absl::Status SequencedReplicator::AskForRecord() {
  // A write: what follows from it may be that payload is lost.
  Proposal proposal;
  proposal.changes = {{keys_.barrier(), options_.self.text(), ""}};
  proposal.reads = {{keys_.record(), "", 0}, {keys_.head(), "", 0}};
  REPOTXN_ASSIGN_OR_RETURN(const Decision decision, Ask(proposal));
  REPOTXN_ASSIGN_OR_RETURN(const ShownRows shown, RowsShownBy(decision));
  const MutexLock lock(&mutex_);
  if (!is_owner_) record_ = shown.record;
  return absl::OkStatus();
}

absl::StatusOr<DecodedEntry> SequencedReplicator::Bring(const LogRow& row, const SealedEntry& entry) {
  REPOTXN_ASSIGN_OR_RETURN(
      const EntryHeader header,
      DecodeEntryHeader(absl::string_view(entry.header.data(), entry.header.size())));
  std::string body_from_payload;
  absl::string_view body(entry.body);
  if (header.body_is_payload) {
    PayloadFile file;
    file.index = header.payload_index;
    file.size = header.payload_size;
    file.sha256.assign(reinterpret_cast<const char*>(header.body_sha256.data()), header.body_sha256.size());
    REPOTXN_RETURN_IF_ERROR(transport_->Fetch(entry.transaction_id, {file}, AskedFor(row.holders), options_.fetch_timeout));
    REPOTXN_ASSIGN_OR_RETURN(body_from_payload, payloads_->Read(entry.transaction_id, file));
    body = body_from_payload;
  }
  REPOTXN_ASSIGN_OR_RETURN(DecodedEntry decoded, DecodeEntry(header, body, entry.dropped));
  if (options_.before_taking) REPOTXN_RETURN_IF_ERROR(options_.before_taking(decoded.manifest));
  if (options_.before_taking_level) REPOTXN_RETURN_IF_ERROR(options_.before_taking_level(decoded.format_level));
  const std::vector<PayloadFile> files = PayloadFilesOf(decoded.manifest);
  if (!files.empty()) {
    REPOTXN_RETURN_IF_ERROR(transport_->Fetch(entry.transaction_id, files, AskedFor(row.holders), options_.fetch_timeout));
  }
  return decoded;
}

absl::Status SequencedReplicator::BringPayload(const DecodedEntry& entry) {
  const std::vector<PayloadFile> files = PayloadFilesOf(entry.manifest);
  if (files.empty()) return absl::OkStatus();
  if (!record()) IgnoreBecause(ReadRecord().status(), "then only this node is asked");
  return transport_->Fetch(entry.transaction_id, files, AskedFor({}), options_.fetch_timeout);
}

int SequencedReplicator::RowsToRead(int wanted) const {
  const MutexLock lock(&mutex_);
  return read_sizer_.RowsToRead(wanted);
}

absl::StatusOr<SequencedReplicator::Page> SequencedReplicator::ReadPage(Lsn from, int count) {
  REPOTXN_DCHECK(count > 0);
  const Lsn end(from.value() + std::min(static_cast<uint64_t>(count), Lsn::Max().value() - from.value()));
  auto reads = sequencer_->ReadMany({{keys_.log(from), keys_.log(end), 0}, {keys_.trim(), "", 0}, {keys_.head(), "", 0}},
                                    options_.answer_timeout);
  int64_t bytes = 0;
  for (size_t i = 0; reads.ok() && i < reads->front().size(); ++i) bytes += std::ssize(reads->front()[i].value);
  {
    const MutexLock lock(&mutex_);
    reads.ok() ? read_sizer_.NoteAnswer(std::ssize(reads->front()), bytes) : read_sizer_.NoteFailure();
  }
  REPOTXN_RETURN_IF_ERROR(reads.status());
  Page page{std::move(reads->front()), {}, {}};
  if (const std::vector<SequencerRow>& rows = (*reads)[1]; !rows.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(const LogPosition trim, DecodeReplicaPosition(rows.front().value));
    page.trim = trim.lsn;
    sizes_.DropUpTo(trim.lsn);
  }
  if (const std::vector<SequencerRow>& rows = (*reads)[2]; !rows.empty()) {
    // Entries are checked by their chain, so a damaged head need not keep a node from following.
    page.head = DecodeHead(rows.front().value).value_or(LogHead()).position.lsn;
  }
  return page;
}

absl::StatusOr<std::optional<SequencerRow>> SequencedReplicator::FirstRowFrom(Lsn from) {
  REPOTXN_ASSIGN_OR_RETURN(auto rows, sequencer_->Read({keys_.log(from), "", 0}, options_.answer_timeout));
  if (rows.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(rows, sequencer_->Read({keys_.log(from), keys_.log(Lsn::Max()), 1}, options_.answer_timeout));
  }
  if (rows.empty()) return std::nullopt;
  return std::move(rows.front());
}

absl::StatusOr<std::vector<DecodedEntry>> SequencedReplicator::BringBehind(LogPosition behind, int entries_max,
                                                                            const Take& take) {
  const Lsn next = behind.lsn.Next();
  REPOTXN_ASSIGN_OR_RETURN(const Page page, ReadPage(next, RowsToRead(entries_max)));
  {
    const MutexLock lock(&mutex_);
    pulled_head_ = page.head;
  }
  if (!page.rows.empty() && page.rows.front().key == keys_.log(next)) return BringRows(page.rows, behind, take);
  if (page.trim >= next) return absl::OutOfRangeError("entries that this node needs have been trimmed from the log");
  bool has_gap = !page.rows.empty();
  if (!has_gap && page.head >= next) {
    // A sequencer that reads one range after the other may have got the entry just now.
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<SequencerRow> first, FirstRowFrom(next));
    has_gap = first && first->key != keys_.log(next);
  }
  // Rows are written in order, so the missing ones were removed while the sequencer was too full to record the trim.
  if (has_gap) return absl::OutOfRangeError("entries that this node needs have been removed from the log");
  return std::vector<DecodedEntry>();
}

uint64_t SequencedReplicator::entries_behind() const {
  const MutexLock lock(&mutex_);
  return pulled_head_.value() - std::min(pulled_head_, head_.position.lsn).value();
}

absl::StatusOr<std::vector<DecodedEntry>> SequencedReplicator::BringRows(absl::Span<const SequencerRow> rows,
                                                                          LogPosition behind, const Take& take) {
  std::vector<DecodedEntry> entries;
  entries.reserve(rows.size());
  for (const SequencerRow& found : rows) {
    if (found.key != keys_.log(behind.lsn.Next())) break;
    REPOTXN_ASSIGN_OR_RETURN(const LogRow row, DecodeLogRow(found.value));
    REPOTXN_ASSIGN_OR_RETURN(SealedEntry entry, EntryOfRow(row, behind));
    auto decoded = Bring(row, entry);
    if (!decoded.ok() && entries.empty()) {
      // Those that have it may have become members since this node looked.
      REPOTXN_RETURN_IF_ERROR(AskForRecord());
      decoded = Bring(row, entry);
    }
    // What came before it is good.
    if (!decoded.ok() && !entries.empty()) break;
    if (!decoded.ok()) return decoded.status();
    behind = {entry.lsn, entry.chain};
    take(std::move(entry));
    entries.push_back(*std::move(decoded));
  }
  return entries;
}

void SequencedReplicator::TakePulled(SealedEntry entry) {
  const uint64_t epoch = entry.epoch;
  std::vector<SealedEntry> one;
  one.push_back(std::move(entry));
  TakeCommitted(std::move(one), epoch);
}

absl::StatusOr<std::vector<DecodedEntry>> SequencedReplicator::Pull(int entries_max) {
  return BringBehind(head().position, entries_max, [this](SealedEntry entry) { TakePulled(std::move(entry)); });
}

absl::StatusOr<std::vector<DecodedEntry>> SequencedReplicator::PullFrom(absl::Span<const SequencerRow> rows) {
  const LogPosition behind = head().position;
  const std::string next = keys_.log(behind.lsn.Next());
  while (!rows.empty() && rows.front().key < next) rows.remove_prefix(1);
  return BringRows(rows, behind, [this](SealedEntry entry) { TakePulled(std::move(entry)); });
}

absl::StatusOr<std::vector<DecodedEntry>> SequencedReplicator::BringAgain(const LogPosition& behind, int entries_max) {
  return BringBehind(behind, entries_max, [](const SealedEntry&) {});
}

absl::StatusOr<bool> SequencedReplicator::IsIdleFollower() {
  const std::optional<ReplicaRecord> known = record();
  if (!known || known->owner.IsNone() || known->owner == options_.self) return false;
  const std::vector<KeyRange> ranges = {{keys_.record(), "", 0}, {keys_.head(), "", 0}, {keys_.node(known->owner), "", 0}};
  REPOTXN_ASSIGN_OR_RETURN(const auto reads, sequencer_->ReadMany(ranges, options_.answer_timeout));
  if (std::any_of(reads.begin(), reads.end(), [](const auto& rows) { return rows.empty(); })) return false;
  const auto shown = DecodeHead(reads[1].front().value);
  const MutexLock lock(&mutex_);
  if (reads[0].front().value != EncodeRecord(*known) || !shown.ok() || shown->position != head_.position) return false;
  EnterEra(known->epoch);
  return true;
}

void SequencedReplicator::AwaitNews(absl::Duration timeout) {
  const auto rows = sequencer_->Read({keys_.head(), "", 0}, options_.answer_timeout);
  std::optional<std::string> seen;
  if (rows.ok() && !rows->empty()) {
    const auto shown = DecodeHead(rows->front().value);
    if (shown.ok() && shown->position.lsn > head().position.lsn) return;
    seen = rows->front().value;
  }
  IgnoreBecause(sequencer_->AwaitChange(keys_.head(), seen, timeout), "a hint; the next pull tells");
}

}  // namespace repotxn::wal
