#include "cluster/node.h"

#include <algorithm>
#include <atomic>
#include <map>
#include <thread>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "cluster/base/pem.h"
#include "cluster/base/timeouts.h"
#include "cluster/etcd/disk_name.h"
#include "cluster/etcd/etcd_sequencer.h"
#include "cluster/etcd/log_subscription.h"
#include "cluster/health/etcd_upkeep.h"
#include "cluster/health/fault_watch.h"
#include "cluster/health/local_condition.h"
#include "cluster/health/peer_hearsay.h"
#include "cluster/node/surveyor.h"
#include "cluster/peers/grpc_peer_link.h"
#include "cluster/peers/owner_watch.h"
#include "cluster/peers/peer_probe.h"
#include "services/store_copy.h"
#include "storage/base/steady_cond_var.h"
#include "storage/base/sync.h"
#include "storage/kv/metadata_store.h"
#include "storage/log.h"
#include "storage/posix_file_system.h"
#include "storage/random.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::cluster {
namespace {

constexpr absl::string_view kTakeOverMethod = "node.take_over";
constexpr absl::string_view kBarrierMethod = "node.read_barrier";
constexpr absl::Duration kAnswerTimeout = absl::Seconds(2);
// For a call that may have to connect first.
constexpr absl::Duration kLongAnswerTimeout = absl::Seconds(5);
constexpr absl::Duration kBarrierPause = absl::Milliseconds(100);
// Between two looks at the owner; at one that did not answer.
constexpr absl::Duration kLookPeriod = absl::Milliseconds(50);
constexpr absl::Duration kLookAgain = absl::Milliseconds(20);
constexpr absl::Duration kLastLook = absl::Milliseconds(150);
// Who is to own the log next is waited for until it has all but so many entries: writes are held back while it gets the rest.
constexpr uint64_t kBehindMax = 100;
constexpr absl::Duration kCatchUpPatience = absl::Seconds(5);
// Rounds between two looks at payload that nobody may want any more, and at the other members.
constexpr int kPayloadRounds = 200;
constexpr int kMemberRounds = 20;
// How long a node with a damaged store waits for another one, which may be starting at the same time.
constexpr absl::Duration kSourcePatience = absl::Seconds(15);
constexpr int kOvertakenCopiesMax = 10;
constexpr absl::Duration kMetadataLookPeriod = absl::Seconds(1);
constexpr absl::Duration kLastingFailure = absl::Seconds(10);

absl::StatusOr<std::unique_ptr<EtcdSequencer>> MakeSequencer(const NodeOptions& options) {
  EtcdOptions etcd = EtcdOptionsOf(options);
  for (std::string* const pem : {&etcd.ca_certificates, &etcd.certificate, &etcd.private_key}) {
    if (pem->empty()) continue;
    REPOTXN_ASSIGN_OR_RETURN(*pem, LoadPem(*pem));
  }
  return EtcdSequencer::Create(etcd);
}

absl::StatusOr<std::unique_ptr<GrpcPeerLink>> MakeLink(const NodeOptions& options, const wal::NodeName& self) {
  GrpcPeerLink::Options link;
  link.name = self;
  link.calls_max += Node::kEmbedderCallsMax;
  link.listen_address = options.nodes.at(options.self).peer;
  for (const auto& [name, addresses] : options.nodes) link.peers[name] = addresses.peer;
  link.certificates = {options.certificates.ca, options.certificates.certificate, options.certificates.key};
  link.lease = options.lease;
  if (options.etcd_prefix != kDefaultEtcdPrefix) link.etcd_prefix = options.etcd_prefix;
  return GrpcPeerLink::Create(std::move(link));
}

}  // namespace

class Node::Impl {
 public:
  Impl(const NodeOptions& options, std::function<void()> restart)
      : options_(options), keys_(options.store), restart_(std::move(restart)) {}

