#include "services/shared/shared_state.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "services/shared/peer_methods.h"
#include "storage/base/unknown_outcome.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "wal/replicated/proposal_check.h"

namespace repotxn::txn {
namespace {

// The request is a key, a newline and a row. The reply is not empty if the node has the entries
// after the row's position.
constexpr absl::string_view kSharedMergeMethod = "shared.merge";
constexpr absl::Duration kSharedCallTimeout = absl::Seconds(2);
constexpr absl::Duration kSharedSyncSpacing = absl::Milliseconds(100);
constexpr int kSharedProposalsMax = 4;
// Leaves room for a suffix in a consumer's name.
constexpr size_t kLostKeyBytesMax = kSharedConsumerPrefix.size() + 59;

// Replaces the rows `shown` by `changes`. A row that this version cannot read is left alone.
wal::Proposal SharedProposal(const std::string& prefix, const std::vector<wal::SequencerRow>& shown,
                             const SharedRows& changes) {
  wal::Proposal proposal;
  proposal.reads = {{prefix, storage::PrefixEnd(prefix), 0}};
  for (const auto& [suffix, row] : changes) {
    if (proposal.changes.size() == wal::kProposalChangesMax) break;
    const std::string key = prefix + suffix;
    const auto found = std::ranges::find(shown, key, &wal::SequencerRow::key);
    std::optional<std::string> before, after;
    if (found != shown.end()) before = found->value;
    if (before && absl::IsUnimplemented(DecodeSharedRow(*before).status())) continue;
    if (row != SharedRow()) after = EncodeSharedRow(row);
    proposal.expectations.push_back({key, before});
    proposal.changes.push_back({key, after, ""});
  }
  return proposal;
}

// A new generation even if nothing seems to change: the row that was read may be stale.
SharedRow NextPauseRow(const SharedRow& row, bool is_paused, absl::Time now) {
  return {.generation = NextGeneration(row.generation, now), .is_removed = !is_paused};
}

}  // namespace

SharedRows DecodeSharedRows(absl::Span<const wal::SequencerRow> rows, absl::string_view prefix) {
  SharedRows decoded;
  for (const wal::SequencerRow& each : rows) {
    const absl::string_view key = absl::StripPrefix(each.key, prefix);
    const absl::StatusOr<SharedRow> row = DecodeSharedRow(each.value);
    if (IsSharedKey(key) && row.ok()) decoded.emplace(key, *row);
  }
  return decoded;
}

SharedState::SharedState(StoreRoot* root, CommittedState* state, ChangeFeed* feed,
                         Checkpointer* checkpointer, wal::SequencedReplicator* log,
                         const Replication& replication, std::function<void(bool)> on_pause)
    : root_(root),
      state_(state),
      feed_(feed),
      checkpointer_(checkpointer),
      log_(log),
      sequencer_(replication.sequencer),
      link_(replication.link),
      table_(state->metadata(), feed->table(), root->clock(), replication.self,
             std::move(on_pause)) {}

void SharedState::Start() {
  {
    const storage::MutexLock lock(&mutex_);
    is_running_ = true;
  }
  MergeLocally({}, /*is_complete=*/true);
  link_->Serve(kSharedMergeMethod,
               [this](const wal::PeerRequest& request, const wal::ByteSource&,
                      const wal::ByteSink&) { return AnswerMerge(request.header); });
  if (root_->options().background_thread) {
    worker_.StartAtOpening([this] { Run(); });
  } else {
    TrySync();
  }
}

void SharedState::Stop() {
  {
    const storage::MutexLock lock(&mutex_);
    if (!std::exchange(is_running_, false)) return;
  }
  worker_.RequestStop();
  link_->Serve(kSharedMergeMethod, nullptr);
  worker_.Stop();
  if (!table_.Rows().empty()) TrySync();
}

void SharedState::Run() {
  storage::Clock* const clock = storage::Clock::System();
  for (absl::Duration left; worker_.Wait(left);) {
    SyncOrWarn();
    const absl::Duration begun = clock->Monotonic();
    // A wake-up shortens the period, but not below the spacing.
    worker_.Sleep(kSharedSyncSpacing);
    const storage::MutexLock lock(&mutex_);
    left = begun + period_ - clock->Monotonic();
  }
}

bool SharedState::IsFresherThan(absl::Duration age) {
  const absl::Duration now = root_->clock()->Monotonic();
  const storage::MutexLock lock(&mutex_);
  period_ = std::clamp(age / 4, kSharedSyncSpacing, period_);
  return now - read_at_ < age;
}

uint64_t SharedState::Epoch() const {
  const auto record = log_->record();
  return record ? record->epoch : 0;
}

absl::Status SharedState::Sync(const std::string& key, const RowEdit& edit) {
  absl::Status status = Exchange(key, edit);
  const storage::MutexLock lock(&mutex_);
  is_reachable_ = status.ok() || absl::IsResourceExhausted(status);
  return status;
}

void SharedState::SyncOrWarn() {
  const absl::Status synced = Sync();
  {
    const storage::MutexLock lock(&mutex_);
    if (std::exchange(has_warned_, !synced.ok()) || synced.ok()) return;
  }
  storage::LogWarning(
      absl::StrCat("cannot replicate consumer positions and settings for now: ", synced.message()));
}

void SharedState::TrySync() {
  {
    const storage::MutexLock lock(&mutex_);
    if (!is_reachable_ && root_->options().background_thread) return;
  }
  SyncOrWarn();
}

void SharedState::SyncAfterTakeOver() {
  const uint64_t epoch = Epoch();
  {
    const storage::MutexLock lock(&mutex_);
    if (epoch == read_in_epoch_) return;
  }
  SyncOrWarn();
}

absl::Status SharedState::Exchange(const std::string& key, const RowEdit& edit) {
  const std::string prefix = log_->keys().shared();
  const uint64_t epoch = Epoch();
  const std::vector<wal::KeyRange> all = {{prefix, storage::PrefixEnd(prefix), 0}};
  // An edit that changes nothing in an old row would be reported as done without a proposal.
  REPOTXN_ASSIGN_OR_RETURN(auto reads, edit ? sequencer_->ReadCurrent(all, kSharedCallTimeout)
                                            : sequencer_->ReadMany(all, kSharedCallTimeout));
  std::vector<wal::SequencerRow> shown = std::move(reads.front());
  bool is_applied = false;
  for (int proposals = 0;; ++proposals) {
    SharedRows changes = MergeLocally(DecodeSharedRows(shown, prefix), /*is_complete=*/true);
    {
      const absl::Duration now = root_->clock()->Monotonic();
      const storage::MutexLock lock(&mutex_);
      read_at_ = now;
      read_in_epoch_ = epoch;
    }
    // Acknowledgements that came meanwhile wait for the next round.
    if (is_applied) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(WithholdUnreadable(&changes));
    const SharedRows unedited = changes;
    if (edit) {
      const SharedRow row = table_.Get(key).row;
      if (const SharedRow edited = edit(row); edited != row) changes[key] = edited;
    }
    const wal::Proposal proposal = SharedProposal(prefix, shown, changes);
    if (proposal.changes.empty()) return absl::OkStatus();
    if (proposals == kSharedProposalsMax) {
      return absl::UnavailableError("other nodes keep changing the consumers or settings");
    }
    auto decision = sequencer_->Propose(proposal, kSharedCallTimeout);
    if (absl::IsResourceExhausted(decision.status())) {
      SharedRows sent = unedited;
      {
        const storage::MutexLock lock(&mutex_);
        refused_.swap(sent);
      }
      for (const auto& [each, row] : unedited) {
        if (sent[each] != row) Broadcast(each, row);
      }
    }
    REPOTXN_RETURN_IF_ERROR(decision.status());
    is_applied = decision->is_applied && changes.size() <= wal::kProposalChangesMax;
    shown = std::move(decision->reads.front());
  }
}

absl::Status SharedState::WithholdUnreadable(SharedRows* changes) {
  const auto is_created = [this](const auto& change) {
    return table_.Get(change.first).origin == SharedTable::Origin::kCreated;
  };
  if (std::ranges::none_of(*changes, is_created)) return absl::OkStatus();
  if (!log_->record()) REPOTXN_RETURN_IF_ERROR(log_->ReadRecord().status());
  REPOTXN_ASSIGN_OR_RETURN(const wal::LogPosition trim, log_->ReadTrim());
  if (!log_->record() || state_->committed_lsn() < trim.lsn) std::erase_if(*changes, is_created);
  return absl::OkStatus();
}

SharedRows SharedState::MergeLocally(const SharedRows& rows, bool is_complete) {
  const wal::Positions before = feed_->table()->positions();
  SharedRows changes = table_.Merge(rows, is_complete);
  RegainLog();
  // A reader may be waiting for a consumer that was removed, dropped or moved back.
  if (before != feed_->table()->positions()) state_->publisher()->WakeWaiters();
  return changes;
}

bool SharedState::CanRead(const wal::LogPosition& after, wal::Lsn last) {
  if (after.lsn.Next() <= log_->View().behind.lsn) return false;
  const auto cursor = log_->Follow(after.lsn.Next());
  if (!cursor.ok()) return false;
  // A large manifest is removed before its entry is.
  for (wal::Lsn lsn = after.lsn; lsn < last; lsn = lsn.Next()) {
    if (!(*cursor)->Next().ok()) return false;
  }
  return true;
}

void SharedState::RegainLog() {
  const SharedRows lacking = table_.Lacking();
  {
    const storage::MutexLock lock(&mutex_);
    if (std::exchange(lacking_, lacking) == lacking) return;
  }
  for (const auto& each : lacking) {
    checkpointer_->WithoutTrimming([&] {
      const wal::Lsn mark = wal::LowWaterMark(feed_->table()->positions()).lsn;
      if (!CanRead(each.second.position, mark)) return;
      if (const absl::Status kept = table_.Regain(each.first, each.second); !kept.ok()) {
        storage::LogWarning(
            absl::StrCat("cannot keep the log for ", each.first, ": ", kept.message()));
      }
    });
  }
}

absl::StatusOr<std::string> SharedState::AnswerMerge(absl::string_view header) {
  const std::string key(header.substr(0, header.find('\n')));
  if (!IsSharedKey(key) || key.size() == header.size()) {
    return absl::InvalidArgumentError("invalid shared row: expected a known key and a value");
  }
  REPOTXN_ASSIGN_OR_RETURN(const SharedRow row, DecodeSharedRow(header.substr(key.size() + 1)));
  MergeLocally({{key, row}}, /*is_complete=*/false);
  const SharedTable::Item item = table_.Get(key);
  return std::string(item.consumer.empty() || item.lacks_log ? "" : "1");
}

bool SharedState::Broadcast(const std::string& key, const SharedRow& row) {
  if (!log_->record() && !log_->ReadRecord().ok()) return true;
  const auto record = log_->record();
  if (!record) return true;
  bool may_have_log = false;
  for (const wal::NodeName& node : record->replicas) {
    if (node == log_->self()) continue;
    const std::string request = absl::StrCat(key, "\n", EncodeSharedRow(row));
    const auto answer = link_->Call(node, kSharedMergeMethod, request, {}, {}, kSharedCallTimeout);
    may_have_log |= !answer.ok() || !answer->empty();
  }
  return may_have_log;
}

void SharedState::Force(const std::string& key, const SharedRow& row) {
  MergeLocally({{key, row}}, /*is_complete=*/false);
  Broadcast(key, row);
  Wake();
}

void SharedState::Publish(const std::string& key) {
  TrySync();
  const SharedTable::Item item = table_.Get(key);
  if (item.origin == SharedTable::Origin::kPublished) Broadcast(key, item.row);
}

absl::StatusOr<bool> SharedState::CreateIfPresumedLost(absl::string_view name,
                                                       absl::string_view group) {
  // Any row, even a tombstone, was written after the restore by a node that has dealt with the gap.
  if (table_.Get(absl::StrCat(kSharedConsumerPrefix, group)).row != SharedRow()) return false;
  return feed_->table()->CreateIfPresumedLost(name, /*is_replicated=*/true, root_->clock()->Now());
}

absl::Status SharedState::CreateConsumer(absl::string_view name, const ConsumerStart& start) {
  REPOTXN_RETURN_IF_ERROR(CheckConsumerName(name));
  if (start.is_replicated) TrySync();
  const auto known = table_.FindByConsumer(name);
  bool is_lost = false;
  if (start.is_replicated && !start.from) {
    REPOTXN_ASSIGN_OR_RETURN(is_lost, CreateIfPresumedLost(name, name));
  }
  wal::LogPosition position;
  absl::Status created;
  do {
    REPOTXN_ASSIGN_OR_RETURN(position, feed_->StartPosition(start));
    created = table_.Create(name, position, start.large_files, start.is_replicated);
  } while (feed_->WasOvertaken(start, position, created));
  if (const auto found = table_.FindByConsumer(name); found && !known) Publish(found->key);
  return is_lost && absl::IsAlreadyExists(created) ? absl::OkStatus() : created;
}

absl::Status SharedState::JoinConsumer(absl::string_view name, absl::string_view group) {
  TrySync();
  const std::string key = absl::StrCat(kSharedConsumerPrefix, group);
  const uint64_t generation = table_.Get(key).row.generation;
  REPOTXN_RETURN_IF_ERROR(CreateIfPresumedLost(name, group).status());
  REPOTXN_RETURN_IF_ERROR(table_.Join(name, group, state_->publisher()->committed_position()));
  RegainLog();
  if (table_.Get(key).row.generation != generation) Publish(key);
  return absl::OkStatus();
}

absl::Status SharedState::DropConsumer(absl::string_view name) {
  const auto is_dropped = [&] {
    const std::optional<wal::ConsumerPosition> consumer = feed_->table()->Find(name);
    return consumer && consumer->dropped;
  };
  const bool was_dropped = is_dropped();
  TrySync();
  // Another node has removed it, and entries may be waiting for its successor.
  if (was_dropped && !is_dropped()) return absl::OkStatus();
  const auto found = table_.FindByConsumer(name);
  const absl::Status removed = table_.Remove(name, state_->publisher()->committed_position());
  state_->publisher()->WakeWaiters();
  REPOTXN_RETURN_IF_ERROR(removed);
  if (found) Publish(found->key);
  return absl::OkStatus();
}

absl::Status SharedState::SetPaused(bool is_paused) {
  const std::string key(kSharedPauseKey);
  const absl::Status synced = Sync(key, [&](const SharedRow& row) {
    return NextPauseRow(row, is_paused, root_->clock()->Now());
  });
  if (!synced.ok()) {
    const absl::Status error(
        synced.code(), absl::StrCat("cannot store the housekeeping pause: ", synced.message()));
    return absl::IsUnavailable(error) ? storage::WithUnknownOutcome(error) : error;
  }
  Broadcast(key, table_.Get(key).row);
  return absl::OkStatus();
}

void SharedState::ForcePaused(bool is_paused) {
  if (SetPaused(is_paused).ok()) return;
  const std::string key(kSharedPauseKey);
  Force(key, NextPauseRow(table_.Get(key).row, is_paused, root_->clock()->Now()));
}

absl::Status SharedState::PrepareRead(absl::string_view name) {
  if (table_.NoteRead(name)) TrySync();
  const auto found = table_.FindByConsumer(name);
  if (!found || !found->item.lacks_log) return absl::OkStatus();
  SharedRow row = found->item.row;
  if (Broadcast(found->key, row) || !Sync().ok()) {
    return absl::UnavailableError(absl::StrCat(
        "this node's log lacks entry ", row.position.lsn.Next().value(),
        " of the consumer: read it on another node, or repair this node from one that has it"));
  }
  storage::LogError(absl::StrCat("consumer ", name, " has lost entries: no node has LSN ",
                                 row.position.lsn.Next().value(), " any more"));
  // A reader that has moved on meanwhile outweighs this.
  row.is_dropped = true;
  const std::optional<wal::ConsumerPosition> local = feed_->table()->Find(name);
  if (found->item.is_joined && local) {
    // The group goes on with what there is, and a dropped consumer remains as the record.
    const std::string marker = absl::StrCat(found->key.substr(0, kLostKeyBytesMax), ".lost");
    SharedRow lost = row;
    lost.generation = NextGeneration(table_.Get(marker).row.generation, root_->clock()->Now());
    Force(marker, lost);
    row.is_dropped = false;
    row.position = local->acknowledged;
  }
  Force(found->key, row);
  return table_.Get(found->key).lacks_log ? absl::UnavailableError("the consumer has moved on")
                                          : absl::OkStatus();
}

absl::Status SharedState::RewindTo(const wal::LogPosition& last) {
  REPOTXN_RETURN_IF_ERROR(Sync());
  for (const auto& [key, known] : table_.Rows()) {
    if ((known.is_removed && !known.is_left) || !absl::StartsWith(key, kSharedConsumerPrefix))
      continue;
    // Also if it seems to be behind: a lost node may return with a later position.
    REPOTXN_RETURN_IF_ERROR(Sync(key, [&](SharedRow row) {
      row.generation = NextGeneration(row.generation, root_->clock()->Now());
      if (row.position.lsn > last.lsn) row.position = last;
      return row;
    }));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
