#include "cluster/health/peer_positions.h"

#include <algorithm>

#include "cluster/base/timeouts.h"
#include "cluster/health/recovery.h"
#include "services/shared/peer_methods.h"
#include "storage/status_macros.h"
#include "wal/format/era.h"

namespace repotxn::cluster {
namespace {

constexpr absl::Duration kPositionPeriod = absl::Seconds(1);

}  // namespace

NewestEntry NewestEntry::Of(const wal::ReplicaView& view, const wal::LogHistory& history) {
  const wal::EpochStart* const start = history.StartOf(view.committed.lsn);
  return {view.committed.lsn, start != nullptr && start->epoch != 0 ? start->epoch : view.epoch};
}

absl::StatusOr<NewestEntry> NewestEntry::Ask(wal::PeerLink* link, const wal::NodeName& node,
                                             const wal::ReplicaView& view) {
  const auto told = link->Call(node, txn::kLogHistoryMethod, "", {}, {}, kRoundTripTimeout);
  // An earlier release keeps none.
  if (absl::IsUnimplemented(told.status())) return Of(view, wal::LogHistory());
  REPOTXN_RETURN_IF_ERROR(told.status());
  REPOTXN_ASSIGN_OR_RETURN(const wal::LogHistory history, wal::LogHistory::Decode(*told));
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