  absl::Status Open(const std::string& root, const txn::StoreOptions& store_options) {
    REPOTXN_ASSIGN_OR_RETURN(sequencer_, MakeSequencer(options_));
    if (!options_.etcd_user.empty()) {
      // A node starts without etcd, but waiting does not correct a password.
      absl::Status access = sequencer_->CheckAccess(keys_.record(), kAnswerTimeout);
      if (absl::IsPermissionDenied(access)) return access;
    }
    REPOTXN_RETURN_IF_ERROR(storage::MakeRootDirectory(root));
    REPOTXN_ASSIGN_OR_RETURN(file_system_, storage::OpenPosixFileSystem(root));
    REPOTXN_RETURN_IF_ERROR(CheckDiskIsOfStore(file_system_.get(), options_.store));
    REPOTXN_RETURN_IF_ERROR(BindDiskToEtcdPrefix(file_system_.get(), options_.etcd_prefix));
    REPOTXN_ASSIGN_OR_RETURN(
        self_, NameOfDisk(file_system_.get(), sequencer_.get(), keys_, options_.self, storage::SystemRandom()));
    REPOTXN_ASSIGN_OR_RETURN(link_, MakeLink(options_, self_));
    probe_ = std::make_unique<PeerProbe>(link_.get());
    members_ = std::make_unique<Members>(options_, self_, sequencer_.get(), link_.get());
    replication_ = {options_.store, self_, sequencer_.get(), link_.get()};
    REPOTXN_ASSIGN_OR_RETURN(wal::Lsn complete_at, CopyWhenNeeded());
    auto opened = txn::Store::Open(root, store_options, &replication_);
    if (absl::IsDataLoss(opened.status())) {
      REPOTXN_ASSIGN_OR_RETURN(complete_at, ReplaceDamagedStore(opened.status()));
      opened = txn::Store::Open(root, store_options, &replication_);
    }
    REPOTXN_ASSIGN_OR_RETURN(store_, std::move(opened));
    if (const absl::Status saved = SaveDiskName(file_system_.get(), self_); !saved.ok()) {
      storage::LogWarning(absl::StrCat("cannot save the disk's name; the next start tries again: ", saved.message()));
    }
    damage_ = std::make_unique<DamageReports>(store_.get(), link_.get());
    members_->Attach(store_->replica());
    condition_ = std::make_unique<LocalCondition>(store_.get(), file_system_.get(), storage::Clock::System(), options_.lease);
    faults_ = std::make_unique<FaultWatch>(condition_.get(), store_->replica()->log(), link_.get(), storage::Clock::System(), options_.lease);
    // What was copied is of several moments until then.
    while (store_->committed_lsn() < complete_at) {
      const absl::Status followed = store_->replica()->Follow().status();
      if (absl::IsOutOfRange(followed)) REPOTXN_RETURN_IF_ERROR(txn::AskForCopy(file_system_.get()));
      REPOTXN_RETURN_IF_ERROR(followed);
    }
    link_->Serve(kTakeOverMethod, [this](const wal::PeerRequest&, const wal::ByteSource&,
                                         const wal::ByteSink&) -> absl::StatusOr<std::string> {
      REPOTXN_RETURN_IF_ERROR(TakeOver());
      return std::string();
    });
    link_->Serve(kPingMethod, [this](const wal::PeerRequest&, const wal::ByteSource&, const wal::ByteSink&) {
      const bool is_lost = sequencer_->contact().IsLost(storage::Clock::System()->Monotonic());
      return absl::StatusOr<std::string>(std::string(is_lost ? kPingWithoutEtcd : absl::string_view()));
    });
    link_->Serve(kBarrierMethod, [this](const wal::PeerRequest&, const wal::ByteSource&,
                                        const wal::ByteSink&) -> absl::StatusOr<std::string> {
      REPOTXN_ASSIGN_OR_RETURN(const wal::Lsn newest, store_->ReadBarrier());
      return absl::StrCat(newest.value());
    });
    recovery_ = std::make_unique<Recovery>(store_->replica(), members_.get(), link_.get(), file_system_.get(), options_.names(), [this] {
      const storage::MutexLock lock(&mutex_);
      begins_again_ = true;
      wake_.SignalAll();
    });
    surveyor_ = std::make_unique<Surveyor>(store_->replica(), members_.get(), recovery_.get(), faults_.get(), sequencer_.get(),
                                           link_.get(), options_.lease);
    subscription_ = std::make_unique<LogSubscription>(store_->replica(), storage::Clock::System(), [this](const wal::KeyRange& range) {
      return sequencer_->Watch(range, kAnswerTimeout);
    });
    upkeep_ = std::make_unique<EtcdUpkeep>(store_.get(), sequencer_.get(), link_.get(), options_.etcd_space, options_.lease);
    reads_ = std::make_unique<ReadIndex>(store_.get(), sequencer_.get(), link_.get(), options_.names(), options_.lease);
    hearsay_ = std::make_unique<PeerHearsay>(store_->replica()->log(), link_.get(), storage::Clock::System(), options_.lease,
                                             options_.names(), [this] { Wake(); });
    thread_ = std::thread([this] { Work(); });
    // The other two threads block while etcd is unreachable.
    asker_ = std::thread([this] { hearsay_->Run([this] { return PauseUnlessStopped(); }); });
    watcher_ = std::thread([this] { WatchOwner(); });
    return absl::OkStatus();
  }

  absl::Status Stop() {
    {
      const storage::MutexLock lock(&mutex_);
      if (is_stopped_) return absl::OkStatus();
      is_stopped_ = true;
      wake_.SignalAll();
    }
    upkeep_->RequestStop();
    for (std::thread* const thread : {&thread_, &watcher_, &asker_}) {
      if (thread->joinable()) thread->join();
    }
    for (const absl::string_view method : {kTakeOverMethod, kBarrierMethod}) link_->Serve(method, nullptr);
    if (is_owner()) {
      const auto next = AwaitSuccessor(wal::NodeName());
      const absl::Status moved = next.ok() ? Transfer(*next) : next.status();
      if (!moved.ok()) {
        storage::LogWarning(absl::StrCat("cannot transfer log ownership: ", moved.message()));
      }
    }
    // After the transfer, which must not wait for a round of upkeep.
    upkeep_->Stop();
    surveyor_->StopServing();
    // Not before: who does not answer is replaced.
    link_->Serve(kPingMethod, nullptr);
    reads_->Stop();
    recovery_.reset();
    IgnoreBecause(members_->Withdraw(), "it lapses by itself");
    const absl::Status closed = store_->Close();
    link_->Stop();
    return closed;
  }

