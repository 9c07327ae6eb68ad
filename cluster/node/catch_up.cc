#include "cluster/node/catch_up.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cluster/base/node_report.h"
#include "cluster/etcd/spooled_watch.h"
#include "cluster/health/local_condition.h"
#include "cluster/health/node_recovery.h"
#include "cluster/node/ownership.h"
#include "cluster/node/surveyor.h"
#include "services/replica/replica_engine.h"
#include "storage/clock.h"
#include "storage/log.h"
#include "storage/random.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/state/store_root.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::cluster {
namespace {

// For a call that may have to connect first.
constexpr absl::Duration kFirstAnswerTimeout = absl::Seconds(5);
// How long a node with a damaged store waits for another one, which may be starting at the same
// time.
constexpr absl::Duration kSourcePatience = absl::Seconds(15);
constexpr absl::Duration kCopyRetryPause = absl::Milliseconds(500);
constexpr absl::Duration kProgressPeriod = absl::Milliseconds(200);
// Enough to keep the disks and the link busy while a stream waits for one of them.
constexpr int kCopyStreams = 4;
// A replay fetches and syncs the payload of each entry in turn, so a longer log is copied instead.
constexpr uint64_t kReplayedEntriesMax = 200;
constexpr int64_t kSpoolBytesMax = int64_t{1} << 30;

}  // namespace

CatchUp::CatchUp(const NodeOptions& options, std::string root, storage::FileSystem* file_system,
                 EtcdSequencer* sequencer, GrpcPeerLink* link, MemberDirectory* members)
    : options_(options),
      root_(std::move(root)),
      keys_(options.store),
      file_system_(file_system),
      sequencer_(sequencer),
      members_(members),
      whole_link_(link),
      link_(link, options.cancellation) {
  link_.Serve(kProbeMethod,
              [this](const wal::PeerRequest&, const wal::ByteSource&,
                     const wal::ByteSink&) -> absl::StatusOr<std::string> {
                const storage::MutexLock lock(&mutex_);
                if (progress_.empty()) return absl::UnavailableError("the node is starting");
                return EncodeNodeReport({.refuses_all_writes = true, .copying = progress_});
              });
}

CatchUp::~CatchUp() {
  link_.Serve(kProbeMethod, nullptr);
  HoldLogOn(wal::NodeName());
}

absl::Status CatchUp::CheckNotCancelled() const {
  return options_.cancellation.stop_requested()
             ? absl::CancelledError("stopped while catching up; the next start goes on from here")
             : absl::OkStatus();
}

void CatchUp::Report(std::string progress) {
  if (options_.on_progress) options_.on_progress(progress);
  const storage::MutexLock lock(&mutex_);
  progress_ = std::move(progress);
}

bool CatchUp::IsWorthWaitingFor(const absl::Status& failure) const {
  return absl::IsUnavailable(failure) && options_.cancellation.stop_possible();
}

absl::Status CatchUp::PauseAfter(const absl::Status& failure) {
  REPOTXN_RETURN_IF_ERROR(CheckNotCancelled());
  const std::string text = absl::StrCat("cannot catch up yet: ", failure.message());
  if (std::exchange(logged_, text) != text) storage::LogWarning(absl::StrCat("node ", text));
  Report(text);
  storage::Worker().Sleep(kCopyRetryPause);
  return CheckNotCancelled();
}

absl::StatusOr<std::optional<wal::LogPosition>> CatchUp::ReadTrim() {
  REPOTXN_ASSIGN_OR_RETURN(const auto rows,
                           sequencer_->Read({keys_.trim(), "", 0}, kFirstAnswerTimeout));
  if (rows.empty()) return std::nullopt;
  return wal::DecodeReplicaPosition(rows.front().value);
}

absl::Status CatchUp::CopyIfNeeded() {
  REPOTXN_ASSIGN_OR_RETURN(const bool is_wanted, txn::WantsCopy(file_system_));
  REPOTXN_ASSIGN_OR_RETURN(const bool has_store,
                           storage::Exists(*file_system_, txn::layout::StoreFile()));
  if (!is_wanted && has_store) return absl::OkStatus();
  bool may_replay = false;
  if (!is_wanted) {
    // A new directory: is the log still there from its first entry on?
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<wal::LogPosition> trim, ReadTrim());
    if (!trim) return absl::OkStatus();
    may_replay = trim->lsn == wal::Lsn::Zero();
  }
  if (may_replay) {
    REPOTXN_ASSIGN_OR_RETURN(const auto late_entry,
                             sequencer_->Read({keys_.log(wal::Lsn(kReplayedEntriesMax + 1)), "", 0},
                                              kFirstAnswerTimeout));
    if (late_entry.empty()) return absl::OkStatus();
  }
  while (true) {
    absl::Status copied = CopyFromAnyNode();
    REPOTXN_RETURN_IF_ERROR(CheckNotCancelled());
    REPOTXN_ASSIGN_OR_RETURN(const bool wants_copy, txn::WantsCopy(file_system_));
    // A node that has never reached a source is more likely to have a wrong configuration.
    if (!wants_copy && (may_replay || !is_source_starting_))
      return may_replay ? absl::OkStatus() : copied;
    if (!IsWorthWaitingFor(copied)) return copied;
    REPOTXN_RETURN_IF_ERROR(PauseAfter(copied));
  }
}

