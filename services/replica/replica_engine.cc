#include "services/replica/replica_engine.h"

#include <algorithm>
#include <utility>

#include "services/replica/kept_payload.h"
#include "services/replica/membership.h"
#include "services/replica/replica_role.h"
#include "services/replica/store_copy.h"
#include "storage/base/unknown_outcome.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/commit/freshness.h"
#include "txn/retention/checkpointer.h"

namespace repotxn::txn {
namespace {

// Entries that one Follow() applies at most.
constexpr int kFollowedMax = 128;
constexpr int kClaimsMax = 3;

// For each step of a restore that writes to the sequencer.
absl::Status AsPartialRestore(const absl::Status& written) {
  // These two codes would tell the caller of a restore that nothing has changed.
  const bool is_like_refusal = absl::IsFailedPrecondition(written) || absl::IsDataLoss(written);
  return storage::WithUnknownOutcome(is_like_refusal ? absl::AbortedError(written.message()) : written);
}

}  // namespace

ReplicaEngine::ReplicaEngine(StoreRoot* root, CommittedState* state, PayloadManager* payloads, EntryApplier* applier,
                 CommitPipeline* pipeline, OutcomeTable* outcomes, Checkpointer* checkpointer, ReplicaRole* role,
                 wal::PeerLink* link)
    : root_(root),
      state_(state),
      payloads_(payloads),
      applier_(applier),
      pipeline_(pipeline),
      outcomes_(outcomes),
      checkpointer_(checkpointer),
      role_(role),
      log_(role->log()),
      kept_payload_(std::make_unique<KeptPayload>(root->file_system(), payloads, log_, checkpointer->applied_lsn())),
      complete_at_ns_(absl::ToInt64Nanoseconds(root->clock()->Monotonic())) {
  copy_source_ = std::make_unique<CopySource>(state, applier->materializer()->copy_views(), checkpointer, this, link);
  comparison_ = std::make_unique<ReplicaComparison>(state, this, link);
  membership_ = std::make_unique<Membership>(state, payloads, checkpointer, this, role->levels(), link);
  role->levels()->Serve();
  freshness()->SetSource([this](const storage::WaitLimit& limit, bool /*is_patient*/) { return AwaitHead(limit); });
}

ReplicaEngine::~ReplicaEngine() = default;

Freshness* ReplicaEngine::freshness() { return pipeline_->freshness(); }

absl::StatusOr<wal::Lsn> ReplicaEngine::AwaitHead(const storage::WaitLimit& limit) {
  constexpr absl::Duration kHeadPatience = absl::Seconds(3);
  constexpr absl::Duration kStep = absl::Milliseconds(10);
  REPOTXN_ASSIGN_OR_RETURN(const wal::Lsn head, log_->ConfirmHead());
  // A host that runs the store without threads may have no other one that follows the log.
  const bool waits = root_->options().background_thread || head <= pipeline_->queue()->reserved_lsn();
  const absl::Duration until = storage::MonotonicNow() + (waits ? kHeadPatience : absl::ZeroDuration());
  const std::atomic<bool> never{false};
  while (state_->committed_lsn() < head) {
    REPOTXN_RETURN_IF_ERROR(limit.Check());
    if (storage::MonotonicNow() >= until || state_->publisher()->AwaitChange(head, kStep, never) == Publisher::Wake::kFailed) {
      return absl::UnavailableError("this node is behind the cluster");
    }
  }
  return head;
}

absl::Status ReplicaEngine::ConfirmMemberChange(const absl::Status& changed) {
  if (changed.ok() || absl::IsUnavailable(changed)) return changed;
  const absl::Status owned = log_->ReadBarrier();
  return absl::IsUnavailable(owned) ? owned : changed;
}

wal::Lsn ReplicaEngine::trimmed_lsn() const { return role_->trimmed_lsn(); }

void ReplicaEngine::EndSilentSessions() {
  copy_source_->EndSilent();
  comparison_->EndSilent();
}

absl::Status ReplicaEngine::Found(std::vector<wal::NodeName> replicas) {
  REPOTXN_RETURN_IF_ERROR(role_->levels()->Found(replicas));
  // Where it stands durably: the others begin with a copy of that.
  REPOTXN_RETURN_IF_ERROR(checkpointer_->Checkpoint());
  const wal::LogPosition start = state_->publisher()->committed_position();
  REPOTXN_RETURN_IF_ERROR(log_->Found(replicas, start));
  // If a member is old or still starting, a commit raises the level later.
  if (start.lsn == wal::Lsn::Zero()) role_->levels()->RaiseNewCluster(replicas).IgnoreError();
  return absl::OkStatus();
}

void ReplicaEngine::StepAside() {
  if (!has_committed_) return;
  if (pipeline_->refusal().ok()) pipeline_->Suspend(log_->lost_because());
  pipeline_->committer()->AwaitNoneUnderWay();
  state_->publisher()->BeginAnew();
  has_committed_ = false;
  lost_.fetch_add(1, std::memory_order_relaxed);
}

absl::StatusOr<int> ReplicaEngine::Follow() {
  const storage::MutexLock role(&role_mutex_);
  REPOTXN_RETURN_IF_ERROR(log_->CheckOwnership());
  if (log_->is_owner() || root_->clock()->Monotonic() < paused_until_) return 0;
  return FollowOnce(kFollowedMax);
}

absl::StatusOr<bool> ReplicaEngine::IsIdleFollower() {
  const storage::MutexLock role(&role_mutex_);
  if (has_committed_ || !pulled_.empty() || !pipeline_->poison().ok()) return false;
  REPOTXN_ASSIGN_OR_RETURN(const bool is_idle, log_->IsIdleFollower());
  if (is_idle) complete_at_ns_.store(absl::ToInt64Nanoseconds(root_->clock()->Monotonic()));
  if (is_idle) state_->inventories()->NoteCaughtUp();
  return is_idle;
}

absl::StatusOr<bool> ReplicaEngine::FollowRows(absl::Span<const wal::SequencerRow> rows) {
  const storage::MutexLock role(&role_mutex_);
  if (log_->is_owner() || root_->clock()->Monotonic() < paused_until_ || !pulled_.empty()) return false;
  REPOTXN_RETURN_IF_ERROR(pipeline_->poison());
  StepAside();
  REPOTXN_ASSIGN_OR_RETURN(std::vector<wal::DecodedEntry> entries, log_->PullFrom(rows));
  for (wal::DecodedEntry& entry : entries) pulled_.push_back(std::move(entry));
  REPOTXN_RETURN_IF_ERROR(ApplyPulled(static_cast<int>(pulled_.size())).status());
  return rows.empty() || rows.back().key <= log_->keys().log(state_->committed_lsn());
}

wal::Lsn ReplicaEngine::PauseFollowing(absl::Duration duration) {
  const storage::MutexLock role(&role_mutex_);
  if (!log_->is_owner()) paused_until_ = root_->clock()->Monotonic() + duration;
  return state_->committed_lsn();
}

absl::Status ReplicaEngine::StandAt(wal::Lsn lsn, absl::FunctionRef<void()> then) {
  const storage::MutexLock role(&role_mutex_);
  paused_until_ = absl::ZeroDuration();
  if (log_->is_owner()) return absl::AbortedError("this node owns the log");
  while (state_->committed_lsn() < lsn) {
    const uint64_t left = lsn.value() - state_->committed_lsn().value();
    REPOTXN_RETURN_IF_ERROR(FollowAtLeastOne(static_cast<int>(std::min<uint64_t>(left, kFollowedMax))));
  }
  if (state_->committed_lsn() != lsn) {
    return absl::AbortedError("this node is already past the requested LSN");
  }
  then();
  return absl::OkStatus();
}

absl::StatusOr<int> ReplicaEngine::FollowOnce(int entries_max) {
  REPOTXN_RETURN_IF_ERROR(pipeline_->poison());
  StepAside();
  if (pulled_.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(std::vector<wal::DecodedEntry> entries, log_->Pull(entries_max));
    for (wal::DecodedEntry& entry : entries) pulled_.push_back(std::move(entry));
  }
  if (pulled_.empty()) complete_at_ns_.store(absl::ToInt64Nanoseconds(root_->clock()->Monotonic()));
  if (pulled_.empty()) state_->inventories()->NoteCaughtUp();
  return ApplyPulled(entries_max);
}

absl::Status ReplicaEngine::FollowAtLeastOne(int entries_max) {
  REPOTXN_ASSIGN_OR_RETURN(const int applied, FollowOnce(entries_max));
  if (applied > 0) return absl::OkStatus();
  return absl::UnavailableError("the etcd sequencer has not returned the newest entries yet");
}

absl::StatusOr<int> ReplicaEngine::ApplyPulled(int entries_max) {
  int applied = 0;
  for (; applied < entries_max && !pulled_.empty(); ++applied) {
    REPOTXN_RETURN_IF_ERROR(Apply(pulled_.front()));
    newest_epoch_ = std::max(newest_epoch_, pulled_.front().epoch);
    pulled_.pop_front();
  }
  return applied;
}

absl::Status ReplicaEngine::Apply(const wal::DecodedEntry& entry) {
  // The last attempt may have failed on a damaged payload file.
  if (is_stalled()) REPOTXN_RETURN_IF_ERROR(log_->BringPayload(entry));
  role_->SharePacks(*state_, entry.manifest);
  absl::Status applied = applier_->ApplyFollowed(entry);  // Changes nothing if it fails.
  is_stalled_.store(!applied.ok());
  if (applied.ok()) return applied;
  const std::string message = absl::StrCat("committed entry ", entry.lsn.value(), " cannot be published: ", applied.message());
  if (!absl::IsInvalidArgument(applied) && ValidateManifest(entry.manifest).ok()) return absl::UnavailableError(message);
  // The entry is invalid, so no retry helps, and no later entry may become visible.
  storage::LogError(message);
  pipeline_->Poison(absl::UnavailableError("a committed entry could not be published"));
  return applied;
}

void ReplicaEngine::SetClaimCheck(ClaimCheck callback) {
  const storage::MutexLock role(&role_mutex_);
  claim_check_ = std::move(callback);
}

absl::StatusOr<wal::LogHead> ReplicaEngine::Claim(const std::optional<wal::ReplicaRecord>& judged) {
  // The claim compares the record, so reading it again would only cost a round trip.
  std::optional<wal::ReplicaRecord> record = judged;
  if (!record) {
    REPOTXN_ASSIGN_OR_RETURN(record, log_->ReadRecord());
  }
  for (int i = 0; i < kClaimsMax; ++i) {
    if (!record) return absl::FailedPreconditionError("store has no replicas yet");
    auto head = log_->Claim(*record);
    if (head.ok() && claim_check_) {
      // The log's own record may already be that of a concurrent read.
      record->owner = log_->self();
      ++record->epoch;
      REPOTXN_RETURN_IF_ERROR(claim_check_(*record, *head));
    }
    if (!absl::IsAborted(head.status())) return head;
    // Our own name in the record may be that of an earlier claim whose answer was lost, or of this node's life before: the next
    // epoch tells them apart.
    const auto now = log_->record();
    if (now && now->owner != log_->self() && (judged || now->owner != record->owner)) {
      return absl::AbortedError("another node took ownership first");
    }
    record = now;
  }
  return absl::AbortedError("cannot take over: ownership keeps changing");
}

absl::Status ReplicaEngine::FollowBeforeClaim(const std::optional<wal::ReplicaRecord>& judged) {
  // What was pulled before says nothing about the present head.
  REPOTXN_RETURN_IF_ERROR(ApplyPulled(static_cast<int>(pulled_.size())).status());
  REPOTXN_RETURN_IF_ERROR(FollowOnce(kFollowedMax).status());
  // An owner that is still alive may write faster than this node follows, so each pass has to be shorter than the last.
  for (uint64_t last_pass = UINT64_MAX; log_->entries_behind() > 0 && log_->entries_behind() < last_pass;) {
    last_pass = log_->entries_behind();
    for (const wal::Lsn end(state_->committed_lsn().value() + last_pass); state_->committed_lsn() < end;) {
      if (judged && log_->entries_behind() > kFollowedMax) {
        REPOTXN_ASSIGN_OR_RETURN(const auto record, log_->ReadRecord());
        if (record && record->epoch > judged->epoch && record->owner != log_->self()) {
          return absl::AbortedError("another node took ownership first");
        }
      }
      REPOTXN_RETURN_IF_ERROR(FollowAtLeastOne(kFollowedMax));
    }
  }
  return absl::OkStatus();
}

absl::Status ReplicaEngine::TakeOver(const std::optional<wal::ReplicaRecord>& judged) {
  const storage::MutexLock role(&role_mutex_);
  REPOTXN_RETURN_IF_ERROR(log_->CheckOwnership());
  if (log_->is_owner() && pipeline_->refusal().ok()) return absl::OkStatus();
  pipeline_->Suspend(absl::UnavailableError("this node is still taking ownership of the store"));
  StepAside();
  REPOTXN_RETURN_IF_ERROR(FollowBeforeClaim(judged));
  REPOTXN_ASSIGN_OR_RETURN(const wal::LogHead head, Claim(judged));
  while (state_->committed_lsn() < head.position.lsn)
    REPOTXN_RETURN_IF_ERROR(FollowAtLeastOne(kFollowedMax));
  REPOTXN_ASSIGN_OR_RETURN(const wal::LogTail tail, log_->Own());
  // Who was turned away meanwhile is gone before the new histories count.
  pipeline_->committer()->AwaitNoneUnderWay();
  pipeline_->partitions()->BeginAnew(tail.last);  // R2
  state_->publisher()->BeginAnew();
  outcomes_->live()->SettleUnknown();
  has_committed_ = true;
  state_->inventories()->NoteCaughtUp();
  taken_over_.fetch_add(1, std::memory_order_relaxed);
  pipeline_->Resume(tail);
  storage::LogInfo(absl::StrCat("this node owns the store from LSN ", tail.last.value(), " on, epoch ", tail.epoch));
  return absl::OkStatus();
}

absl::Status ReplicaEngine::HandOver(const wal::NodeName& to) {
  const storage::MutexLock role(&role_mutex_);
  const auto record = log_->record();
  if (!log_->is_owner() || !record) return absl::FailedPreconditionError("this node does not own the store");
  if (!to.IsNone() && !record->HasReplica(to)) return absl::InvalidArgumentError("no such replica");
  if (record->IsDrained(to)) return absl::FailedPreconditionError("target replica is drained");
  pipeline_->Suspend(absl::UnavailableError("ownership is being transferred to another node"));
  StepAside();
  return log_->HandOver(to);
}

absl::Status ReplicaEngine::ReportAndTrim(uint64_t entries_max) {
  REPOTXN_RETURN_IF_ERROR(kept_payload_->FindOldEntries().status());
  const wal::LogPosition applied = checkpointer_->AppliedPosition();
  {
    const storage::MutexLock role(&role_mutex_);
    if (applied.lsn != reported_) REPOTXN_RETURN_IF_ERROR(log_->ReportPosition(applied));
    reported_ = applied.lsn;
  }
  wal::Lsn trimmed;
  if (log_->is_owner()) {
    REPOTXN_ASSIGN_OR_RETURN(trimmed, log_->TrimRows(/*force=*/false));
    if (state_->committed_lsn().value() - trimmed.value() > entries_max) {
      REPOTXN_ASSIGN_OR_RETURN(trimmed, log_->TrimRows(/*force=*/true));
    }
  } else {
    REPOTXN_ASSIGN_OR_RETURN(const wal::LogPosition trim, log_->ReadTrim());
    trimmed = trim.lsn;
    const auto record = log_->record();
    if (record && !record->HasReplica(log_->self())) {
      const absl::Status brought = membership_->BringPayloadAbove(trim);
      // The next round goes on, and the owner reports what the node lacks.
      if (absl::IsUnavailable(brought)) return absl::OkStatus();
      REPOTXN_RETURN_IF_ERROR(brought);
    }
  }
  role_->set_trimmed_lsn(trimmed);
  return absl::OkStatus();
}

absl::Status ReplicaEngine::RemoveDeadPayload() {
  log_->RepeatDiscards();
  REPOTXN_ASSIGN_OR_RETURN(const bool knows_old_entries, kept_payload_->FindOldEntries());
  if (!knows_old_entries) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<TransactionId> ids, payloads_->store()->List());
  const absl::flat_hash_set<TransactionId> logged = payloads_->retention()->ids();
  const storage::MutexLock role(&role_mutex_);
  const auto record = log_->record();
  const uint64_t epoch = std::max(newest_epoch_, record ? record->epoch : 0);
  absl::flat_hash_map<TransactionId, uint64_t> unclaimed;
  for (const TransactionId& id : ids) {
    if (logged.contains(id) || payloads_->transactions()->IsHeld(id)) continue;
    const auto known = unclaimed_.find(id);
    const uint64_t since = known == unclaimed_.end() ? epoch : known->second;
    // Entries of a later epoch stand behind all of its own: it was not among them, and no claim before can bring it back.
    if (newest_epoch_ > since) {
      REPOTXN_RETURN_IF_ERROR(payloads_->store()->Remove(id));
    } else {
      unclaimed.emplace(id, since);
    }
  }
  unclaimed_ = std::move(unclaimed);
  return absl::OkStatus();
}