  txn::Store* store() { return store_.get(); }
  const NodeOptions& options() const { return options_; }
  Recovery* recovery() { return recovery_.get(); }
  FaultWatch* faults() { return faults_.get(); }
  LocalCondition* condition() { return condition_.get(); }
  Surveyor* surveyor() { return surveyor_.get(); }
  Members* members() { return members_.get(); }
  const EtcdUpkeep* upkeep() const { return upkeep_.get(); }
  ReadIndex* reads() { return reads_.get(); }
  GrpcPeerLink* link() { return link_.get(); }
  std::vector<NodeDamage> CollectDamage(DamageReports::Depth depth) {
    const auto record = store_->replica()->log()->record();
    return damage_->Collect(record ? record->replicas : options_.names(), depth);
  }
  bool is_member() const {
    const auto record = store_->replica()->log()->record();
    return !record || record->HasReplica(self_);
  }
  bool is_owner() const {
    // The store learns of a lost ownership only in the next round of Work().
    const txn::ReplicaStatus status = store_->replica()->Status();
    return status.is_owner && status.refusal.ok();
  }

  wal::NodeName owner() const {
    if (is_owner()) return self_;
    const auto record = hearsay_->record();
    // It is ours in the sequencer, and does not go on here yet.
    return record && record->owner != self_ ? record->owner : wal::NodeName();
  }

  wal::NodeName AwaitOwner(absl::Duration timeout) {
    storage::Clock* const clock = storage::Clock::System();
    const absl::Duration until = clock->Monotonic() + timeout;
    while (true) {
      const wal::NodeName found = owner();
      const absl::Duration left = until - clock->Monotonic();
      if (!found.IsNone() || left <= absl::ZeroDuration()) return found;
      const storage::MutexLock lock(&mutex_);
      if (is_stopped_) return wal::NodeName();
      wake_.WaitFor(&mutex_, std::min(left, RoundTime()));
    }
  }

  absl::Duration FailOverTime() const { return options_.lease + TakeOverTime(); }

  void AwaitOtherOwner(const wal::NodeName& known, absl::Duration timeout) {
    storage::Clock* const clock = storage::Clock::System();
    const absl::Duration until = clock->Monotonic() + timeout;
    while (owner() == known) {
      const absl::Duration left = until - clock->Monotonic();
      const storage::MutexLock lock(&mutex_);
      if (is_stopped_ || left <= absl::ZeroDuration()) return;
      wake_.WaitFor(&mutex_, std::min(left, RoundTime()));
    }
  }

  absl::Status Health() const {
    {
      const storage::MutexLock lock(&mutex_);
      if (!health_.ok()) return health_;
    }
    return is_member()
               ? absl::OkStatus()
               : absl::FailedPreconditionError("node is not currently a member of the cluster");
  }

  absl::StatusOr<wal::Lsn> ReadBarrier(absl::Duration timeout) {
    storage::Clock* const clock = storage::Clock::System();
    const absl::Duration until = clock->Monotonic() + timeout;
    while (true) {
      const wal::NodeName owner = AwaitOwner(until - clock->Monotonic());
      if (owner.IsNone()) return absl::UnavailableError("no node owns the store now");
      const absl::StatusOr<wal::Lsn> newest = owner == self_ ? store_->ReadBarrier() : AskForBarrier(owner);
      const absl::Duration left = until - clock->Monotonic();
      if (newest.ok() || left <= absl::ZeroDuration()) return newest;
      AwaitOtherOwner(owner, std::min(left, kBarrierPause));
    }
  }

  absl::Status Transfer(const wal::NodeName& to) {
    if (to == self_ && is_owner()) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(store_->replica()->HandOver(to));
    // Asked at once, not found out by looking: nobody can write until then.
    const absl::Status taken = link_->Call(to, kTakeOverMethod, "", {}, {}, std::max(options_.lease, TakeOverTime())).status();
    Wake();
    if (taken.ok()) return taken;
    return absl::UnavailableError(absl::StrCat("node ", to.plain().text(), " did not take over the log (", taken.message(),
                                               "); another node will within one lease period"));
  }

  absl::StatusOr<wal::NodeName> AwaitSuccessor(const wal::NodeName& wanted) {
    if (wanted == self_) return wanted;
    const auto record = store_->replica()->log()->record();
    std::vector<wal::NodeName> others = {wanted};
    if (wanted.IsNone()) {
      others = record ? record->replicas : std::vector<wal::NodeName>();
      std::erase_if(others, [&](const wal::NodeName& name) { return name == self_ || record->IsDrained(name); });
    }
    REPOTXN_ASSIGN_OR_RETURN(others, faults_->FittestFirst(std::move(others)));
    return AwaitCaughtUp(wanted, others);
  }

