#include "cluster/node/node_rounds.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/replica/replica_engine.h"
#include "services/replica/store_copy.h"
#include "storage/clock.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {
namespace {

// Rounds between two looks at payload that nobody may want any more.
constexpr int kPayloadRounds = 200;
constexpr int kAnnouncementRounds = 40;
constexpr absl::Duration kMetadataLookPeriod = absl::Seconds(1);
constexpr absl::Duration kLastingFailure = absl::Seconds(10);

}  // namespace

NodeRounds::NodeRounds(const NodeOptions& options, txn::Store* store,
                       storage::FileSystem* file_system, wal::PeerLink* link,
                       LogSubscription* subscription, MemberDirectory* members,
                       DamageCollector* damage, LocalCondition* condition, FaultWatch* faults,
                       PeerHearsay* hearsay, Ownership* ownership, NodeRecovery* recovery,
                       EtcdBinding* binding, const NodeSignal* signal,
                       std::function<void()> restart)
    : options_(options),
      store_(store),
      file_system_(file_system),
      members_(members),
      damage_(damage),
      condition_(condition),
      faults_(faults),
      hearsay_(hearsay),
      ownership_(ownership),
      recovery_(recovery),
      binding_(binding),
      signal_(signal),
      restart_(std::move(restart)),
      subscription_(subscription),
      stall_(store, link, options.lease) {}

absl::Status NodeRounds::health() const {
  const storage::MutexLock lock(&mutex_);
  return health_;
}

// Readers still wait for entries.
void NodeRounds::FollowUntilStopped() {
  while (!worker_.stop_requested() && txn::ReplicaEngine::Of(store_)->Follow().ok())
    txn::ReplicaEngine::Of(store_)->AwaitNews(RoundTime(options_));
}

void NodeRounds::Work() {
  for (int round = 0; !worker_.stop_requested(); ++round) {
    if (signal_->begins_again() || RequestCopyForMetadata() || condition_->ShouldReopen()) {
      restart_();
      return FollowUntilStopped();
    }
    absl::Status done = WorkOnce(round);
    binding_->BindIfUnbound();
    if (absl::IsOutOfRange(done)) {
      const absl::Status cause = std::exchange(done, recovery_->AskToCatchUp());
      if (done.ok()) {
        storage::LogWarning(absl::StrCat(
            "node is behind; restarting with a copy of another node's store: ", cause.message()));
        return restart_();
      }
    }
    condition_->NoteRound(done);
    // kFailedPrecondition: etcd has answered, with rows from a backup.
    if (done.ok() || absl::IsFailedPrecondition(done)) hearsay_->NoteContact();
    // Whoever follows has waited for news; the others look now and then.
    const bool has_waited = done.ok() && !txn::ReplicaEngine::Of(store_)->log()->is_owner();
    worker_.DiscardWake();
    NoteHealth(done);
    if (!has_waited) worker_.Wait(RoundTime(options_));
  }
}

void NodeRounds::NoteHealth(const absl::Status& done) {
  const storage::MutexLock lock(&mutex_);
  if (done.ok() && !health_.ok()) storage::LogInfo("node is following the log");
  const absl::Duration now = storage::Clock::System()->Monotonic();
  if (done != health_) unchanged_since_ = now;
  // At startup and during an outage, a cause is logged only if it lasts, as a wrong password does.
  if (!done.ok() &&
      (health_.ok() || (done != logged_ && now - unchanged_since_ >= kLastingFailure))) {
    storage::LogWarning(absl::StrCat("node cannot follow the log: ", done.message()));
    logged_ = done;
  }
  health_ = done;
}

absl::Status NodeRounds::HandOverIfFaulty() {
  for (const wal::NodeName& node : faults_->Successors()) {
    if (!ownership_->AwaitCaughtUp(node, {node}).ok()) continue;
    condition_->NoteHandOver();
    return ownership_->Transfer(node);
  }
  return absl::OkStatus();
}