wal::ReplicaView ReplicaEngine::View() const {
  wal::ReplicaView view = log_->View();
  view.applied = checkpointer_->AppliedPosition();
  return view;
}

wal::ReplicaView ReplicaEngine::Hold() {
  const storage::MutexLock role(&role_mutex_);
  if (log_->is_owner()) {
    const absl::Status why = absl::UnavailableError("the etcd sequencer is being restored");
    pipeline_->Suspend(why);
    StepAside();
    log_->Lose(why);
  }
  return View();
}

absl::Status ReplicaEngine::PrepareCut(const wal::LogPosition& last) { return AsPartialRestore(before_cut_(last)); }

absl::Status ReplicaEngine::Restore(const wal::DecidingRows& seen, const wal::RestorePlan& plan) {
  // This comes first, because a restore that has put the log back cannot be repeated.
  std::vector<wal::NodeName> present;
  for (const wal::ReplicaPosition& told : plan.positions) present.push_back(told.node);
  REPOTXN_RETURN_IF_ERROR(AsPartialRestore(role_->levels()->Restore(present)));
  const storage::MutexLock role(&role_mutex_);
  if (log_->is_owner()) return AsPartialRestore(absl::AbortedError("this node owns the store again"));
  return AsPartialRestore(log_->Restore(seen, plan));
}

