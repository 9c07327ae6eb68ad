#include "cluster/node/failover_watch.h"

#include <utility>

#include "cluster/peers/owner_watch.h"
#include "services/replica/replica_engine.h"
#include "storage/clock.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {
namespace {

// Between two looks at an owner that did not answer.
constexpr absl::Duration kLookAgain = absl::Milliseconds(20);

}  // namespace

void FailoverWatch::WatchOwner() {
  OwnerWatch watch(self_, link_, storage::Clock::System());
  wal::SequencedReplicator* const log = txn::ReplicaEngine::Of(store_)->log();
  bool was_silent = false;
  while (!worker_.stop_requested()) {
    // NodeRounds is blocked then, and cannot hand over.
    if (condition_->IsDiskHung()) IgnoreBecause(ownership_->Withdraw(), "it lapses by itself");
    const auto record = log->record();
    const bool has_other = record && !record->owner.IsNone() && record->owner != self_;
    const auto found = has_other ? watch.Look(*record) : OwnerWatch::Finding::kAnswers;
    is_owner_writable_.store(has_other && watch.is_owner_writable());
    const bool may_own =
        record && record->HasReplica(self_) && !record->IsDrained(self_) && store_->Health().ok();
    const bool is_due = found == OwnerWatch::Finding::kReplace ||
                        (found == OwnerWatch::Finding::kWithoutEtcd &&
                         sequencer_->contact().IsSteady(storage::Clock::System()->Monotonic()));
    const bool is_replaced = is_due && may_own && ownership_->Replace(*record).ok();
    // Not after the first miss: the read would delay the look that confirms it.
    if (std::exchange(was_silent, found != OwnerWatch::Finding::kAnswers) && was_silent &&
        !is_replaced) {
      // Who forwards writes waits for the next owner.
      const auto shown = log->ReadRecord();
      if (shown.ok() && *shown != record) signal_->Notify();
    }
    worker_.DiscardWake();
    worker_.Wait(found == OwnerWatch::Finding::kAnswers ? kLookPeriod : kLookAgain);
  }
}

}  // namespace repotxn::cluster