 private:
  absl::StatusOr<wal::NodeName> AwaitCaughtUp(const wal::NodeName& wanted, const std::vector<wal::NodeName>& others) {
    storage::Clock* const clock = storage::Clock::System();
    const absl::Duration until = clock->Monotonic() + kCatchUpPatience;
    while (true) {
      std::optional<uint64_t> least_behind;
      for (const wal::NodeName& name : others) {
        const auto view = AskForView(link_.get(), name);
        if (!view) continue;
        const uint64_t newest = store_->committed_lsn().value();
        const uint64_t behind = newest - std::min(newest, view->committed.lsn.value());
        if (behind <= kBehindMax) return name;
        least_behind = std::min(behind, least_behind.value_or(behind));
      }
      const std::string who = wanted.IsNone() ? "every other eligible node" : absl::StrCat("node ", wanted.plain().text());
      if (!least_behind) return absl::UnavailableError(absl::StrCat(who, " is unreachable"));
      if (clock->Monotonic() >= until) {
        return absl::UnavailableError(absl::StrCat(who, " is at least ", *least_behind, " entries behind: try again later"));
      }
      const storage::MutexLock lock(&mutex_);
      wake_.WaitFor(&mutex_, kLookPeriod);
    }
  }

  absl::StatusOr<wal::Lsn> AskForBarrier(const wal::NodeName& owner) {
    // The owner may have to finish one write to etcd before it starts this one.
    const absl::Duration timeout = kAnswerTimeout + 2 * sequencer_->latency();
    REPOTXN_ASSIGN_OR_RETURN(const std::string answer, link_->Call(owner, kBarrierMethod, "", {}, {}, timeout));
    uint64_t newest = 0;
    if (!absl::SimpleAtoi(answer, &newest)) {
      return absl::DataLossError("invalid response from a node: expected an LSN");
    }
    return wal::Lsn(newest);
  }

  // From where on a copy that was made shows one moment; zero: none was needed.
  absl::StatusOr<wal::Lsn> CopyWhenNeeded() {
    REPOTXN_ASSIGN_OR_RETURN(bool is_needed, txn::WantsCopy(file_system_.get()));
    REPOTXN_ASSIGN_OR_RETURN(const bool has_store, storage::Exists(*file_system_, txn::layout::StoreFile()));
    if (!is_needed && has_store) return wal::Lsn::Zero();
    if (!is_needed) {
      // A new directory: is the log still there from its first entry on?
      REPOTXN_ASSIGN_OR_RETURN(const auto trim, sequencer_->Read({keys_.trim(), "", 0}, kLongAnswerTimeout));
      if (trim.empty()) return wal::Lsn::Zero();
      REPOTXN_ASSIGN_OR_RETURN(const wal::LogPosition position, wal::DecodeReplicaPosition(trim.front().value));
      is_needed = position.lsn > wal::Lsn::Zero();
    }
    if (!is_needed) return wal::Lsn::Zero();
    return CopyFromAnyNode();
  }

  absl::StatusOr<wal::Lsn> ReplaceDamagedStore(const absl::Status& damage) {
    // Until the log has had an owner, this may be the founder's disk, and the others may be empty.
    const auto rows = sequencer_->Read({keys_.record(), "", 0}, kSourcePatience);
    if (!rows.ok() || rows->empty()) return damage;
    REPOTXN_ASSIGN_OR_RETURN(const wal::ReplicaRecord record, wal::DecodeRecord(rows->front().value));
    if (record.epoch == 0 || record.replicas == std::vector{self_}) return damage;
    storage::LogError(absl::StrCat("the store is damaged and will be copied from another node: ", damage.message()));
    const absl::Duration until = storage::Clock::System()->Monotonic() + kSourcePatience;
    while (true) {
      absl::StatusOr<wal::Lsn> complete_at = CopyFromAnyNode();
      if (complete_at.ok()) return complete_at;
      if (storage::Clock::System()->Monotonic() >= until) {
        return absl::DataLossError(absl::StrCat(damage.message(), "; copying another node failed: ", complete_at.status().message()));
      }
      const storage::MutexLock lock(&mutex_);
      wake_.WaitFor(&mutex_, RoundTime());
    }
  }

