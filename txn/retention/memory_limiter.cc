// Who keeps too much, or lies idle too long, is ended: bounds on what open transactions hold in memory [hard case B9].
//
// A transaction pins what its snapshot may still ask for: versions that are on disk already, and the conflict history.
// Refusing everybody's commits because somebody forgot a transaction would be the wrong one to refuse. So the oldest
// goes: with "too old" and the oldest LSN that can be checked, which its owner gets from its next call.
#include "txn/retention/memory_limiter.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "locks/check_result.h"
#include "locks/footprint.h"
#include "locks/verdict.h"
#include "objects/error_detail.h"
#include "objects/format/input_errors.h"
#include "storage/log.h"
#include "txn/staging/long_step.h"

namespace repotxn::txn {
namespace {

// Each replaced pack that stays in its directory slows the pushes and merges there.
constexpr int64_t kPacksBehindJobsMax = 32;
// A repository counts as unused after one or two such periods.
constexpr absl::Duration kUnusedPeriodMax = absl::Seconds(30);
// The memory for unused repositories. It holds about two million refs, or 20,000 small repositories.
constexpr int64_t kUnusedRepositoriesBytesMax = 128 << 20;

absl::Status TooOld(wal::Lsn snapshot, wal::Lsn oldest_known) {
  locks::CheckResult result;
  result.verdict = locks::Verdict::kTooOld;
  result.rule = locks::ConflictRule::kTooOld;
  result.snapshot_lsn = snapshot;
  result.conflicting_lsn = oldest_known;
  return locks::ToStatus(result, locks::Footprint());
}

// A quarter, so that a long step never slows admission and leaves room for the commit after it.
bool IsNearMemoryBound(int64_t overlay_bytes, int64_t history_bytes, const StoreOptions& options) {
  const int64_t overlay_max =
      std::min({options.old_versions_bytes_max, options.overlay_bytes_high, options.overlay_bytes_max});
  return overlay_bytes > overlay_max / 4 || history_bytes > options.history_bytes_max / 4;
}

}  // namespace

void MemoryLimiter::GiveUp(const std::vector<SnapshotRegistry::Ended>& ended, absl::string_view why) {
  const auto records = outcomes_->live()->Records();
  for (const SnapshotRegistry::Ended& transaction : ended) {
    const auto record = records.find(transaction.id);
    const std::string actor = record != records.end() ? record->second->Describe().actor : "";
    storage::LogWarning(absl::StrCat("aborted transaction ", transaction.id.ToHex(),
                                     actor.empty() ? "" : " by " + objects::QuoteInput(actor), ": ", why));
    // The attempts of Run share one id, which lives on: Run plays the body again.
    if (transaction.is_attempt) continue;
    outcomes_->live()->KeepListed(transaction.id, state_->registry()->RecordOfGitWait(transaction.id));
    outcomes_->live()->GiveUp(transaction.id);
  }
}

void MemoryLimiter::EndIdleTransactions() {
  if (root_->options().idle_lease == absl::InfiniteDuration()) return;
  const absl::Duration lease = root_->options().idle_lease;
  const auto ended = state_->registry()->EndIdle(
      root_->clock()->Monotonic() - lease,
      objects::WithDetail(absl::AbortedError("transaction was idle longer than its lease"), "lease", absl::FormatDuration(lease)));
  if (ended.empty()) return;
  GiveUp(ended, "it was idle longer than its lease");
  ended_idle_.fetch_add(static_cast<int64_t>(ended.size()), std::memory_order_relaxed);
}

void MemoryLimiter::TrimToOldestReader() {
  const wal::Lsn oldest = state_->registry()->OldestReader();
  history_bytes_.store(pipeline_->partitions()->Evict(oldest, root_->options().history_bytes_max), std::memory_order_relaxed);
  SlowAdmission(state_->TrimVersions(oldest));
}

void MemoryLimiter::CloseUnusedRepositories() {
  const absl::Duration now = root_->clock()->Monotonic();
  const absl::Duration kept = root_->options().unused_repositories_kept;
  if (now < closed_unused_at_ + std::min(kept, kUnusedPeriodMax)) return;
  closed_unused_at_ = now;
  if (const absl::Status stored = state_->StoreInventories(); !stored.ok()) {
    storage::LogWarning(absl::StrCat("repositories stay open until their inventories are stored: ", stored.message()));
  }
  state_->repositories()->CloseUnused(now, now - kept, kUnusedRepositoriesBytesMax);
  state_->packs().CloseUnused(state_->registry()->OldestReader());
}

void MemoryLimiter::SlowAdmission(int64_t overlay_bytes) {
  // From all to one at a time between the two bounds: the smaller the groups, the slower the log fills.
  const int64_t high = root_->options().overlay_bytes_high, max = root_->options().overlay_bytes_max;
  double share = 1;
  if (overlay_bytes >= max) {
    share = 0;
  } else if (overlay_bytes > high) {
    share = static_cast<double>(max - overlay_bytes) / static_cast<double>(max - high);
  }
  pipeline_->committer()->admission()->SetRoom(static_cast<int>(share * root_->options().commits_in_flight_max));
}

bool MemoryLimiter::SnapshotsKeepTooMuch() const {
  if (history_bytes_.load(std::memory_order_relaxed) > root_->options().history_bytes_max) return true;
  const int64_t versions_max = std::min(root_->options().old_versions_bytes_max, root_->options().overlay_bytes_max);
  if (state_->OverlayBytes() <= versions_max) return false;
  // What is not on disk yet is kept whoever reads, and is not held against anybody.
  int64_t old_versions = state_->OverlayBytes() - state_->rows()->dirty_bytes();
  for (const auto& repository : state_->repositories()->Dirty()) {
    if (repository->fault().ok()) old_versions -= repository->dirty_bytes();
  }
  return old_versions > versions_max;
}

void MemoryLimiter::EndOldestTransactionsBeyondBounds() {
  if (IsNearMemoryBound(state_->OverlayBytes(), history_bytes_.load(std::memory_order_relaxed), root_->options())) {
    const auto movable = state_->registry()->Movable();
    for (const auto& snapshot : movable) snapshot->Advance();
    if (!movable.empty()) TrimToOldestReader();
  }
  while (SnapshotsKeepTooMuch()) {
    const wal::Lsn newest = state_->committed_lsn();
    const auto ended = state_->registry()->EndOldest([&](wal::Lsn snapshot) { return TooOld(snapshot, newest); });
    // Nobody to end, or a call is under way in each of them: those end with it, and the next round trims.
    if (ended.empty()) return;
    GiveUp(ended, "it was the oldest, and snapshots exceeded the memory limit");
    ended_too_old_.fetch_add(static_cast<int64_t>(ended.size()), std::memory_order_relaxed);
    TrimToOldestReader();
  }
}

void MemoryLimiter::RunRound() {
  EndIdleTransactions();
  if (state_->packs().removed_count() > kPacksBehindJobsMax) {
    for (const auto& snapshot : state_->registry()->Movable()) {
      if (!snapshot->keeps_files()) snapshot->Advance();
    }
  }
  TrimToOldestReader();
  EndOldestTransactionsBeyondBounds();
  CloseUnusedRepositories();
}

void MemoryLimiter::AddTo(StoreMetrics* metrics) const {
  metrics->transactions_ended_idle = ended_idle_.load(std::memory_order_relaxed);
  metrics->transactions_ended_too_old = ended_too_old_.load(std::memory_order_relaxed);
  metrics->history_bytes = history_bytes_.load(std::memory_order_relaxed);
}

}  // namespace repotxn::txn