absl::StatusOr<ComparedReplicas> ReplicaEngine::Compare(const std::vector<wal::NodeName>& nodes) {
  return comparison_->Run(nodes);
}

ReplicaStatus ReplicaEngine::Status() const {
  ReplicaStatus status;
  status.is_owner = log_->is_owner();
  status.refusal = pipeline_->refusal();
  status.record = log_->record();
  status.committed_lsn = state_->committed_lsn();
  status.applied_lsn = checkpointer_->applied_lsn();
  return status;
}

ReplicaMetrics ReplicaEngine::Metrics() const {
  ReplicaMetrics metrics;
  metrics.taken_over = taken_over_.load(std::memory_order_relaxed);
  metrics.lost = lost_.load(std::memory_order_relaxed);
  if (!pipeline_->refusal().ok()) {
    metrics.behind = root_->clock()->Monotonic() - absl::Nanoseconds(complete_at_ns_.load());
  }
  metrics.payload_bytes_sent = role_->payload_copies().bytes_sent();
  metrics.payload_bytes_fetched = role_->payload_copies().bytes_fetched();
  metrics.copies_served = copy_source_->begun();
  return metrics;
}

absl::Status ReplicaEngine::ChangeMembers(const wal::MemberChange& change) { return ConfirmMemberChange(membership_->Change(change)); }
absl::Status ReplicaEngine::SetDrained(const wal::NodeName& node, bool is_drained) {
  return ConfirmMemberChange(membership_->SetDrained(node, is_drained));
}
absl::Status ReplicaEngine::CheckCanDoWithout(const wal::NodeName& node) { return membership_->CheckCanDoWithout(node); }

}  // namespace repotxn::txn
