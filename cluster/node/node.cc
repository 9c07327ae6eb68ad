#include "cluster/node.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "cluster/base/timeouts.h"
#include "cluster/etcd/disk_name.h"
#include "cluster/etcd/etcd_sequencer.h"
#include "cluster/health/epoch_promises.h"
#include "cluster/health/etcd_binding.h"
#include "cluster/health/etcd_upkeep.h"
#include "cluster/health/fault_watch.h"
#include "cluster/health/local_condition.h"
#include "cluster/health/peer_hearsay.h"
#include "cluster/health/peer_positions.h"
#include "cluster/node/catch_up.h"
#include "cluster/node/failover_watch.h"
#include "cluster/node/member_upkeep.h"
#include "cluster/node/node_profile.h"
#include "cluster/node/node_rounds.h"
#include "cluster/node/node_setup.h"
#include "cluster/node/node_signal.h"
#include "cluster/node/ownership.h"
#include "cluster/node/peer_epochs.h"
#include "cluster/node/reader_listing.h"
#include "cluster/node/surveyor.h"
#include "cluster/peers/grpc_peer_link.h"
#include "cluster/peers/owner_watch.h"
#include "services/replica/promised_epoch.h"
#include "services/replica/replica_engine.h"
#include "storage/base/thread.h"
#include "storage/log.h"
#include "storage/posix_file_system.h"
#include "storage/random.h"
#include "storage/status_macros.h"
#include "txn/commit/freshness.h"
#include "txn/state/store_root.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::cluster {
namespace {

constexpr absl::string_view kBarrierMethod = "node.read_barrier";
constexpr absl::Duration kBarrierPause = absl::Milliseconds(100);
// Without a source that keeps its log, the trim may overtake every copy.
constexpr int kOvertakenCopiesMax = 10;

}  // namespace

class Node::Impl {
 public:
  explicit Impl(const NodeOptions& options) : options_(options), keys_(options.store) {}
  ~Impl() { epochs_.Attach(nullptr); }

  txn::ReplicaEngine* replica() const { return txn::ReplicaEngine::Of(store_.get()); }