absl::Status CatchUp::ReplaceDamagedStore(const absl::Status& damage) {
  sequencer_->identity()->Bind(0);
  // Until the log has had an owner, this may be the founder's disk, and the others may be empty.
  const auto rows = sequencer_->Read({keys_.record(), "", 0}, kSourcePatience);
  if (!rows.ok() || rows->empty()) return damage;
  REPOTXN_ASSIGN_OR_RETURN(const wal::ReplicaRecord record, wal::DecodeRecord(rows->front().value));
  if (record.epoch == 0 || record.replicas == std::vector{members_->self()}) return damage;
  storage::LogError(absl::StrCat("the store is damaged and will be copied from another node: ",
                                 damage.message()));
  const absl::Duration until = storage::MonotonicNow() + kSourcePatience;
  while (true) {
    absl::Status copied = CopyFromAnyNode();
    if (copied.ok()) return copied;
    if (IsWorthWaitingFor(copied) && txn::WantsCopy(file_system_).value_or(false)) {
      return CopyIfNeeded();
    }
    if (storage::MonotonicNow() >= until) {
      return absl::DataLossError(
          absl::StrCat(damage.message(), "; copying another node failed: ", copied.message()));
    }
    REPOTXN_RETURN_IF_ERROR(PauseAfter(copied));
  }
}

absl::Status CatchUp::CopyFromAnyNode() {
  // The node belongs to the etcd of its source from now on, and the link checks that this is it.
  sequencer_->identity()->Bind(0);
  REPOTXN_ASSIGN_OR_RETURN(const auto rows,
                           sequencer_->Read({keys_.record(), "", 0}, kFirstAnswerTimeout));
  REPOTXN_RETURN_IF_ERROR(members_->Learn());
  // A sequencer that has lost its rows is given them again by nodes that run.
  std::vector<wal::NodeName> others = options_.names();
  bool is_named_owner = false;
  if (!rows.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(wal::ReplicaRecord record, wal::DecodeRecord(rows.front().value));
    others = std::move(record.replicas);
    is_named_owner = record.owner == members_->self();
  }
  // The log is kept for who is seen to come. An owner stays unannounced, so that it is replaced
  // while it copies.
  const absl::Status announced = is_named_owner ? absl::OkStatus() : members_->Announce();
  // A full etcd refuses it. It is tried again in the background.
  if (!absl::IsUnavailable(announced)) REPOTXN_RETURN_IF_ERROR(announced);
  std::erase_if(others,
                [this](const wal::NodeName& node) { return node.plain() == options_.self; });
  for (wal::NodeName& node : others) {
    if (rows.empty()) node = AskForDisk(&link_, node);
  }
  REPOTXN_ASSIGN_OR_RETURN(others, CopySources(file_system_, &link_, others));
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<wal::LogPosition> trim, ReadTrim());
  absl::Status failure;
  is_source_starting_ = false;
  for (const wal::NodeName& name : others) {
    // Such a node needs a copy itself, and may lack entries that were trimmed because this one has
    // them.
    const auto view = AskForView(&link_, name);
    if (view && trim && view->committed.lsn < trim->lsn) continue;
    std::vector<wal::NodeName> witnesses = others;
    std::erase_if(witnesses, [&](const wal::NodeName& other) {
      return other == name || !AskForView(&link_, other);
    });
    absl::Status copied = CopyFrom(name, std::move(witnesses));
    if (copied.ok()) return copied;
    // A node answers calls before its store is open, and after that is closed.
    if (wal::IsStartingOrStopping(copied)) {
      is_source_starting_ = true;
      failure = absl::UnavailableError(
          absl::StrCat("node ", name.plain().text(), " is starting or stopping"));
    }
    // A source that may come back is worth waiting for, whatever is wrong with the others.
    if (!absl::IsUnavailable(failure) || LocalErrnoOf(copied) != 0) failure = copied;
  }
  failure.Update(absl::UnavailableError("there is no other node to copy the store from"));
  return failure;
}

void CatchUp::HoldLogOn(const wal::NodeName& source) {
  renewal_.reset();
  // The stoppable link would refuse this when the node is told to stop.
  if (held_ && !txn::HeldLog(whole_link_, held_->source()).Release().ok())
    storage::LogInfo("cannot release the log that the source keeps for the copy; that will expire");
  if (source.IsNone()) return held_.reset();
  // Without a hold, the copy is repeated if the trim overtakes it.
  if (!held_.emplace(&link_, source).Begin().ok()) return held_.reset();
  renewal_ = std::make_unique<storage::Worker>();
  renewal_->StartAtOpening([this, worker = renewal_.get()] {
    while (worker->Sleep(txn::HeldLog::kRenewalPeriod)) {
      const wal::LogPosition applied = [this] {
        const storage::MutexLock lock(&mutex_);
        return applied_;
      }();
      if (absl::IsFailedPrecondition(held_->Renew(applied)))
        return storage::LogWarning("the source no longer keeps its log for the copy");
    }
  });
}

