#include "cluster/health/log_retention.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "cluster/health/node_recovery.h"
#include "services/replica/membership.h"
#include "services/replica/replica_engine.h"
#include "storage/base/thread.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {
namespace {

constexpr int kMeasuredBatchesPerRound = 32;
constexpr uint64_t kMeasuredRowsPerBatchMax = 128;
// A later round picks up slower answers.
constexpr std::chrono::milliseconds kCheckpointWait(100);
constexpr int64_t kAbsentPayloadMax = int64_t{1} << 30;
// Freeing less is not worth a copy of the store.
constexpr int64_t kPayloadLimitMin = 8 << 20;

}  // namespace

// Payload that is kept for other members may take half of the free space. Beyond the limit, the
// oldest entries that a majority has checkpointed are dropped, and a member that needed them copies
// the store.
int64_t PayloadLimit(int64_t free_bytes, bool is_member_absent) {
  return std::clamp(free_bytes / 2, kPayloadLimitMin,
                    is_member_absent ? kAbsentPayloadMax : INT64_MAX);
}

absl::StatusOr<bool> LogRetention::Enforce(int64_t limit, bool is_full,
                                           const storage::CancellationToken& stop) {
  txn::ReplicaEngine* const replica = txn::ReplicaEngine::Of(store_);
  txn::PayloadUsage payload = replica->kept_payload()->MeasureAbove(replica->trimmed_lsn());
  payload_limit_ = PayloadLimit(payload.free_bytes, /*is_member_absent=*/true);
  const auto is_too_much = [&] { return payload.BytesAbove(wal::Lsn::Zero()) > payload_limit_; };
  if (is_too_much()) replica->kept_payload()->DiscountLinks(replica->trimmed_lsn(), &payload);
  if (is_too_much()) settled_at_.reset();
  // An idle store needs no requests.
  const int64_t appended = log_->sizes().bytes_appended();
  if (settled_at_ == appended && !is_full && log_->sizes().bytes() <= limit / 2) return true;
  settled_at_.reset();

  absl::StatusOr<wal::LogPosition> trim = log_->FinishTrim();
  if (absl::IsResourceExhausted(trim.status())) {
    is_full = true;
    trim = log_->ReadTrim();
  }
  REPOTXN_RETURN_IF_ERROR(trim.status());
  const absl::StatusOr<bool> measured = Measure(trim->lsn, stop);
  if (absl::IsCancelled(measured.status())) return measured.status();

  const auto record = log_->record();
  // The disk of a reader or a joining node must not force a member to copy the store.
  const bool is_member = record && record->HasReplica(log_->self());
  // A follower stands in for an owner that is absent, or of a release without a limit in bytes.
  const int64_t threshold = log_->is_owner() || is_full ? limit / 2 : limit + limit / 2;
  // Rows that could not be measured may be of any size.
  const bool are_rows_due = is_member && (!measured.ok() || log_->sizes().bytes() > threshold);
  // Only this node knows its disk, so it does not leave that to the owner.
  const bool is_payload_due = is_member && payload.BytesAbove(trim->lsn) > payload_limit_;
  if (!record || (!are_rows_due && !is_payload_due)) {
    REPOTXN_RETURN_IF_ERROR(measured.status());
    if (*measured && !is_full) settled_at_ = appended;
    return settled_at_.has_value();
  }
  wal::Lsn wanted = payload.OldestWithin(payload_limit_ / 2);
  if (log_->sizes().bytes() > limit / 4)
    wanted = std::max(wanted, log_->sizes().OldestWithin(limit / 4).lsn);
  CollectCheckpoints(*record, wanted);
  if (stop.stop_requested()) return absl::CancelledError("the node is stopping");
  REPOTXN_RETURN_IF_ERROR(Trim(limit, payload));
  REPOTXN_ASSIGN_OR_RETURN(const bool is_measured, measured);
  return is_measured && !is_full && !is_payload_due && log_->sizes().bytes() <= limit;
}