  absl::Status Open(const std::string& root, const txn::StoreOptions& store_options, const std::function<void()>& restart) {
    REPOTXN_ASSIGN_OR_RETURN(LoadedCertificates certificates, LoadNodeCertificates(options_));
    profile_.SetCertificateExpiry(certificates.expiry);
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
    const absl::StatusOr<uint64_t> bound = ReadEtcdBinding(*file_system_);
    if (!absl::IsDataLoss(bound.status())) REPOTXN_RETURN_IF_ERROR(bound.status());
    sequencer_->identity()->Bind(bound.value_or(0));
    epochs_.SetPromised(txn::ReadPromisedEpoch(*file_system_).value_or(0));  // OpenStore() repairs or reports an error.
    REPOTXN_ASSIGN_OR_RETURN(link_, GrpcPeerLink::Create(LinkOptions(std::move(certificates.pem))));
    members_ = std::make_unique<MemberDirectory>(options_, self_, sequencer_.get(), link_.get());
    members_->Remember(ReadAddressBook(*file_system_));
    replication_ = {options_.store, self_, sequencer_.get(), link_.get(), options_.is_reader};
    replication_.replaces_disk = ReplacesLostDisk(file_system_.get(), sequencer_.get(), keys_, self_);
    if (options_.is_reader) {
      listing_ = std::make_unique<ReaderListing>(options_, self_, sequencer_.get(), storage::Clock::System());
      REPOTXN_RETURN_IF_ERROR(listing_->Start());
    }
    REPOTXN_RETURN_IF_ERROR(OpenStore(root, store_options, bound.status()));
    if (const absl::Status saved = SaveDiskName(file_system_.get(), self_); !saved.ok()) {
      storage::LogWarning(absl::StrCat("cannot save the disk's name; the next start tries again: ", saved.message()));
    }
    damage_ = std::make_unique<DamageCollector>(store_.get(), link_.get());
    members_->Attach(replica());
    if (listing_) listing_->Attach(replica());
    condition_ = std::make_unique<LocalCondition>(store_.get(), file_system_.get(), storage::Clock::System(), options_.lease);
    faults_ = std::make_unique<FaultWatch>(condition_.get(), replica()->log(), link_.get(), storage::Clock::System(), options_.lease);
    binding_ = std::make_unique<EtcdBinding>(file_system_.get(), sequencer_.get(), replica()->log(), link_.get());
    promises_ = std::make_unique<EpochPromises>(file_system_.get(), sequencer_.get(), replica()->log(), link_.get());
    replica()->SetClaimCheck(std::bind_front(&EpochPromises::Collect, promises_.get()));
    recovery_ = std::make_unique<NodeRecovery>(replica(), members_.get(), link_.get(), file_system_.get(), options_.names(),
                                           [this] { signal_.BeginAgain(); }, binding_.get());
    ownership_ = std::make_unique<Ownership>(options_, self_, store_.get(), sequencer_.get(), link_.get(), members_.get(),
                                             faults_.get(), recovery_.get(), &signal_);
    upkeep_ = std::make_unique<EtcdUpkeep>(store_.get(), sequencer_.get(), link_.get(), options_.etcd_space, options_.lease);
    link_->Serve(kTakeOverMethod, [this](const wal::PeerRequest&, const wal::ByteSource&,
                                         const wal::ByteSink&) -> absl::StatusOr<std::string> {
      REPOTXN_RETURN_IF_ERROR(ownership_->TakeOver());
      return std::string();
    });
    link_->Serve(kPingMethod, [this](const wal::PeerRequest& request, const wal::ByteSource&, const wal::ByteSink&) {
      return AnswerPing(request);
    });
    link_->Serve(kBarrierMethod, [this](const wal::PeerRequest&, const wal::ByteSource&,
                                        const wal::ByteSink&) -> absl::StatusOr<std::string> {
      REPOTXN_ASSIGN_OR_RETURN(const wal::Lsn newest, store_->ReadBarrier());
      return absl::StrCat(newest.value());
    });
    surveyor_ = std::make_unique<Surveyor>(replica(), members_.get(), recovery_.get(), faults_.get(), sequencer_.get(),
                                           link_.get(), options_.lease, [this](NodeReport* report) { profile_.Describe(report); });
    positions_ = std::make_unique<PeerPositions>(replica()->log(), link_.get());
    reads_ = std::make_unique<ReadIndex>(store_.get(), sequencer_.get(), link_.get(), options_.names(), options_.lease,
                                         [this] { return positions_->Newest(); });
    replica()->freshness()->SetSource(std::bind_front(&ReadIndex::CatchUp, reads_.get()));
    replica()->freshness()->SetReadSource(std::bind_front(&ReadIndex::CatchUpForRead, reads_.get()));
    hearsay_ = std::make_unique<PeerHearsay>(replica()->log(), link_.get(), storage::Clock::System(), options_.lease,
                                             options_.names(), [this] { signal_.Notify(); });
    rounds_ = std::make_unique<NodeRounds>(options_, store_.get(), file_system_.get(), link_.get(), subscription_.get(),
                                           members_.get(), damage_.get(), condition_.get(), faults_.get(), hearsay_.get(),
                                           ownership_.get(), recovery_.get(), binding_.get(), &signal_, restart);
    failover_ = std::make_unique<FailoverWatch>(store_.get(), sequencer_.get(), link_.get(), condition_.get(), ownership_.get(), &signal_);
    member_upkeep_ = std::make_unique<MemberUpkeep>(store_.get(), file_system_.get(), members_.get(), options_.lease);
    signal_.Attach(Workers());
    member_upkeep_->Start(RoundTime(options_));
    rounds_->Start();
    // The other two threads block while etcd is unreachable.
    hearsay_->Start(RoundTime(options_));
    failover_->Start();
    DeclareRetention(store_options);
    expiry_watch_.StartAtOpening([this] {
      do {
        profile_.WarnOfExpiry(storage::Clock::System()->Now());
      } while (expiry_watch_.Wait(absl::Hours(1)));
    });
    for (const std::string& method : options_.embedder_methods) link_->Serve(method, nullptr);
    link_->EndStart();
    return absl::OkStatus();
  }