  absl::StatusOr<wal::Lsn> CopyFromAnyNode() {
    REPOTXN_ASSIGN_OR_RETURN(const auto rows, sequencer_->Read({keys_.record(), "", 0}, kLongAnswerTimeout));
    REPOTXN_RETURN_IF_ERROR(members_->Learn());
    absl::Status last = absl::UnavailableError("there is no other node to copy the store from");
    // A sequencer that has lost its rows is given them again by nodes that run.
    std::vector<wal::NodeName> others = options_.names();
    bool is_named_owner = false;
    if (!rows.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(wal::ReplicaRecord record, wal::DecodeRecord(rows.front().value));
      others = std::move(record.replicas);
      is_named_owner = record.owner == self_;
    }
    // The log is kept for who is seen to come. An owner stays unannounced, so that it is replaced while it copies.
    const absl::Status announced = is_named_owner ? absl::OkStatus() : members_->Announce();
    // A full etcd refuses it. It is tried again in the background.
    if (!absl::IsUnavailable(announced)) REPOTXN_RETURN_IF_ERROR(announced);
    std::erase(others, self_);
    REPOTXN_ASSIGN_OR_RETURN(others, CopySources(file_system_.get(), link_.get(), others));
    for (const wal::NodeName& name : others) {
      std::vector<wal::NodeName> witnesses = others;
      std::erase_if(witnesses, [&](const wal::NodeName& other) { return other == name || !AskForView(link_.get(), other); });
      const auto copied =
          txn::CopyStoreWithWitnesses(file_system_.get(), storage::SystemRandom(), replication_, name, witnesses);
      last = copied.status();
      if (!copied.ok()) continue;
      storage::LogInfo(absl::StrCat("copied the store of node ", name.text(), " at LSN ",
                                    copied->position.lsn.value(), ": ", copied->files_sent,
                                    " files transferred, ", copied->files_kept, " reused"));
      if (copied->files_damaged > 0) {
        storage::LogError(absl::StrCat("no node had a good copy of ", copied->files_damaged, " files; see `repotxn scrub status`"));
      }
      return copied->complete_at;
    }
    return last;
  }

  // How often a node looks when nothing wakes it.
  absl::Duration RoundTime() const { return std::min(options_.lease / 8, absl::Milliseconds(250)); }

  absl::Duration TakeOverTime() const { return Timeouts(options_.lease).TakeOver(sequencer_->latency()); }

  void Wake() {
    const storage::MutexLock lock(&mutex_);
    wake_.SignalAll();
  }

  absl::Status TakeOver(const std::optional<wal::ReplicaRecord>& judged = std::nullopt) {
    const absl::Status taken = store_->replica()->TakeOver(judged);
    const storage::MutexLock lock(&mutex_);
    // It has a lease of its own to find a majority.
    if (taken.ok()) reached_at_ = storage::Clock::System()->Monotonic();
    wake_.SignalAll();
    return taken;
  }

  // Takes the log from an owner that is gone, unless another node is faster.
  absl::Status Replace(const wal::ReplicaRecord& record) {
    const bool has_stranger = std::any_of(record.replicas.begin(), record.replicas.end(),
                                          [this](const wal::NodeName& name) { return !members_->AddressesOf(name); });
    if (has_stranger) REPOTXN_RETURN_IF_ERROR(members_->Learn());
    const auto reached = ReachMajority(record, Timeouts(options_.lease).round_trip());
    if (!reached) {
      return absl::UnavailableError("node cannot reach a majority of the cluster");
    }
    REPOTXN_RETURN_IF_ERROR(faults_->CheckMayClaim(record));
    REPOTXN_RETURN_IF_ERROR(recovery_->CheckMayOwn(record, *reached));
    const absl::Status taken = TakeOver(record);
    return absl::IsAborted(taken) ? absl::OkStatus() : taken;
  }

  // Sees an owner that is gone, and the next one, sooner than the rounds of Work() do.
  void WatchOwner() {
    OwnerWatch watch(self_, link_.get(), storage::Clock::System());
    wal::SequencedReplicator* const log = store_->replica()->log();
    bool was_silent = false;
    while (!IsStopped()) {
      // The other thread is blocked then, and cannot hand over.
      if (condition_->IsDiskHung() && is_announced_.exchange(false)) IgnoreBecause(members_->Withdraw(), "it lapses by itself");
      const auto record = log->record();
      const bool has_other = record && !record->owner.IsNone() && record->owner != self_;
      const auto found = has_other ? watch.Look(*record) : OwnerWatch::Finding::kAnswers;
      const bool may_own = record && record->HasReplica(self_) && !record->IsDrained(self_) && store_->Health().ok();
      const bool is_due = found == OwnerWatch::Finding::kReplace ||
                          (found == OwnerWatch::Finding::kWithoutEtcd &&
                           sequencer_->contact().IsSteady(storage::Clock::System()->Monotonic()));
      const bool is_replaced = is_due && may_own && Replace(*record).ok();
      // Not after the first miss: the read would delay the look that confirms it.
      if (std::exchange(was_silent, found != OwnerWatch::Finding::kAnswers) && was_silent && !is_replaced) {
        // Who forwards writes waits for the next owner.
        const auto shown = log->ReadRecord();
        if (shown.ok() && *shown != record) Wake();
      }
      const storage::MutexLock lock(&mutex_);
      if (!is_stopped_) wake_.WaitFor(&mutex_, found == OwnerWatch::Finding::kAnswers ? kLookPeriod : kLookAgain);
    }
  }

  // Readers still wait for entries.
  void FollowUntilStopped() {
    while (!IsStopped() && store_->replica()->Follow().ok()) store_->replica()->AwaitNews(RoundTime());
  }

