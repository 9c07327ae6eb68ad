#include "cluster/health/epoch_promises.h"

#include <memory>

#include "absl/strings/str_cat.h"
#include "cluster/base/timeouts.h"
#include "cluster/health/node_recovery.h"
#include "cluster/health/peer_positions.h"
#include "cluster/promise.pb.h"
#include "services/replica/promised_epoch.h"
#include "storage/base/check.h"
#include "storage/base/sync.h"
#include "storage/clock.h"
#include "storage/random.h"
#include "storage/status_macros.h"
#include "wal/format/era.h"

namespace repotxn::cluster {
namespace {

constexpr absl::string_view kPromiseMethod = "node.promise";
// The member reads etcd and syncs its disk before it answers.
constexpr absl::Duration kPromiseTimeout = absl::Seconds(5);
// How long the other members may still object once a majority has promised. The former owner is
// often the only one with the newest entry, but it is just as often silent.
constexpr absl::Duration kObjectionTime = absl::Milliseconds(100);

// The answers to one claim. Calls to silent nodes outlive the wait for them.
class PromiseTally {
 public:
  explicit PromiseTally(const wal::ReplicaRecord& claim)
      : wanted_(claim.majority()), open_(claim.replicas.size()) {}

  void Add(const wal::NodeName& node, const absl::Status& answer) {
    const storage::MutexLock lock(&mutex_);
    REPOTXN_DCHECK(open_ > 0);
    --open_;
    if (answer.ok()) {
      ++promised_;
    } else {
      absl::StrAppend(&refusals_, "; node ", node.plain().text(), ": ", answer.message());
    }
    is_defeated_ = is_defeated_ || absl::IsDataLoss(answer);
    changed_.SignalAll();
  }

  absl::Status Await() {
    const storage::MutexLock lock(&mutex_);
    while (!is_defeated_ && promised_ < wanted_ && promised_ + open_ >= wanted_) {
      changed_.Wait(&mutex_);
    }
    const absl::Duration until = storage::MonotonicNow() + kObjectionTime;
    while (open_ > 0 && storage::MonotonicNow() < until) {
      changed_.WaitFor(&mutex_, until - storage::MonotonicNow());
    }
    if (!is_defeated_ && promised_ >= wanted_) return absl::OkStatus();
    return {is_defeated_ ? absl::StatusCode::kFailedPrecondition : absl::StatusCode::kUnavailable,
            absl::StrCat("the members have not accepted this node as the owner", refusals_)};
  }