  absl::Status Stop() {
    if (!signal_.Stop()) return absl::OkStatus();
    upkeep_->RequestStop();
    replica()->log()->StopTrimming();
    member_upkeep_->worker()->RequestStop();
    for (storage::Worker* const worker : Workers()) worker->Stop();
    for (const absl::string_view method : {kTakeOverMethod, kBarrierMethod}) link_->Serve(method, nullptr);
    if (ownership_->is_owner()) {
      const auto next = ownership_->AwaitSuccessor(wal::NodeName());
      const absl::Status moved = next.ok() ? ownership_->Transfer(*next) : next.status();
      if (!moved.ok()) {
        storage::LogWarning(absl::StrCat("cannot transfer log ownership: ", moved.message()));
      }
    }
    // After the transfer, which must not wait for a round of upkeep.
    upkeep_->Stop();
    member_upkeep_->worker()->Stop();
    surveyor_->StopServing();
    // Not before: who does not answer is replaced.
    link_->Serve(kPingMethod, nullptr);
    reads_->Stop();
    recovery_.reset();
    binding_.reset();
    promises_->Stop();
    IgnoreBecause(members_->Withdraw(), "it lapses by itself");
    if (listing_) listing_->Stop();
    const absl::Status closed = store_->Close();
    if (listing_ && !listing_->Withdraw().ok()) storage::LogWarning("cannot tell etcd that the reader has stopped; its listing will expire");
    link_->Stop();
    return closed;
  }

  txn::Store* store() { return store_.get(); }
  const NodeOptions& options() const { return options_; }
  NodeRecovery* recovery() { return recovery_.get(); }
  FaultWatch* faults() { return faults_.get(); }
  LocalCondition* condition() { return condition_.get(); }
  Ownership* ownership() { return ownership_.get(); }
  MemberDirectory* members() { return members_.get(); }
  const EtcdUpkeep* upkeep() const { return upkeep_.get(); }
  ReadIndex* reads() { return reads_.get(); }
  NodeProfile* profile() { return &profile_; }
  GrpcPeerLink* link() { return link_.get(); }
  std::vector<NodeDamage> CollectDamage(DamageReports::Depth depth) {
    const auto record = replica()->log()->record();
    return damage_->Collect(record ? record->replicas : options_.names(), depth);
  }
  bool is_member() const {
    const auto record = replica()->log()->record();
    return record ? record->HasReplica(self_) : !options_.is_reader;
  }
  bool is_reader() const { return options_.is_reader && !is_member(); }
  bool may_serve_stale_reads() const { return !is_reader() || listing_->Covers(store_->committed_lsn()); }

  absl::StatusOr<ClusterStatus> Status() {
    REPOTXN_ASSIGN_OR_RETURN(ClusterStatus status, surveyor_->ReadStatus());
    // After the head was read, so that a node which keeps up shows no lag.
    positions_->AskNow(status.members);
    positions_->Describe(&status.members);
    return status;
  }

  Survey TakeSurvey() {
    Survey survey = surveyor_->Run();
    positions_->Describe(&survey.members);
    for (MemberStatus& member : survey.members) {
      const auto view = survey.views.find(member.name);
      if (view != survey.views.end()) member.committed_lsn = view->second.committed.lsn;
    }
    return survey;
  }