  void Work() {
    absl::Status logged;
    absl::Duration unchanged_since;
    for (int round = 0; !IsStopped(); ++round) {
      if (BeginsAgain() || RequestCopyForMetadata() || condition_->ShouldReopen()) {
        restart_();
        return FollowUntilStopped();
      }
      const absl::Status done = WorkOnce(round);
      condition_->NoteRound(done);
      // kFailedPrecondition: etcd has answered, with rows from a backup.
      if (done.ok() || absl::IsFailedPrecondition(done)) hearsay_->NoteContact();
      if (absl::IsOutOfRange(done) && txn::AskForCopy(file_system_.get()).ok()) {
        storage::LogWarning(
            "node is behind the retained log; restarting with a copy of another node's store");
        return restart_();
      }
      // Whoever follows has waited for news; the others look now and then.
      const bool has_waited = done.ok() && !store_->replica()->log()->is_owner();
      const storage::MutexLock lock(&mutex_);
      if (done.ok() && !health_.ok()) storage::LogInfo("node is following the log");
      const absl::Duration now = storage::Clock::System()->Monotonic();
      if (done != health_) unchanged_since = now;
      // At startup and during an outage, a cause is logged only if it lasts, as a wrong password does.
      if (!done.ok() && (health_.ok() || (done != logged && now - unchanged_since >= kLastingFailure))) {
        storage::LogWarning(absl::StrCat("node cannot follow the log: ", done.message()));
        logged = done;
      }
      health_ = done;
      if (!has_waited && !is_stopped_) wake_.WaitFor(&mutex_, RoundTime());
    }
  }

  absl::Status HandOverIfFaulty() {
    for (const wal::NodeName& node : faults_->Successors()) {
      if (!AwaitCaughtUp(node, {node}).ok()) continue;
      condition_->NoteHandOver();
      return Transfer(node);
    }
    return absl::OkStatus();
  }

  // Only a copy repairs meta/. It is not requested without a healthy source, since the node serves nothing until it is done.
  bool RequestCopyForMetadata() {
    const absl::Duration now = storage::Clock::System()->Monotonic();
    if (now < next_metadata_look_) return false;
    next_metadata_look_ = now + kMetadataLookPeriod;
    if (store_->ScrubStatus().metadata.ok()) return false;
    const std::vector<NodeDamage> nodes = CollectDamage(DamageReports::Depth::kKnown);
    const bool has_source = std::any_of(nodes.begin(), nodes.end(), [](const NodeDamage& node) { return !node.is_metadata_damaged; });
    if (!has_source || !txn::AskForCopyAfterDamage(file_system_.get()).ok()) return false;
    storage::LogError("meta/ is damaged: the node restarts with a copy of another node's store");
    return true;
  }

  bool BeginsAgain() const {
    const storage::MutexLock lock(&mutex_);
    return begins_again_;
  }
  bool IsStopped() const {
    const storage::MutexLock lock(&mutex_);
    return is_stopped_;
  }

  bool PauseUnlessStopped() {
    const storage::MutexLock lock(&mutex_);
    if (!is_stopped_) wake_.WaitFor(&mutex_, RoundTime());
    return !is_stopped_;
  }

  // A store that has stopped takes nothing more until it is opened again, so another node has to own the log.
  void StandAside() {
    wal::SequencedReplicator* const log = store_->replica()->log();
    absl::Status done = members_->Withdraw();
    // Writes are still forwarded, to whichever node owns the log now.
    done.Update(log->CheckOwnership());
    done.Update(log->ReadRecord().status());
    if (std::exchange(has_stood_aside_, done.ok()) && !done.ok()) {
      storage::LogWarning(absl::StrCat("cannot leave the log to another node; trying again: ", done.message()));
    }
  }

  absl::Status WorkOnce(int round) {
    txn::Replica* const replica = store_->replica();
    if (absl::Status fault = store_->Health(); !fault.ok()) {
      StandAside();
      return fault;
    }
    // The others wait for an announced node that has claimed the log, even if it cannot catch up.
    const bool is_stuck = !is_owner() && condition_->IsStuck();
    if (is_stuck) {
      const auto record = replica->log()->ReadRecord();
      if (record.ok() && *record && (*record)->owner == self_ && is_announced_.exchange(false)) {
        REPOTXN_RETURN_IF_ERROR(members_->Withdraw());
      }
    }
    if (!is_stuck && !condition_->IsDiskHung() && !is_announced_.exchange(true)) {
      IgnoreBecause(members_->Announce(), "it is tried again in the background");
    }
    REPOTXN_RETURN_IF_ERROR(HandOverIfFaulty());
    REPOTXN_RETURN_IF_ERROR(FollowAndCheckOwner());
    if (round % kMemberRounds == 0) {
      REPOTXN_RETURN_IF_ERROR(replica->log()->is_owner() ? members_->TidyUp() : members_->Learn());
    }
    if (round % kPayloadRounds == kPayloadRounds - 1) {
      REPOTXN_RETURN_IF_ERROR(replica->RemoveDeadPayload());
    }
    return subscription_->FollowFor(RoundTime());
  }