absl::Status CatchUp::CopyFrom(const wal::NodeName& source, std::vector<wal::NodeName> witnesses) {
  const std::string activity = absl::StrCat("is copying the store of node ", source.plain().text());
  Report(activity);
  spool_.reset();
  if (auto file = storage::TemporaryFile::Create(root_, 2 * kSpoolBytesMax); file.ok()) {
    const wal::KeyRange log{keys_.log(wal::Lsn::Zero()), keys_.log(wal::Lsn::Max()), 0};
    spool_ = std::make_unique<SpooledWatch>(
        [sequencer = sequencer_, log] { return sequencer->Watch(log, kAnswerTimeout); },
        *std::move(file), kSpoolBytesMax);
  }
  HoldLogOn(source);
  absl::Duration report_at;
  const auto report = [&](const txn::CopyProgress& progress) {
    if (storage::MonotonicNow() < report_at) return;
    report_at = storage::MonotonicNow() + kProgressPeriod;
    Report(absl::StrCat(activity, ": ", progress.repositories_done, " of ", progress.repositories,
                        " repositories, ", progress.bytes >> 20, " MiB received"));
  };
  const txn::Replication replication{options_.store, members_->self(), sequencer_, &link_};
  REPOTXN_ASSIGN_OR_RETURN(
      const txn::CopiedStore copied,
      txn::CopyStore(file_system_, storage::SystemRandom(), replication, source,
                     {std::move(witnesses), kCopyStreams, options_.cancellation, report}));
  storage::LogInfo(absl::StrCat("copied the store of node ", source.text(), " at LSN ",
                                copied.position.lsn.value(), ": ", copied.files_sent,
                                " files transferred, ", copied.files_kept, " reused"));
  if (copied.files_damaged > 0) {
    storage::LogError(absl::StrCat("no node had a good copy of ", copied.files_damaged,
                                   " files; see `repotxn scrub status`"));
  }
  complete_at_ = copied.complete_at;
  return absl::OkStatus();
}

absl::Status CatchUp::FollowTo(wal::Lsn target, txn::Store* store, LogSubscription* subscription) {
  LogSubscription::ReadMissed missed;
  if (held_) missed = std::bind_front(&txn::HeldLog::Read, &*held_);
  while (store->committed_lsn() < target) {
    REPOTXN_RETURN_IF_ERROR(CheckNotCancelled());
    Report(absl::StrCat("has copied the store and is catching up: LSN ",
                        store->committed_lsn().value(), " of ", target.value()));
    absl::StatusOr<int> applied = subscription->Follow(missed);
    // An etcd that was restored from a backup ends before the source does.
    if (applied.ok() && *applied == 0 && store->committed_lsn() < target &&
        subscription->FollowWithoutEtcd(missed) == 0) {
      if (store->committed_lsn() >= *complete_at_) break;
      applied = absl::UnavailableError("neither etcd nor the source has the next entry");
    }
    if (absl::IsOutOfRange(applied.status())) {
      REPOTXN_RETURN_IF_ERROR(CheckNotCancelled());
      REPOTXN_RETURN_IF_ERROR(txn::AskToCatchUp(file_system_));
    } else if (!applied.ok() && store->committed_lsn() >= *complete_at_) {
      // The store can be read, and the running node deals with any failure.
      break;
    }
    if (!IsWorthWaitingFor(applied.status())) REPOTXN_RETURN_IF_ERROR(applied.status());
    if (!applied.ok()) REPOTXN_RETURN_IF_ERROR(PauseAfter(applied.status()));
    const wal::LogPosition checkpoint = txn::ReplicaEngine::Of(store)->View().applied;
    const storage::MutexLock lock(&mutex_);
    applied_ = checkpoint;
  }
  return absl::OkStatus();
}

absl::Status CatchUp::Follow(txn::Store* store, LogSubscription* subscription) {
  if (!complete_at_) return absl::OkStatus();
  subscription->Adopt(std::move(spool_));
  // Each pass applies what was committed during the last one. After a short one, etcd still has
  // the rest.
  for (wal::Lsn target = *complete_at_;;) {
    const absl::Duration begun = storage::MonotonicNow();
    const auto rows = txn::ReplicaEngine::Of(store)->log()->ReadRows();
    if (rows.ok() && rows->head) target = std::max(target, rows->head->position.lsn);
    REPOTXN_RETURN_IF_ERROR(FollowTo(target, store, subscription));
    // A pass also counts as short if a round trip or two to etcd were all that it needed.
    const absl::Duration short_pass = RoundTime(options_) + 4 * sequencer_->latency();
    if (storage::MonotonicNow() - begun < short_pass || store->committed_lsn() < target) {
      return absl::OkStatus();
    }
  }
}

}  // namespace repotxn::cluster