  wal::NodeName owner() const {
    if (ownership_->is_owner()) return self_;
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
      if (!signal_.WaitUnlessStopped(std::min(left, RoundTime(options_)))) return wal::NodeName();
    }
  }

  absl::Duration FailOverTime() const { return Timeouts(options_.lease).FailOver(sequencer_->latency()); }

  void AwaitOtherOwner(const wal::NodeName& known, absl::Duration timeout) {
    storage::Clock* const clock = storage::Clock::System();
    const absl::Duration until = clock->Monotonic() + timeout;
    while (owner() == known) {
      const absl::Duration left = until - clock->Monotonic();
      if (left <= absl::ZeroDuration() || !signal_.WaitUnlessStopped(std::min(left, RoundTime(options_)))) return;
    }
  }

  absl::Status Health() const {
    REPOTXN_RETURN_IF_ERROR(rounds_->health());
    if (!may_serve_stale_reads()) return absl::UnavailableError("the reader is not listed in etcd yet, or is catching up");
    return is_member() || is_reader()
               ? absl::OkStatus()
               : absl::FailedPreconditionError("node is not currently a member of the cluster");
  }

  // A probe needs no token, so these messages name no repository.
  absl::Status CheckWritable() const {
    REPOTXN_RETURN_IF_ERROR(CheckIsInCluster());
    // A node that does not follow would show old refs as new ones, and forward to nobody.
    if (!Health().ok()) return absl::UnavailableError("the node is not following the log");
    // An owner keeps the log after a failed write only if no other node is healthier.
    const bool has_given_way = condition_->HasFailedWrite() && !ownership_->is_owner();
    if (has_given_way || condition_->IsDiskHung() || condition_->IsStuck() || !store_->Health().ok()) {
      return absl::UnavailableError("the node has a local fault or too little disk space");
    }
    return CheckReachesOwner();
  }

  absl::Status CheckReachesOwner() const {
    REPOTXN_RETURN_IF_ERROR(CheckIsInCluster());
    if (ownership_->is_owner()) {
      return CommitsAsOwner() ? absl::OkStatus() : absl::UnavailableError("this node owns the log, but lacks etcd or a majority");
    }
    return failover_->is_owner_writable() ? absl::OkStatus() : absl::UnavailableError("this node reaches no owner that takes writes");
  }

  absl::Status ReloadCertificates() {
    if (options_.certificates.ca.empty()) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const LoadedCertificates certificates, LoadNodeCertificates(options_));
    REPOTXN_RETURN_IF_ERROR(link_->ReplaceCertificates(certificates.pem));
    profile_.SetCertificateExpiry(certificates.expiry);
    expiry_watch_.Wake();
    return absl::OkStatus();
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

 private:
  absl::Status CheckIsInCluster() const {
    return is_member() || is_reader() ? absl::OkStatus() : absl::UnavailableError("the node is not a member of the cluster");
  }

  std::vector<storage::Worker*> Workers() { return {rounds_->worker(), failover_->worker(), hearsay_->worker()}; }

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

  GrpcPeerLink::Options LinkOptions(GrpcPeerLink::Certificates pem) {
    GrpcPeerLink::Options link = LinkOptionsOf(options_, self_, std::move(pem));
    link.calls_max += Node::kEmbedderCallsMax;
    link.identity = [this] {
      const EtcdIdentity& etcd = *sequencer_->identity();
      return GrpcPeerLink::Identity{etcd.bound() != 0 ? etcd.bound() : etcd.seen(), epochs_.own()};
    };
    link.on_identity = [this](const wal::NodeName& node, const GrpcPeerLink::Identity& identity) { epochs_.Hear(node, identity.epoch); };
    link.methods_across_etcds = RecoveryMethods();
    link.methods_across_etcds.emplace(kProbeMethod);
    return link;
  }

  absl::Status OpenStore(const std::string& root, const txn::StoreOptions& store_options, const absl::Status& binding) {
    CatchUp catch_up(options_, root, file_system_.get(), sequencer_.get(), link_.get(), members_.get());
    // Only a copy from a node of this etcd shows that the data belongs there.
    if (!binding.ok()) REPOTXN_RETURN_IF_ERROR(catch_up.ReplaceDamagedStore(binding));
    REPOTXN_RETURN_IF_ERROR(catch_up.CopyIfNeeded());
    const auto open = [&] {
      replication_.is_new_copy = catch_up.has_copied();
      return txn::Store::Open(root, store_options, &replication_);
    };
    auto opened = open();
    if (absl::IsDataLoss(opened.status())) {
      REPOTXN_RETURN_IF_ERROR(catch_up.ReplaceDamagedStore(opened.status()));
      opened = open();
    }
    REPOTXN_ASSIGN_OR_RETURN(store_, std::move(opened));
    REPOTXN_RETURN_IF_ERROR(RecallPromise(*file_system_, replica()->log()));
    epochs_.Attach(replica()->log());
    subscription_ = std::make_unique<LogSubscription>(replica(), storage::Clock::System(), [this](const wal::KeyRange& range) {
      return sequencer_->Watch(range, kAnswerTimeout);
    });
    return catch_up.Follow(store_.get(), subscription_.get());
  }

  // The owner's values decide what is kept, so the effect of a difference would change with the owner.
  void DeclareRetention(const txn::StoreOptions& store) {
    profile_.SetSetting("lease", absl::FormatDuration(options_.lease));
    if (options_.is_reader) return;
    profile_.SetSetting("undelete-retention", absl::FormatDuration(store.undelete_retention));
    profile_.SetSetting("outcome-retention", absl::FormatDuration(store.outcome_retention));
    profile_.SetSetting("unreachable-grace", absl::FormatDuration(store.unreachable_grace));
    profile_.SetSetting("ref-history-retention", absl::FormatDuration(store.ref_history_retention));
    profile_.SetSetting("ref-history-objects", absl::FormatDuration(store.ref_history_objects_kept.value_or(store.unreachable_grace)));
    profile_.SetSetting("etcd.retention", absl::StrCat(options_.etcd_space.retention_bytes >> 10, "KiB"));
  }

  bool CommitsAsOwner() const {
    return ownership_->is_owner() && ownership_->has_majority() && !sequencer_->contact().IsLost(storage::MonotonicNow()) &&
           !condition_->IsDiskHung() && store_->Health().ok() && !upkeep_->LastUsage().is_full;
  }

  absl::StatusOr<std::string> AnswerPing(const wal::PeerRequest& request) {
    // The founder makes a member of every node in its file, once all of them answer.
    if (is_reader()) return absl::FailedPreconditionError("it is a reader, and must not be in the cluster file of a member");
    if (request.header == kPingBothWays && !link_->CanReach(request.from, kPingTimeout)) {
      return absl::UnavailableError("the node cannot call back");
    }
    if (sequencer_->contact().IsLost(storage::MonotonicNow())) return std::string(kPingWithoutEtcd);
    return std::string(CommitsAsOwner() ? absl::string_view() : kPingNotWritable);
  }

  const NodeOptions options_;
  const wal::ReplicaKeys keys_;
  NodeSignal signal_;
  NodeProfile profile_;
  PeerEpochs epochs_;
  std::unique_ptr<storage::FileSystem> file_system_;  // for what is done while the store is not open
  std::unique_ptr<EtcdSequencer> sequencer_;
  std::unique_ptr<GrpcPeerLink> link_;
  wal::NodeName self_;  // with its disk
  std::unique_ptr<MemberDirectory> members_;
  txn::Replication replication_;
  std::unique_ptr<txn::Store> store_;
  std::unique_ptr<LogSubscription> subscription_;
  std::unique_ptr<EpochPromises> promises_;
  std::unique_ptr<PeerPositions> positions_;
  std::unique_ptr<ReadIndex> reads_;
  std::unique_ptr<EtcdBinding> binding_;
  std::unique_ptr<NodeRecovery> recovery_;
  std::unique_ptr<DamageCollector> damage_;
  std::unique_ptr<LocalCondition> condition_;
  std::unique_ptr<FaultWatch> faults_;
  std::unique_ptr<EtcdUpkeep> upkeep_;
  std::unique_ptr<Surveyor> surveyor_;
  std::unique_ptr<Ownership> ownership_;
  // One for each thread.
  std::unique_ptr<PeerHearsay> hearsay_;
  std::unique_ptr<NodeRounds> rounds_;
  std::unique_ptr<FailoverWatch> failover_;
  std::unique_ptr<MemberUpkeep> member_upkeep_;
  std::unique_ptr<ReaderListing> listing_;  // Only a reader has one.
  storage::Worker expiry_watch_;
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
  // gRPC hangs or aborts if it lacks its first threads. A node needs more than these anyway.
  REPOTXN_RETURN_IF_ERROR(storage::ProbeThreads(24));
  for (int copies = 1;; ++copies) {
    storage::StartupThreads threads;
    auto impl = std::make_unique<Impl>(options);
    const absl::Status opened = impl->Open(root, store_options, restart);
    if (opened.ok()) {
      std::unique_ptr<Node> node(new Node(std::move(impl)));
      REPOTXN_RETURN_IF_ERROR(threads.status());
      return node;
    }
    if (!absl::IsOutOfRange(opened) || (copies >= kOvertakenCopiesMax && !options.cancellation.stop_possible())) return opened;
    storage::LogWarning("the source of the copy has not kept the entries since; copying what has changed");
  }
}