  absl::Status FollowAndCheckOwner() {
    txn::Replica* const replica = store_->replica();
    // One request instead of four while nothing happens.
    if (std::exchange(has_followed_, false)) {
      REPOTXN_ASSIGN_OR_RETURN(has_followed_, replica->IsIdleFollower());
      if (has_followed_) return absl::OkStatus();
    }
    while (true) {
      const absl::StatusOr<int> applied = replica->Follow();
      condition_->NoteApplied(applied.status());
      REPOTXN_RETURN_IF_ERROR(applied.status());
      if (*applied == 0) break;
    }
    REPOTXN_RETURN_IF_ERROR(replica->log()->is_owner() ? KeepOnlyWithMajority() : ClaimWhatNobodyHas());
    has_followed_ = true;
    return absl::OkStatus();
  }

  // Other replicas that answer and make a majority with this one; nothing if there are too few.
  std::optional<std::vector<wal::NodeName>> ReachMajority(const wal::ReplicaRecord& record, absl::Duration timeout) {
    std::vector<wal::NodeName> others = record.replicas;
    std::erase(others, self_);
    std::vector<wal::NodeName> reached = probe_->Reach(others, record.majority() - 1, timeout);
    return reached.size() + 1 >= record.majority() ? std::optional(std::move(reached)) : std::nullopt;
  }

  absl::Status KeepOnlyWithMajority() {
    storage::Clock* const clock = storage::Clock::System();
    const absl::Duration now = clock->Monotonic();
    if (now < next_look_) return absl::OkStatus();
    absl::Duration timeout = Timeouts(options_.lease).round_trip();
    {
      // Once a whole look has failed, the next ones end with the lease.
      const storage::MutexLock lock(&mutex_);
      if (missed_at_ > reached_at_) timeout = std::min(timeout, reached_at_ + options_.lease - now);
    }
    const auto record = store_->replica()->log()->record();
    const bool is_reached = !record || ReachMajority(*record, std::max(timeout, kLookPeriod));
    if (is_reached) next_look_ = now + options_.lease / 4;
    {
      const storage::MutexLock lock(&mutex_);
      if (!is_reached) missed_at_ = clock->Monotonic();
      if (is_reached) reached_at_ = clock->Monotonic();
      if (!is_reached && clock->Monotonic() - reached_at_ < options_.lease) return absl::OkStatus();
    }
    if (is_reached) return recovery_->CheckStillOwns();
    // The partition may have ended during the look. A release would then fail the writes that have just resumed.
    if (ReachMajority(*record, kLastLook)) {
      const storage::MutexLock lock(&mutex_);
      reached_at_ = clock->Monotonic();
      return absl::OkStatus();
    }
    storage::LogWarning("node cannot reach a majority of the cluster; releasing log ownership");
    return store_->replica()->HandOver(wal::NodeName());
  }

  // The first by name does: the others have no log of their own to begin with. Their disks are those that the record will name.
  absl::Status FoundWithAll() {
    if (options_.nodes.begin()->first != options_.self) {
      return absl::UnavailableError(
          absl::StrCat("cluster is not initialized yet: etcd has no record of this store under ", options_.etcd_prefix));
    }
    for (const auto& [name, addresses] : options_.nodes) {
      if (name == self_) continue;
      const absl::Status answer = link_->Call(name, kPingMethod, "", {}, {}, kPingTimeout).status();
      if (answer.ok()) continue;
      return absl::UnavailableError(absl::StrCat("cluster is not initialized yet: node ",
                                                 name.text(), " has not been started (", answer.message(), ")"));
    }
    REPOTXN_RETURN_IF_ERROR(recovery_->CheckMayFound());
    const absl::Status founded = store_->replica()->Found(options_.names());
    return absl::IsAlreadyExists(founded) ? absl::OkStatus() : founded;
  }

  // Nobody has owned the log yet. What it begins with may be on the founder's disk alone: first a majority copies that [hard case A21].
  absl::Status CheckMayBegin() {
    if (options_.nodes.begin()->first != options_.self) return absl::UnavailableError("store has had no owner yet");
    return store_->replica()->CheckCanDoWithout(wal::NodeName());
  }

  absl::Status ClaimWhatNobodyHas() {
    txn::Replica* const replica = store_->replica();
    REPOTXN_ASSIGN_OR_RETURN(const auto record, replica->log()->ReadRecord());
    if (!record) return FoundWithAll();
    if (!record->HasReplica(self_) || record->IsDrained(self_)) return absl::OkStatus();
    if (record->epoch == 0) REPOTXN_RETURN_IF_ERROR(CheckMayBegin());
    if (record->owner != self_ && !record->owner.IsNone()) {
      REPOTXN_ASSIGN_OR_RETURN(const auto alive, sequencer_->Read({keys_.node(record->owner), "", 0}, kAnswerTimeout));
      if (!alive.empty()) return absl::OkStatus();
    }
    return Replace(*record);
  }

