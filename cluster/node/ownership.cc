#include "cluster/node/ownership.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "cluster/base/timeouts.h"
#include "cluster/peers/owner_watch.h"
#include "services/replica/replica_engine.h"
#include "storage/base/unknown_outcome.h"
#include "storage/clock.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {
namespace {

constexpr absl::Duration kLastLook = absl::Milliseconds(150);
// Who is to own the log next is waited for until it has all but so many entries: writes are held
// back while it gets the rest.
constexpr uint64_t kBehindMax = 100;
// A successor may fall behind again while writes drain. Beyond this, it would stop them for
// seconds.
constexpr uint64_t kBehindAtTransferMax = 2000;
constexpr absl::Duration kCatchUpPatience = absl::Seconds(5);

absl::Status IsBehind(absl::string_view who, uint64_t entries) {
  return absl::UnavailableError(
      absl::StrCat(who, " is at least ", entries, " entries behind: try again later"));
}

}  // namespace

Ownership::Ownership(const NodeOptions& options, wal::NodeName self, txn::Store* store,
                     EtcdSequencer* sequencer, wal::PeerLink* link, MemberDirectory* members,
                     FaultWatch* faults, NodeRecovery* recovery, NodeSignal* signal)
    : options_(options),
      keys_(options.store),
      self_(std::move(self)),
      store_(store),
      sequencer_(sequencer),
      link_(link),
      members_(members),
      faults_(faults),
      recovery_(recovery),
      signal_(signal),
      probe_(link) {}

absl::Duration Ownership::TakeOverTime() const {
  return Timeouts(options_.lease).TakeOver(sequencer_->latency());
}

void Ownership::Announce() {
  if (stands_back_.load() || is_announced_.exchange(true)) return;
  IgnoreBecause(members_->Announce(), "it is tried again in the background");
}

absl::Status Ownership::Withdraw() {
  return is_announced_.exchange(false) ? members_->Withdraw() : absl::OkStatus();
}

absl::Status Ownership::RestoreAnnouncement() {
  if (!is_announced_.load()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto rows,
                           sequencer_->Read({keys_.node(self_), "", 0}, kAnswerTimeout));
  if (!rows.empty()) return absl::OkStatus();
  const absl::Status announced = members_->Announce();
  // Another thread may have withdrawn the row meanwhile.
  return is_announced_.load() ? announced : members_->Withdraw();
}

bool Ownership::is_owner() const {
  // The store learns of a lost ownership only in the next round of NodeRounds.
  const txn::ReplicaStatus status = store_->replica()->Status();
  return status.is_owner && status.refusal.ok();
}

bool Ownership::has_majority() const {
  const storage::MutexLock lock(&mutex_);
  return reached_at_ >= missed_at_;
}

absl::Status Ownership::Transfer(const wal::NodeName& to) {
  if (to == self_ && is_owner()) return store_->ReadBarrier().status();
  // The others wait for the node that the record names.
  if (const uint64_t behind = is_owner() ? EntriesBehind(to).value_or(0) : 0;
      behind > kBehindAtTransferMax) {
    return IsBehind(absl::StrCat("node ", to.plain().text()), behind);
  }
  const absl::Status released = txn::ReplicaEngine::Of(store_)->HandOver(to);
  if (absl::IsUnavailable(released)) return storage::WithUnknownOutcome(released);
  REPOTXN_RETURN_IF_ERROR(released);
  // Asked at once, not found out by looking: nobody can write until then.
  absl::Status taken =
      link_->Call(to, kTakeOverMethod, "", {}, {}, std::max(options_.lease, TakeOverTime()))
          .status();
  signal_->Notify();
  if (taken.ok()) return taken;
  return storage::WithUnknownOutcome(absl::UnavailableError(
      absl::StrCat("node ", to.plain().text(), " did not take over the log (", taken.message(),
                   "); another node will within one lease period")));
}

absl::StatusOr<wal::NodeName> Ownership::AwaitSuccessor(const wal::NodeName& wanted) {
  if (wanted == self_) return wanted;
  const auto record = txn::ReplicaEngine::Of(store_)->log()->record();
  std::vector<wal::NodeName> others = {wanted};
  if (wanted.IsNone()) {
    others = record ? record->replicas : std::vector<wal::NodeName>();
    std::erase_if(others, [&](const wal::NodeName& name) {
      return name == self_ || record->IsDrained(name);
    });
  }
  REPOTXN_ASSIGN_OR_RETURN(others, faults_->FittestFirst(std::move(others)));
  return AwaitCaughtUp(wanted, others);
}