absl::StatusOr<bool> LogRetention::Measure(wal::Lsn trimmed,
                                           const storage::CancellationToken& stop) {
  for (int i = 0; i < kMeasuredBatchesPerRound; ++i) {
    if (stop.stop_requested()) return absl::CancelledError("the node is stopping");
    absl::StatusOr<bool> is_complete = log_->MeasureRowsAbove(trimmed, kMeasuredRowsPerBatchMax);
    if (is_complete.value_or(true)) return is_complete;
  }
  return false;
}

std::optional<wal::ReplicaView> LogRetention::CheckpointOn(const wal::NodeName& node,
                                                           wal::Lsn wanted) const {
  const bool is_self = node == log_->self();
  const auto look = [&] {
    return is_self ? txn::ReplicaEngine::Of(store_)->View() : AskForView(link_, node);
  };
  std::optional<wal::ReplicaView> view = look();
  if (!view || view->applied.lsn >= wanted) return view;
  const absl::Status taken =
      is_self ? store_->Checkpoint() : txn::AskForCheckpoint(link_, node, log_->head().position);
  return taken.ok() ? look() : view;
}

void LogRetention::CollectCheckpoints(const wal::ReplicaRecord& record, wal::Lsn wanted) {
  for (const wal::NodeName& node : record.replicas) {
    if (running_.contains(node)) continue;
    const auto call = [this, node, wanted] { return CheckpointOn(node, wanted); };
    running_[node] = calls_ == std::launch::async ? storage::StartOrDefer(call)
                                                  : *storage::StartTask(call, calls_);
  }
  const auto deadline = std::chrono::steady_clock::now() + kCheckpointWait;
  for (auto call = running_.begin(); call != running_.end();) {
    if (call->second.wait_until(deadline) == std::future_status::timeout) {
      ++call;
      continue;
    }
    views_.erase(call->first);
    if (auto view = call->second.get()) views_.emplace(call->first, *std::move(view));
    call = running_.erase(call);
  }
}

absl::Status LogRetention::Trim(int64_t limit, const txn::PayloadUsage& payload) {
  // Read after the views, so that a node that is ahead of the rows proves a restore from a backup.
  REPOTXN_ASSIGN_OR_RETURN(const wal::DecidingRows rows, log_->ReadRows());
  if (!rows.record || !rows.trim) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(std::vector<wal::ReplicaPosition> positions, log_->ReadPositions());
  std::erase_if(views_, [&](const auto& view) { return !rows.record->HasReplica(view.first); });
  for (const auto& [node, view] : views_) {
    if (wal::IsAheadOf(rows, view)) return absl::OkStatus();
    std::erase_if(positions, [&name = node](const auto& told) { return told.node == name; });
    positions.push_back({node, view.applied});
  }
  REPOTXN_ASSIGN_OR_RETURN(
      positions, log_->WithoutDiverged(*rows.record, rows.trim->lsn, std::move(positions)));

  const wal::LogSizes& sizes = log_->sizes();
  wal::LogPosition target = wal::TrimTarget(*rows.record, positions, /*force=*/false);
  const auto is_absent = [this](const wal::NodeName& node) {
    return !views_.contains(node) && !running_.contains(node);
  };
  const int64_t payload_limit =
      PayloadLimit(payload.free_bytes, std::ranges::any_of(rows.record->replicas, is_absent));
  // The newest rows stay, so that a node that lags a little does not have to copy the store.
  wal::Lsn forced;
  if (sizes.BytesAbove(target.lsn) > limit) forced = sizes.OldestWithin(limit - limit / 4).lsn;
  if (payload.BytesAbove(std::max(target.lsn, rows.trim->lsn)) > payload_limit)
    forced = std::max(forced, payload.OldestWithin(payload_limit / 2));
  forced = std::min(forced, wal::TrimTarget(*rows.record, positions, /*force=*/true).lsn);
  if (forced > std::max(target.lsn, rows.trim->lsn)) {
    const absl::StatusOr<wal::ChainChecksum> chain = log_->RowsAsLog(rows).chain_at(forced);
    // Another node has just trimmed that row.
    if (absl::IsDataLoss(chain.status())) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(chain.status());
    target = {forced, *chain};
  }
  const absl::Status trimmed = log_->TrimTo(*rows.record, *rows.trim, target);
  return absl::IsAborted(trimmed) ? absl::OkStatus() : trimmed;
}

}  // namespace repotxn::cluster