  const NodeOptions options_;
  const wal::ReplicaKeys keys_;
  const std::function<void()> restart_;
  std::unique_ptr<storage::FileSystem> file_system_;  // for what is done while the store is not open
  std::unique_ptr<EtcdSequencer> sequencer_;
  std::unique_ptr<GrpcPeerLink> link_;
  std::unique_ptr<PeerProbe> probe_;
  wal::NodeName self_;  // with its disk
  std::unique_ptr<Members> members_;
  txn::Replication replication_;
  std::unique_ptr<txn::Store> store_;
  std::unique_ptr<ReadIndex> reads_;
  std::unique_ptr<Recovery> recovery_;
  std::unique_ptr<DamageReports> damage_;
  std::unique_ptr<LocalCondition> condition_;
  std::unique_ptr<FaultWatch> faults_;
  std::unique_ptr<EtcdUpkeep> upkeep_;
  std::unique_ptr<Surveyor> surveyor_;
  std::unique_ptr<PeerHearsay> hearsay_;
  std::unique_ptr<LogSubscription> subscription_;  // of the first thread

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::SteadyCondVar wake_;
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;
  bool begins_again_ ABSL_GUARDED_BY(mutex_) = false;  // with a copy that an operator wants
  absl::Status health_ ABSL_GUARDED_BY(mutex_) = absl::UnavailableError("node has just started");
  absl::Duration reached_at_ ABSL_GUARDED_BY(mutex_);  // when a majority was reached last
  absl::Duration missed_at_ ABSL_GUARDED_BY(mutex_);   // when it was last not reached
  std::thread thread_, watcher_, asker_;
  absl::Duration next_look_;  // of the first thread: for a majority
  absl::Duration next_metadata_look_;  // of the first thread
  bool has_followed_ = false;  // of the first thread: its last round succeeded
  bool has_stood_aside_ = true;  // of the first thread: whether StandAside() succeeded last time
  std::atomic<bool> is_announced_{false};
};

Node::Node(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}

Node::~Node() {
  const absl::Status stopped = Stop();
  if (!stopped.ok()) storage::LogError(absl::StrCat("stopping the node failed: ", stopped.message()));
}

absl::StatusOr<std::unique_ptr<Node>> Node::Open(const std::string& root, const txn::StoreOptions& store_options,
                                                 const NodeOptions& options, std::function<void()> restart) {
  REPOTXN_RETURN_IF_ERROR(CheckNodeOptions(options));
  if (!restart) return absl::InvalidArgumentError("invalid restart callback: expected a function");
  for (int copies = 1;; ++copies) {
    auto impl = std::make_unique<Impl>(options, restart);
    const absl::Status opened = impl->Open(root, store_options);
    if (opened.ok()) return std::unique_ptr<Node>(new Node(std::move(impl)));
    if (!absl::IsOutOfRange(opened) || copies == kOvertakenCopiesMax) return opened;
    // The next copy reuses the files of this one, so it is faster.
    storage::LogWarning("the log was trimmed while the store was copied; copying again (a larger etcd.retention avoids this)");
  }
}

txn::Store* Node::store() { return impl_->store(); }
const NodeOptions& Node::options() const { return impl_->options(); }
Members* Node::members() { return impl_->members(); }
ReadIndex* Node::reads() { return impl_->reads(); }
GrpcPeerLink* Node::link() { return impl_->link(); }
bool Node::is_member() const { return impl_->is_member(); }
bool Node::is_owner() const { return impl_->is_owner(); }
wal::NodeName Node::owner() const { return impl_->owner(); }
wal::NodeName Node::AwaitOwner(absl::Duration timeout) { return impl_->AwaitOwner(timeout); }
absl::Duration Node::FailOverTime() const { return impl_->FailOverTime(); }
void Node::AwaitOtherOwner(const wal::NodeName& known, absl::Duration timeout) { impl_->AwaitOtherOwner(known, timeout); }
absl::Status Node::Health() const { return impl_->Health(); }
absl::StatusOr<wal::Lsn> Node::ReadBarrier(absl::Duration timeout) { return impl_->ReadBarrier(timeout); }
absl::StatusOr<ClusterStatus> Node::Status() { return impl_->surveyor()->ReadStatus(); }
Survey Node::TakeSurvey() { return impl_->surveyor()->Run(); }
absl::Status Node::Transfer(const wal::NodeName& to) { return impl_->Transfer(to); }
Recovery* Node::recovery() { return impl_->recovery(); }
std::vector<NodeDamage> Node::CollectDamage(DamageReports::Depth depth) { return impl_->CollectDamage(depth); }
absl::StatusOr<wal::NodeName> Node::AwaitSuccessor(const wal::NodeName& wanted) { return impl_->AwaitSuccessor(wanted); }
std::vector<std::string> Node::CollectFaults() { return impl_->faults()->Risks(); }
EtcdUsage Node::CurrentEtcdUsage() const { return impl_->upkeep()->CurrentUsage(); }
EtcdUsage Node::LastEtcdUsage() const { return impl_->upkeep()->LastUsage(); }
absl::Status Node::CheckFit() { return impl_->faults()->CheckFit(); }
void Node::NoteWriteFailure(const absl::Status& failure, int64_t bytes) { impl_->condition()->NoteWriteFailure(failure, bytes); }
absl::Status Node::Stop() { return impl_->Stop(); }

}  // namespace repotxn::cluster