txn::Store* Node::store() { return impl_->store(); }
const NodeOptions& Node::options() const { return impl_->options(); }
Members* Node::members() { return impl_->members(); }
ReadIndex* Node::reads() { return impl_->reads(); }
wal::PeerLink* Node::link() { return impl_->link(); }
bool Node::is_member() const { return impl_->is_member(); }
bool Node::is_reader() const { return impl_->is_reader(); }
bool Node::may_serve_stale_reads() const { return impl_->may_serve_stale_reads(); }
bool Node::is_owner() const { return impl_->ownership()->is_owner(); }
wal::NodeName Node::owner() const { return impl_->owner(); }
wal::NodeName Node::AwaitOwner(absl::Duration timeout) { return impl_->AwaitOwner(timeout); }
absl::Duration Node::FailOverTime() const { return impl_->FailOverTime(); }
void Node::AwaitOtherOwner(const wal::NodeName& known, absl::Duration timeout) { impl_->AwaitOtherOwner(known, timeout); }
absl::Status Node::Health() const { return impl_->Health(); }
absl::Status Node::CheckWritable() const { return impl_->CheckWritable(); }
absl::Status Node::CheckReachesOwner() const { return impl_->CheckReachesOwner(); }
absl::Status Node::ReloadCertificates() { return impl_->ReloadCertificates(); }
absl::Time Node::certificate_expiry() const { return impl_->profile()->certificate_expiry(); }
void Node::DeclareSetting(const std::string& name, const std::string& value) { impl_->profile()->SetSetting(name, value); }
void Node::DeclareFault(std::string fault) { impl_->condition()->SetDeclaredFault(std::move(fault)); }
absl::StatusOr<wal::Lsn> Node::ReadBarrier(absl::Duration timeout) { return impl_->ReadBarrier(timeout); }
absl::StatusOr<ClusterStatus> Node::Status() { return impl_->Status(); }
Survey Node::TakeSurvey() { return impl_->TakeSurvey(); }
absl::Status Node::Transfer(const wal::NodeName& to) { return impl_->ownership()->Transfer(to); }
Recovery* Node::recovery() { return impl_->recovery(); }
std::vector<NodeDamage> Node::CollectDamage(DamageReports::Depth depth) { return impl_->CollectDamage(depth); }
absl::StatusOr<wal::NodeName> Node::AwaitSuccessor(const wal::NodeName& wanted) { return impl_->ownership()->AwaitSuccessor(wanted); }
std::vector<std::string> Node::CollectFaults() { return impl_->faults()->Risks(); }
EtcdUsage Node::CurrentEtcdUsage() const { return impl_->upkeep()->CurrentUsage(); }
EtcdUsage Node::LastEtcdUsage() const { return impl_->upkeep()->LastUsage(); }
absl::Status Node::CheckFit() { return impl_->faults()->CheckFit(); }
void Node::NoteWriteFailure(const absl::Status& failure, int64_t bytes) { impl_->condition()->NoteWriteFailure(failure, bytes); }
absl::Status Node::Stop() { return impl_->Stop(); }

}  // namespace repotxn::cluster
