#include "cluster/health/peer_positions.h"

#include <algorithm>
#include <future>
#include <optional>

#include "cluster/base/timeouts.h"
#include "cluster/health/node_recovery.h"
#include "services/shared/peer_methods.h"
#include "storage/base/thread.h"
#include "storage/status_macros.h"
#include "wal/format/era.h"

namespace repotxn::cluster {
namespace {

constexpr absl::Duration kPositionPeriod = absl::Seconds(1);
// A listing must not wait for a paused node. One that is merely far away is asked every second.
constexpr absl::Duration kListingTimeout = absl::Milliseconds(250);

}  // namespace

NewestEntry NewestEntry::Of(const wal::ReplicaView& view, const wal::LogHistory& history) {
  const wal::EpochStart* const start = history.StartOf(view.committed.lsn);
  return {view.committed.lsn, start != nullptr && start->epoch != 0 ? start->epoch : view.epoch};
}

absl::StatusOr<NewestEntry> NewestEntry::Ask(wal::PeerLink* link, const wal::NodeName& node,
                                             const wal::ReplicaView& view) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string told,
                           link->Call(node, txn::kLogHistoryMethod, "", {}, {}, kRoundTripTimeout));
  REPOTXN_ASSIGN_OR_RETURN(const wal::LogHistory history, wal::LogHistory::Decode(told));
  return Of(view, history);
}

bool NewestEntry::IsMissingFrom(const wal::ReplicaRecord& record, const NewestEntry& head) const {
  return lsn > head.lsn && epoch >= head.epoch &&
         wal::EraOfEpoch(epoch) >= wal::EraOfEpoch(record.epoch);
}

PeerPositions::PeerPositions(wal::SequencedReplicator* log, wal::PeerLink* link)
    : log_(log),
      link_(link),
      calls_({.threads = wal::kReplicasMax, .running_per_node_max = 1, .waiting_per_node_max = 1}) {
  AskAll(/*is_first=*/true);
  worker_.StartAtOpening([this] {
    while (worker_.Wait(kPositionPeriod)) AskAll(/*is_first=*/false);
  });
}

void PeerPositions::AskAll(bool is_first) {
  const auto record = log_->memory().record;
  if (!record) return;
  for (const wal::NodeName& node : record->replicas) {
    if (node.plain() == log_->self().plain()) continue;
    if (is_first) {
      const storage::MutexLock lock(&mutex_);
      ++first_calls_;
    }
    calls_.Add(node, TransactionId(), [this, node, is_first] {
      Ask(node);
      const storage::MutexLock lock(&mutex_);
      if (is_first) --first_calls_;
      asked_.SignalAll();
    });
  }
}

void PeerPositions::Ask(const wal::NodeName& node) {
  const auto view = AskForView(link_, node);
  if (!view) return;
  absl::StatusOr<NewestEntry> entry = NewestEntry();
  if (view->committed.lsn > log_->head().position.lsn) entry = NewestEntry::Ask(link_, node, *view);
  const storage::MutexLock lock(&mutex_);
  if (entry.ok()) heard_[node] = *entry;
  shown_[node] = view->committed.lsn;
}

void PeerPositions::AskNow(const std::vector<MemberStatus>& members) {
  std::map<wal::NodeName, std::future<std::optional<wal::ReplicaView>>> views;
  for (const MemberStatus& member : members) {
    if (!member.is_alive || member.name == log_->self()) continue;
    views[member.name] = storage::StartOrDefer(
        [this, node = member.name] { return AskForView(link_, node, kListingTimeout); });
  }
  for (auto& [node, answer] : views) {
    const std::optional<wal::ReplicaView> view = answer.get();
    const storage::MutexLock lock(&mutex_);
    if (view) shown_[node] = view->committed.lsn;
  }
}

void PeerPositions::Describe(std::vector<MemberStatus>* members) {
  const wal::Lsn own = log_->head().position.lsn;
  const storage::MutexLock lock(&mutex_);
  // Readers come and go.
  std::erase_if(shown_, [&](const auto& shown) {
    return std::ranges::count(*members, shown.first, &MemberStatus::name) == 0;
  });
  for (MemberStatus& member : *members) {
    const auto shown = shown_.find(member.name);
    if (shown != shown_.end()) member.committed_lsn = shown->second;
    if (member.name == log_->self()) member.committed_lsn = own;
  }
}

wal::Lsn PeerPositions::Newest() {
  wal::Lsn newest;
  const auto record = log_->memory().record;
  if (!record) return newest;
  const wal::LogHead head = log_->head();
  NewestEntry own{head.position.lsn, head.epoch};
  // The head has no epoch until the first entry after a start.
  if (own.epoch == 0) {
    const wal::LogHistory history = log_->history();
    if (const wal::EpochStart* const start = history.StartOf(own.lsn)) own.epoch = start->epoch;
  }
  const size_t wanted = record->majority() - (record->HasReplica(log_->self()) ? 1 : 0);
  const storage::MutexLock lock(&mutex_);
  while (first_calls_ > 0 && heard_.size() < wanted) asked_.Wait(&mutex_);
  for (const auto& [node, entry] : heard_) {
    if (record->HasReplica(node) && entry.IsMissingFrom(*record, own)) {
      newest = std::max(newest, entry.lsn);
    }
  }
  return newest;
}

}  // namespace repotxn::cluster
