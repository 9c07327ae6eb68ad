#include "cluster/node.h"

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "cluster/base/pem.h"
#include "cluster/etcd/disk_name.h"
#include "cluster/etcd/etcd_sequencer.h"
#include "cluster/health/etcd_upkeep.h"
#include "cluster/health/fault_watch.h"
#include "cluster/health/local_condition.h"
#include "cluster/health/peer_hearsay.h"
#include "cluster/node/failover_watch.h"
#include "cluster/node/node_rounds.h"
#include "cluster/node/node_signal.h"
#include "cluster/node/ownership.h"
#include "cluster/node/surveyor.h"
#include "cluster/peers/grpc_peer_link.h"
#include "cluster/peers/owner_watch.h"
#include "services/store_copy.h"
#include "storage/kv/metadata_store.h"
#include "storage/log.h"
#include "storage/posix_file_system.h"
#include "storage/random.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::cluster {
namespace {

constexpr absl::string_view kBarrierMethod = "node.read_barrier";
// For a call that may have to connect first.
constexpr absl::Duration kLongAnswerTimeout = absl::Seconds(5);
constexpr absl::Duration kBarrierPause = absl::Milliseconds(100);
// How long a node with a damaged store waits for another one, which may be starting at the same time.
constexpr absl::Duration kSourcePatience = absl::Seconds(15);
constexpr int kOvertakenCopiesMax = 10;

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
  explicit Impl(const NodeOptions& options) : options_(options), keys_(options.store) {}

  absl::Status Open(const std::string& root, const txn::StoreOptions& store_options, const std::function<void()>& restart) {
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
    recovery_ = std::make_unique<Recovery>(store_->replica(), members_.get(), link_.get(), file_system_.get(), options_.names(),
                                           [this] { signal_.BeginAgain(); });
    ownership_ = std::make_unique<Ownership>(options_, self_, store_.get(), sequencer_.get(), link_.get(), members_.get(),
                                             faults_.get(), recovery_.get(), &signal_);
    link_->Serve(kTakeOverMethod, [this](const wal::PeerRequest&, const wal::ByteSource&,
                                         const wal::ByteSink&) -> absl::StatusOr<std::string> {
      REPOTXN_RETURN_IF_ERROR(ownership_->TakeOver());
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
    surveyor_ = std::make_unique<Surveyor>(store_->replica(), members_.get(), recovery_.get(), faults_.get(), sequencer_.get(),
                                           link_.get(), options_.lease);
    upkeep_ = std::make_unique<EtcdUpkeep>(store_.get(), sequencer_.get(), link_.get(), options_.etcd_space, options_.lease);
    reads_ = std::make_unique<ReadIndex>(store_.get(), sequencer_.get(), link_.get(), options_.names(), options_.lease);
    hearsay_ = std::make_unique<PeerHearsay>(store_->replica()->log(), link_.get(), storage::Clock::System(), options_.lease,
                                             options_.names(), [this] { signal_.Notify(); });
    rounds_ = std::make_unique<NodeRounds>(options_, store_.get(), file_system_.get(), sequencer_.get(), members_.get(), damage_.get(),
                                           condition_.get(), faults_.get(), hearsay_.get(), ownership_.get(), &signal_, restart);
    failover_ = std::make_unique<FailoverWatch>(store_.get(), sequencer_.get(), link_.get(), condition_.get(), ownership_.get(), &signal_);
    signal_.Attach(Workers());
    rounds_->Start();
    // The other two threads block while etcd is unreachable.
    hearsay_->Start(RoundTime(options_));
    failover_->Start();
    return absl::OkStatus();
  }

  absl::Status Stop() {
    if (!signal_.Stop()) return absl::OkStatus();
    upkeep_->RequestStop();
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
  Ownership* ownership() { return ownership_.get(); }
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

  absl::Duration FailOverTime() const { return options_.lease + ownership_->TakeOverTime(); }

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

 private:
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
      signal_.Wait(RoundTime(options_));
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

  const NodeOptions options_;
  const wal::ReplicaKeys keys_;
  NodeSignal signal_;
  std::unique_ptr<storage::FileSystem> file_system_;  // for what is done while the store is not open
  std::unique_ptr<EtcdSequencer> sequencer_;
  std::unique_ptr<GrpcPeerLink> link_;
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
  std::unique_ptr<Ownership> ownership_;
  // One for each thread.
  std::unique_ptr<PeerHearsay> hearsay_;
  std::unique_ptr<NodeRounds> rounds_;
  std::unique_ptr<FailoverWatch> failover_;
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
    auto impl = std::make_unique<Impl>(options);
    const absl::Status opened = impl->Open(root, store_options, restart);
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
bool Node::is_owner() const { return impl_->ownership()->is_owner(); }
wal::NodeName Node::owner() const { return impl_->owner(); }
wal::NodeName Node::AwaitOwner(absl::Duration timeout) { return impl_->AwaitOwner(timeout); }
absl::Duration Node::FailOverTime() const { return impl_->FailOverTime(); }
void Node::AwaitOtherOwner(const wal::NodeName& known, absl::Duration timeout) { impl_->AwaitOtherOwner(known, timeout); }
absl::Status Node::Health() const { return impl_->Health(); }
absl::StatusOr<wal::Lsn> Node::ReadBarrier(absl::Duration timeout) { return impl_->ReadBarrier(timeout); }
absl::StatusOr<ClusterStatus> Node::Status() { return impl_->surveyor()->ReadStatus(); }
Survey Node::TakeSurvey() { return impl_->surveyor()->Run(); }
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