absl::StatusOr<wal::NodeName> Ownership::AwaitCaughtUp(const wal::NodeName& wanted,
                                                       const std::vector<wal::NodeName>& others) {
  storage::Clock* const clock = storage::Clock::System();
  const absl::Duration until = clock->Monotonic() + kCatchUpPatience;
  while (true) {
    std::optional<uint64_t> least_behind;
    for (const wal::NodeName& name : others) {
      const std::optional<uint64_t> behind = EntriesBehind(name);
      if (!behind) continue;
      if (*behind <= kBehindMax) return name;
      least_behind = std::min(*behind, least_behind.value_or(*behind));
    }
    const std::string who = wanted.IsNone() ? "every other eligible node"
                                            : absl::StrCat("node ", wanted.plain().text());
    if (!least_behind) return absl::UnavailableError(absl::StrCat(who, " is unreachable"));
    if (clock->Monotonic() >= until) return IsBehind(who, *least_behind);
    signal_->Wait(kLookPeriod);
  }
}

std::optional<uint64_t> Ownership::EntriesBehind(const wal::NodeName& node) {
  const auto view = AskForView(link_, node);
  if (!view) return std::nullopt;
  const uint64_t newest = store_->committed_lsn().value();
  return newest - std::min(newest, view->committed.lsn.value());
}

absl::Status Ownership::TakeOver(const std::optional<wal::ReplicaRecord>& judged) {
  absl::Status taken = txn::ReplicaEngine::Of(store_)->TakeOver(judged);
  if (taken.ok()) {
    stands_back_.store(false);
    // It has a lease of its own to find a majority.
    const storage::MutexLock lock(&mutex_);
    reached_at_ = storage::Clock::System()->Monotonic();
  }
  signal_->Notify();
  return taken;
}

absl::Status Ownership::Replace(const wal::ReplicaRecord& record) {
  const bool has_stranger =
      std::any_of(record.replicas.begin(), record.replicas.end(),
                  [this](const wal::NodeName& name) { return !members_->AddressesOf(name); });
  if (has_stranger) REPOTXN_RETURN_IF_ERROR(members_->Learn());
  const auto reached = ReachMajority(record, Timeouts(options_.lease).round_trip());
  if (!reached) {
    if (record.owner == self_) REPOTXN_RETURN_IF_ERROR(StandBackForOthers(record));
    return absl::UnavailableError(
        "node cannot reach a majority of the cluster, or be reached by one");
  }
  if (stands_back_.exchange(false)) Announce();
  REPOTXN_RETURN_IF_ERROR(faults_->CheckMayClaim(record));
  REPOTXN_RETURN_IF_ERROR(recovery_->CheckMayOwn(record, *reached));
  const absl::Status taken = TakeOver(record);
  return absl::IsAborted(taken) ? absl::OkStatus() : taken;
}

// The others wait for an announced node that the record names, as it does after a restart.
absl::Status Ownership::StandBackForOthers(const wal::ReplicaRecord& record) {
  REPOTXN_RETURN_IF_ERROR(members_->Learn());
  const auto is_other = [&](const wal::NodeName& node) {
    return node != self_ && record.HasReplica(node);
  };
  const auto others = static_cast<size_t>(std::ranges::count_if(members_->Announced(), is_other));
  stands_back_.store(others >= record.majority());
  return stands_back_.load() ? Withdraw() : absl::OkStatus();
}

// Other replicas that answer and make a majority with this one; nothing if there are too few.
std::optional<std::vector<wal::NodeName>> Ownership::ReachMajority(const wal::ReplicaRecord& record,
                                                                   absl::Duration timeout) {
  std::vector<wal::NodeName> others = record.replicas;
  std::erase(others, self_);
  std::vector<wal::NodeName> reached = probe_.Reach(others, record.majority() - 1, timeout);
  return reached.size() + 1 >= record.majority() ? std::optional(std::move(reached)) : std::nullopt;
}