 private:
  const size_t wanted_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar changed_;
  size_t open_ ABSL_GUARDED_BY(mutex_);
  size_t promised_ ABSL_GUARDED_BY(mutex_) = 0;
  bool is_defeated_ ABSL_GUARDED_BY(mutex_) = false;
  std::string refusals_ ABSL_GUARDED_BY(mutex_);
};

// Checks a claim against what one member knows.
absl::Status CheckClaim(const wal::ReplicaRecord& claim, const wal::LogHead& head,
                        const wal::ReplicaView& view, const NewestEntry& newest) {
  if (view.epoch > claim.epoch) return absl::AbortedError("it knows of a later owner");
  if (newest.IsMissingFrom(claim, {head.position.lsn, head.epoch})) {
    return absl::DataLossError(
        "it has entries that etcd lacks; run `cluster restore` or call Recovery::Restore()");
  }
  if (view.record && view.record->epoch == claim.epoch && view.record->owner != claim.owner) {
    return absl::AbortedError("it knows of another owner in the same epoch");
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status RecallPromise(storage::FileSystem& fs, wal::SequencedReplicator* log) {
  REPOTXN_ASSIGN_OR_RETURN(const uint64_t promised, txn::ReadPromisedEpoch(fs));
  const wal::ReplicaMemory memory = log->memory();
  // A removed node that went on by itself has given that era up by copying the cluster's store.
  if (memory.record && !memory.record->HasReplica(log->self()) &&
      wal::EraOfEpoch(promised) > wal::EraOfEpoch(memory.epoch)) {
    return txn::SavePromisedEpoch(fs, memory.epoch);
  }
  log->NoteEpoch(promised);
  return absl::OkStatus();
}

EpochPromises::EpochPromises(storage::FileSystem* fs, wal::Sequencer* sequencer,
                             wal::SequencedReplicator* log, wal::PeerLink* link)
    : fs_(fs),
      sequencer_(sequencer),
      log_(log),
      link_(link),
      // A silent minority cannot occupy all threads.
      calls_({.threads = wal::kReplicasMax, .running_per_node_max = 2, .waiting_per_node_max = 2}) {
  link_->Serve(kPromiseMethod,
               [this](const wal::PeerRequest& request, const wal::ByteSource&,
                      const wal::ByteSink&) -> absl::StatusOr<std::string> {
                 REPOTXN_RETURN_IF_ERROR(Answer(request.header));
                 return std::string();
               });
}

void EpochPromises::Stop() { link_->Serve(kPromiseMethod, nullptr); }

absl::Status EpochPromises::Collect(const wal::ReplicaRecord& claim, const wal::LogHead& head) {
  REPOTXN_DCHECK(claim.owner == log_->self() && claim.HasReplica(claim.owner));
  const auto tally = std::make_shared<PromiseTally>(claim);
  const auto id = storage::NewId<TransactionId>(*storage::SystemRandom());
  for (const wal::NodeName& node : claim.replicas) {
    if (node == claim.owner) continue;
    const auto ask = [this, tally, node, claim, head] { tally->Add(node, Ask(node, claim, head)); };
    if (!calls_.Add(node, id, ask)) tally->Add(node, absl::UnavailableError("it does not answer"));
  }
  tally->Add(claim.owner, Promise(claim.epoch));
  return tally->Await();
}

absl::Status EpochPromises::Ask(const wal::NodeName& node, const wal::ReplicaRecord& claim,
                                const wal::LogHead& head) {
  pb::PromiseRequest request;
  request.set_record(wal::EncodeRecord(claim));
  request.set_head(wal::EncodeHead(head));
  return link_->Call(node, kPromiseMethod, request.SerializeAsString(), {}, {}, kPromiseTimeout)
      .status();
}

absl::Status EpochPromises::Answer(const std::string& header) {
  pb::PromiseRequest request;
  const bool is_parsed = request.ParseFromString(header);
  const auto claim = wal::DecodeRecord(request.record());
  const auto head = wal::DecodeHead(request.head());
  if (!is_parsed || !claim.ok() || !head.ok()) {
    return absl::InvalidArgumentError("invalid request: expected a record and a head");
  }
  const wal::ReplicaView view = log_->View();
  REPOTXN_RETURN_IF_ERROR(CheckClaim(*claim, *head, view, NewestEntry::Of(view, log_->history())));
  if (view.record != *claim) REPOTXN_RETURN_IF_ERROR(CheckEtcdShows(*claim));
  return Promise(claim->epoch);
}

absl::Status EpochPromises::CheckEtcdShows(const wal::ReplicaRecord& claim) {
  const auto rows = sequencer_->Read({log_->keys().record(), "", 0}, kRoundTripTimeout);
  // A member that is cut off from etcd still stores payload, so the majority may need it.
  if (!rows.ok()) return absl::OkStatus();
  wal::ReplicaRecord shown;
  if (!rows->empty()) shown = wal::DecodeRecord(rows->front().value).value_or(shown);
  if (shown.epoch == claim.epoch && shown.owner == claim.owner) return absl::OkStatus();
  // The owner that is being replaced may have a commit on its way. The next claim will see that.
  const bool may_commit = shown.owner == log_->self() && shown.epoch + 1 == claim.epoch;
  return {may_commit ? absl::StatusCode::kDataLoss : absl::StatusCode::kAborted,
          "its etcd shows another owner; check that all nodes use the same etcd"};
}

absl::Status EpochPromises::Promise(uint64_t epoch) {
  const storage::MutexLock lock(&mutex_);
  log_->NoteEpoch(epoch);
  const absl::StatusOr<uint64_t> promised = txn::ReadPromisedEpoch(*fs_);
  if (promised.ok() && *promised >= epoch) {
    return absl::AbortedError("it has promised the epoch to another claim");
  }
  const absl::Status saved =
      promised.ok() ? txn::SavePromisedEpoch(*fs_, epoch) : promised.status();
  if (saved.ok()) return absl::OkStatus();
  return absl::UnavailableError(absl::StrCat("it cannot store its promise: ", saved.message()));
}

}  // namespace repotxn::cluster