// Only a copy repairs meta/. It is not requested without a healthy source, since the node serves
// nothing until it is done.
bool NodeRounds::RequestCopyForMetadata() {
  const absl::Duration now = storage::Clock::System()->Monotonic();
  if (now < next_metadata_look_) return false;
  next_metadata_look_ = now + kMetadataLookPeriod;
  if (store_->ScrubStatus().metadata.ok()) return false;
  const auto record = txn::ReplicaEngine::Of(store_)->log()->record();
  const std::vector<NodeDamage> nodes =
      damage_->Collect(record ? record->replicas : options_.names(), DamageReports::Depth::kKnown);
  const bool has_source = std::any_of(
      nodes.begin(), nodes.end(), [](const NodeDamage& node) { return !node.is_metadata_damaged; });
  if (!has_source || !txn::AskForCopyAfterDamage(file_system_).ok()) return false;
  storage::LogError("meta/ is damaged: the node restarts with a copy of another node's store");
  return true;
}

// A store that has stopped takes nothing more until it is opened again, so another node has to own
// the log.
void NodeRounds::StandAside() {
  wal::SequencedReplicator* const log = txn::ReplicaEngine::Of(store_)->log();
  absl::Status done = members_->Withdraw();
  // Writes are still forwarded, to whichever node owns the log now.
  done.Update(log->CheckOwnership());
  done.Update(log->ReadRecord().status());
  if (std::exchange(has_stood_aside_, done.ok()) && !done.ok()) {
    storage::LogWarning(
        absl::StrCat("cannot leave the log to another node; trying again: ", done.message()));
  }
}

absl::Status NodeRounds::WorkOnce(int round) {
  txn::ReplicaEngine* const replica = txn::ReplicaEngine::Of(store_);
  if (absl::Status fault = store_->Health(); !fault.ok()) {
    StandAside();
    return fault;
  }
  // The others wait for an announced node that has claimed the log, even if it cannot catch up.
  const bool is_stuck = !ownership_->is_owner() && condition_->IsStuck();
  if (is_stuck) {
    const auto record = replica->log()->ReadRecord();
    if (record.ok() && *record && (*record)->owner == ownership_->self()) {
      REPOTXN_RETURN_IF_ERROR(ownership_->Withdraw());
    }
  }
  if (!is_stuck && !condition_->IsDiskHung()) ownership_->Announce();
  REPOTXN_RETURN_IF_ERROR(HandOverIfFaulty());
  REPOTXN_RETURN_IF_ERROR(FollowAndCheckOwner());
  // A change of owner may be the result of deleted rows, and would then repeat itself.
  const uint64_t epoch = replica->log()->newest_epoch();
  if (epoch != announced_in_epoch_ || round % kAnnouncementRounds == 0) {
    if (ownership_->RestoreAnnouncement().ok()) announced_in_epoch_ = epoch;
  }
  if (round % kPayloadRounds == kPayloadRounds - 1) {
    REPOTXN_RETURN_IF_ERROR(replica->RemoveDeadPayload());
  }
  return subscription_->FollowFor(RoundTime(options_));
}

absl::Status NodeRounds::FollowAndCheckOwner() {
  txn::ReplicaEngine* const replica = txn::ReplicaEngine::Of(store_);
  // One request instead of four while nothing happens.
  if (std::exchange(has_followed_, false)) {
    REPOTXN_ASSIGN_OR_RETURN(has_followed_, replica->IsIdleFollower());
    if (has_followed_) return absl::OkStatus();
  }
  while (true) {
    const absl::StatusOr<int> applied = subscription_->Follow(nullptr);
    condition_->NoteApplied(applied.status());
    if (stall_.NeedsCopy(applied.status(), storage::MonotonicNow()))
      return absl::OutOfRangeError(applied.status().message());
    if (!applied.ok() && replica->log()->is_owner()) {
      // An owner that has lost its peers too has probably been replaced, and nobody can tell it.
      if (const auto told = ownership_->KeepOnlyWithMajority(/*has_etcd=*/false); !told.ok())
        storage::LogInfo(absl::StrCat("cannot release the log in etcd: ", told.message()));
    }
    REPOTXN_RETURN_IF_ERROR(applied.status());
    if (*applied == 0) break;
  }
  REPOTXN_RETURN_IF_ERROR(replica->log()->is_owner() ? ownership_->KeepOnlyWithMajority()
                                                     : ownership_->ClaimWhatNobodyHas());
  has_followed_ = true;
  return absl::OkStatus();
}

}  // namespace repotxn::cluster