absl::Status Ownership::KeepOnlyWithMajority(bool has_etcd) {
  storage::Clock* const clock = storage::Clock::System();
  const absl::Duration now = clock->Monotonic();
  if (now < next_look_) return absl::OkStatus();
  absl::Duration timeout = Timeouts(options_.lease).round_trip();
  {
    // Once a whole look has failed, the next ones end with the lease.
    const storage::MutexLock lock(&mutex_);
    if (missed_at_ > reached_at_) timeout = std::min(timeout, reached_at_ + options_.lease - now);
  }
  const auto record = txn::ReplicaEngine::Of(store_)->log()->record();
  const bool is_reached = !record || ReachMajority(*record, std::max(timeout, kLookPeriod));
  if (is_reached) next_look_ = now + options_.lease / 4;
  {
    const storage::MutexLock lock(&mutex_);
    if (!is_reached) missed_at_ = clock->Monotonic();
    if (is_reached) reached_at_ = clock->Monotonic();
    if (!is_reached && clock->Monotonic() - reached_at_ < options_.lease) return absl::OkStatus();
  }
  if (is_reached) return has_etcd ? recovery_->CheckStillOwns() : absl::OkStatus();
  // The partition may have ended during the look. A release would then fail the writes that have
  // just resumed.
  if (ReachMajority(*record, kLastLook)) {
    const storage::MutexLock lock(&mutex_);
    reached_at_ = clock->Monotonic();
    return absl::OkStatus();
  }
  storage::LogWarning(
      "node cannot reach a majority of the cluster, or be reached by one; releasing log ownership");
  return txn::ReplicaEngine::Of(store_)->HandOver(wal::NodeName());
}

// The first by name does: the others have no log of their own to begin with. Their disks are those
// that the record will name.
absl::Status Ownership::FoundWithAll() {
  if (options_.is_reader || options_.nodes.begin()->first != options_.self) {
    return absl::UnavailableError(absl::StrCat(
        "cluster is not initialized yet: etcd has no record of this store under ",
        options_.etcd_prefix,
        store_->committed_lsn() > wal::Lsn::Zero()
            ? "; if etcd has lost it, run `cluster restore` or call Recovery::Restore()"
            : ""));
  }
  for (const auto& [name, addresses] : options_.nodes) {
    if (name == self_) continue;
    const absl::Status answer = link_->Call(name, kPingMethod, "", {}, {}, kPingTimeout).status();
    if (answer.ok()) continue;
    return absl::UnavailableError(absl::StrCat("cluster is not initialized yet: node ", name.text(),
                                               " has not been started (", answer.message(),
                                               "); all nodes of the cluster file are needed"));
  }
  REPOTXN_RETURN_IF_ERROR(recovery_->CheckMayFound());
  const absl::Status founded = txn::ReplicaEngine::Of(store_)->Found(options_.names());
  return absl::IsAlreadyExists(founded) ? absl::OkStatus() : founded;
}

// Nobody has owned the log yet. What it begins with may be on the founder's disk alone: first a
// majority copies that [hard case A21].
absl::Status Ownership::CheckMayBegin() {
  if (options_.nodes.begin()->first != options_.self)
    return absl::UnavailableError("store has had no owner yet");
  return txn::ReplicaEngine::Of(store_)->CheckCanDoWithout(wal::NodeName());
}

absl::Status Ownership::ClaimWhatNobodyHas() {
  txn::ReplicaEngine* const replica = txn::ReplicaEngine::Of(store_);
  REPOTXN_ASSIGN_OR_RETURN(const auto record, replica->log()->ReadRecord());
  if (!record || record->owner != self_) stands_back_.store(false);
  if (!record) {
    // Otherwise the node that restores the log would look dead as soon as it owns it.
    REPOTXN_RETURN_IF_ERROR(RestoreAnnouncement());
    return FoundWithAll();
  }
  if (!record->HasReplica(self_) || record->IsDrained(self_)) return absl::OkStatus();
  if (record->epoch == 0) REPOTXN_RETURN_IF_ERROR(CheckMayBegin());
  if (record->owner != self_ && !record->owner.IsNone()) {
    REPOTXN_ASSIGN_OR_RETURN(const auto alive,
                             sequencer_->Read({keys_.node(record->owner), "", 0}, kAnswerTimeout));
    if (!alive.empty()) return absl::OkStatus();
  }
  return Replace(*record);
}

}  // namespace repotxn::cluster
