#include "services/engine/activity_monitor.h"

#include <algorithm>
#include <atomic>
#include <map>
#include <tuple>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "locks/check_result.h"
#include "refs/ref_backend.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/apply/ref_storage_check.h"
#include "txn/commit/conflict_reporter.h"
#include "txn/commit/conflict_text.h"
#include "txn/commit/feature_level.h"
#include "txn/format/layout.h"
#include "txn/packs/pack_keeper.h"
#include "txn/retention/log_holds.h"
#include "txn/state/file_hold.h"
#include "txn/state/usability.h"
#include "wal/format/format_level.h"

namespace repotxn::txn {
namespace {

constexpr absl::Duration kActivitySampleInterval = absl::Seconds(5);
constexpr size_t kActivitySamplesMax = 720;
constexpr absl::Duration kDiskWalkPerRound = absl::Milliseconds(5);
constexpr size_t kSetAsideNamedMax = 10;
constexpr size_t kHoldsNamedMax = 20;
// From about this many replaced packs on, pushes get noticeably slower.
constexpr int64_t kBurdensomePacksMin = 100;
// A flood replaces that many while an ordinary transaction runs.
constexpr absl::Duration kBurdensomeAgeMin = absl::Seconds(5);
// Keeps frequent requests for the status from taking more than a hundredth of a core.
constexpr int kUnreadableKeptFactor = 100;
constexpr int kUnreadablePageSize = 1000;

class TrackedRecord final : public TrackedTransaction {
 public:
  TrackedRecord(const TransactionId& id, storage::Clock* clock)
      : id_(id), clock_(clock), record_(clock->Monotonic(), /*is_tracked=*/true) {}

  const TransactionId& id() const override { return id_; }
  void SetStage(const char* stage) override { record_.SetStage(stage, clock_->Monotonic()); }
  absl::Status Check() const override { return record_.CheckNotAborted(); }
  storage::CancellationToken cancellation() const override { return token_; }
  absl::Status End() override {
    has_ended_.store(true);
    record_.End();
    return Check();
  }
  bool has_ended() const override { return has_ended_.load(); }
  TransactionRecord* record() { return &record_; }

 private:
  const TransactionId id_;
  storage::Clock* const clock_;
  TransactionRecord record_;
  const storage::CancellationToken token_ = record_.cancellation().get_token();
  std::atomic<bool> has_ended_{false};
};

// `counts` must not be empty.
absl::Duration LatencyPercentile(const storage::TimeCounts& counts, double fraction) {
  double rank = fraction * static_cast<double>(counts.count());
  absl::Duration lower;
  for (size_t i = 0; i < storage::TimeCounts::kBounds; ++i) {
    const absl::Duration upper = storage::TimeCounts::BoundOf(i);
    const auto count = static_cast<double>(counts.buckets[i]);
    if (rank <= count) return lower + (upper - lower) * (rank / count);
    rank -= count;
    lower = upper;
  }
  // The last bucket has no upper bound, and its commits make up most of the total.
  return std::max(lower, counts.total / std::max<int64_t>(counts.buckets.back(), 1));
}

}  // namespace

ActivityMonitor::ActivityMonitor(StoreRoot* root, CommittedState* state, OutcomeTable* outcomes,
                                 CommitPipeline* pipeline,
                                 std::function<wal::Positions()> positions)
    : root_(root),
      state_(state),
      outcomes_(outcomes),
      pipeline_(pipeline),
      positions_(std::move(positions)),
      committer_(pipeline->committer()),
      disk_(root->evictable()->disk(), root->clock()),
      sampled_at_(root->clock()->Monotonic()) {}

void ActivityMonitor::RunRound() {
  SampleIfDue();
  disk_.Advance(kDiskWalkPerRound);
}

std::string ActivityMonitor::NameOf(const RepositoryId& id) {
  return ConflictReporter(state_, pipeline_).NameOf(id);
}

std::vector<OpenTransaction> ActivityMonitor::OpenTransactions() {
  using Phase = TransactionRecord::Phase;
  const auto records = outcomes_->live()->Records();
  const auto uses = state_->registry()->Uses();
  const absl::Duration now = root_->clock()->Monotonic();
  std::vector<OpenTransaction> list;
  for (const auto& [id, record] : records) {
    const Phase phase = record->phase();
    TransactionRecord::Description description = record->Describe();
    OpenTransaction& open = list.emplace_back();
    open.id = id;
    open.actor = std::move(description.actor);
    open.origin = std::move(description.origin);
    open.is_read_only = description.is_read_only;
    open.age = now - record->begun_at();
    open.state = phase == Phase::kOpen ? "waiting" : "committing";
    if (const auto use = uses.find(id); use != uses.end()) {
      open.snapshot_lsn = use->second.snapshot_lsn;
      open.state = use->second.idle_since ? "idle" : "active";
      if (phase == Phase::kAdmitted) open.state = "committing";
      open.idle = now - use->second.idle_since.value_or(now);
    } else if (description.stage != nullptr) {
      open.state = description.stage;
      open.idle = std::max(now - description.stage_since, absl::ZeroDuration());
    }
    if (phase == Phase::kAborted) open.state = "aborted";
    open.repositories = std::move(description.paths);
    for (const RepositoryId& repository : description.repositories) {
      std::string name = NameOf(repository);
      if (!absl::c_linear_search(open.repositories, name)) {
        open.repositories.push_back(std::move(name));
      }
    }
    open.has_more_repositories = description.has_more_repositories;
  }
  absl::c_sort(list, [](const OpenTransaction& a, const OpenTransaction& b) {
    return std::tie(b.age, a.id) < std::tie(a.age, b.id);
  });
  return list;
}

absl::Status ActivityMonitor::Abort(const TransactionId& id, absl::string_view by) {
  const std::string who =
      by.empty() ? "an administrator" : absl::StrCat("the administrator ", ShortName(by).text());
  const std::string why = absl::StrCat("transaction ", id.ToHex(), " was aborted by ", who);
  REPOTXN_RETURN_IF_ERROR(root_->CheckNotClosed());
  REPOTXN_ASSIGN_OR_RETURN(const auto record,
                           outcomes_->live()->Abort(id, absl::CancelledError(why)));
  Interrupt(id, *record);
  storage::LogWarning(why);
  return absl::OkStatus();
}

absl::Status ActivityMonitor::Cancel(const TransactionId& id) {
  REPOTXN_RETURN_IF_ERROR(root_->CheckNotClosed());
  REPOTXN_ASSIGN_OR_RETURN(
      const auto record,
      outcomes_->live()->Cancel(id, absl::CancelledError("the request was cancelled")));
  Interrupt(id, *record);
  return absl::OkStatus();
}

void ActivityMonitor::Interrupt(const TransactionId& id, TransactionRecord& record) {
  // An attempt that opens its snapshot after this looks at the record itself.
  for (const SnapshotRegistry::Ended& ended :
       state_->registry()->Interrupt(id, record.CheckNotAborted())) {
    if (!ended.is_attempt) outcomes_->live()->GiveUp(id);
  }
  record.cancellation().request_stop();
}

std::shared_ptr<TrackedTransaction> ActivityMonitor::Track(absl::string_view actor,
                                                           absl::string_view origin,
                                                           const RepositoryPath& repository) {
  auto tracked = std::make_shared<TrackedRecord>(outcomes_->NewTransactionId(), root_->clock());
  tracked->record()->SetActor(actor, origin);
  tracked->record()->AddPath(repository.text());
  tracked->SetStage("receiving");
  outcomes_->live()->Announce(tracked->id(), {tracked, tracked->record()});
  return tracked;
}

std::shared_ptr<TrackedTransaction> ActivityMonitor::TrackAs(const TransactionId& id,
                                                             absl::string_view actor,
                                                             absl::string_view origin) {
  auto tracked = std::make_shared<TrackedRecord>(id, root_->clock());
  tracked->record()->SetActor(actor, origin);
  outcomes_->live()->Announce(id, {tracked, tracked->record()});
  return tracked;
}

ConflictKey ActivityMonitor::Describe(const locks::LockKey& key) {
  return DescribeKey(key, [this](const RepositoryId& id) { return NameOf(id); });
}

std::vector<Conflict> ActivityMonitor::RecentConflicts(int limit) {
  std::vector<Conflict> conflicts;
  for (const ConflictLog::Entry& entry :
       committer_->conflict_log().Recent(static_cast<size_t>(std::max(limit, 0)))) {
    Conflict& conflict = conflicts.emplace_back();
    conflict.time = entry.time;
    conflict.rule = entry.result.rule;
    conflict.loser = entry.loser;
    conflict.loser_actor = entry.loser_actor.text();
    conflict.snapshot_lsn = entry.result.snapshot_lsn;
    conflict.message = std::string(locks::ConflictRuleText(conflict.rule));
    if (entry.result.verdict != locks::Verdict::kConflict) continue;
    absl::StrAppend(&conflict.message, ": ", ConflictReporter(state_, pipeline_).Describe(entry));
    conflict.key = Describe(entry.key);
    if (entry.key.kind == locks::KeyKind::kObjects) conflict.key.name = entry.object;
    conflict.winner = entry.result.conflicting_transaction;
    conflict.winner_actor = entry.winner_actor.text();
    conflict.is_widened = entry.is_winner_widened || entry.is_loser_widened;
    conflict.winner_lsn = entry.result.conflicting_lsn;
  }
  return conflicts;
}

std::vector<ContendedKey> ActivityMonitor::ContendedKeys(int limit) {
  const auto counts = committer_->conflict_log().CountsByKey(root_->clock()->Now());
  std::vector<std::pair<locks::LockKey, ConflictLog::KeyCount>> sorted(counts.begin(),
                                                                       counts.end());
  absl::c_stable_sort(
      sorted, [](const auto& a, const auto& b) { return a.second.conflicts > b.second.conflicts; });
  std::vector<ContendedKey> keys;
  for (const auto& [key, count] : sorted) {
    if (std::ssize(keys) >= limit) break;
    keys.push_back({Describe(key), count.conflicts, count.last_time});
  }
  return keys;
}

void ActivityMonitor::SampleIfDue() {
  const storage::MutexLock lock(&mutex_);
  const absl::Duration now = root_->clock()->Monotonic();
  if (now - sampled_at_ < kActivitySampleInterval) return;
  const storage::TimeCounts latencies = committer_->commit_times();
  storage::TimeCounts added;
  for (size_t i = 0; i < added.buckets.size(); ++i) {
    added.buckets[i] = latencies.buckets[i] - sampled_latencies_.buckets[i];
  }
  added.total = latencies.total - sampled_latencies_.total;
  const int64_t conflicts = committer_->conflicts();

  if (samples_.size() == kActivitySamplesMax) samples_.pop_front();
  ActivitySample& sample = samples_.emplace_back();
  sample.end = root_->clock()->Now();
  sample.length = now - std::exchange(sampled_at_, now);
  sample.commits = added.count();
  sample.conflicts = conflicts - std::exchange(sampled_conflicts_, conflicts);
  sampled_latencies_ = latencies;
  if (sample.commits == 0) return;
  sample.latency_mean = added.total / sample.commits;
  sample.latency_median = LatencyPercentile(added, 0.5);
  sample.latency_p99 = LatencyPercentile(added, 0.99);
}

std::vector<ActivitySample> ActivityMonitor::Samples() {
  SampleIfDue();  // The background work may be stuck.
  const storage::MutexLock lock(&mutex_);
  return {samples_.begin(), samples_.end()};
}

absl::StatusOr<std::optional<DiskUsage>> ActivityMonitor::MeasureDisk(absl::Duration patience) {
  REPOTXN_RETURN_IF_ERROR(root_->CheckNotClosed());
  REPOTXN_ASSIGN_OR_RETURN(std::optional<DiskUsage> usage,
                           disk_.Measure(patience, root_->space()->is_full()));
  if (!usage) return usage;
  if (const int64_t inodes = root_->file_system()->FreeInodes().value_or(INT64_MAX);
      inodes < INT64_MAX)
    usage->free_inodes = inodes;
  const ScopedSnapshot snapshot(state_->registry());
  for (RepositoryUsage& repository : std::exchange(usage->largest, {})) {
    REPOTXN_ASSIGN_OR_RETURN(const auto row, state_->RowOf(repository.id, snapshot.lsn()));
    if (!row) continue;
    repository.path = row->path;
    repository.is_deleted = row->is_removed();
    usage->largest.push_back(std::move(repository));
  }
  return usage;
}

absl::StatusOr<int64_t> ActivityMonitor::FreeBytes() {
  REPOTXN_RETURN_IF_ERROR(root_->CheckNotClosed());
  return root_->file_system()->FreeBytes();
}

std::vector<std::string> ActivityMonitor::RepositoriesSetAside() {
  std::vector<std::string> lines;
  std::map<RepositoryId, absl::Status> faults = root_->keeper()->Failures();
  if (state_->repositories()->set_aside_count() > 0) {
    for (const auto& repository : state_->repositories()->All()) {
      if (absl::Status fault = repository->fault(); !fault.ok())
        faults[repository->id()] = std::move(fault);
    }
  }
  for (const auto& [id, fault] : faults) {
    lines.push_back(absl::StrCat(NameOf(id), ": ", fault.message()));
    if (lines.size() == kSetAsideNamedMax) break;
  }
  return lines;
}

std::vector<std::pair<int64_t, HoldTerms>> ActivityMonitor::CountHeldPacks() {
  const wal::Lsn committed = state_->committed_lsn();
  std::vector<HoldTerms> holds = state_->registry()->Holds();
  const wal::Positions positions = positions_();
  for (const wal::ConsumerPosition& each : positions.consumers) {
    if (IsLogHold(each)) holds.push_back(TermsOf(each));
  }
  std::map<std::optional<RepositoryId>, std::vector<FileRemoval>> by_scope;
  for (const PackRecord& pack : state_->packs().RemovedUpTo(committed)) {
    by_scope[pack.id].push_back(state_->DeletionOf(pack));
    by_scope[std::nullopt].push_back(by_scope[pack.id].back());
  }
  std::vector<std::pair<int64_t, HoldTerms>> counted;
  for (const HoldTerms& hold : holds) {
    // A hold on the store that is up to date keeps nothing yet.
    if (!hold.repository && hold.since >= committed) continue;
    const auto keeps = [&](const FileRemoval& pack) {
      return FindHolder(pack, {hold}).has_value();
    };
    counted.emplace_back(absl::c_count_if(by_scope[hold.repository], keeps), hold);
  }
  absl::c_stable_sort(counted, [](const auto& a, const auto& b) {
    return std::tie(b.first, a.second.since) < std::tie(a.first, b.second.since);
  });
  return counted;
}

std::vector<HeldFiles> ActivityMonitor::Holds() {
  if (root_->is_closed()) return {};
  auto counted = CountHeldPacks();
  counted.resize(std::min(counted.size(), kHoldsNamedMax));
  std::vector<HeldFiles> list;
  list.reserve(counted.size());
  for (const auto& [packs, hold] : counted) {
    list.push_back({std::string(HoldOwnerName(hold.owner)),
                    std::string(HoldStrengthName(hold.strength)),
                    hold.repository ? NameOf(*hold.repository) : "",
                    hold.since != kCurrentFiles ? std::optional(hold.since) : std::nullopt, packs});
  }
  return list;
}

std::string ActivityMonitor::DescribeOldTransaction() {
  if (root_->is_closed()) return "";
  const auto blame = [this](const HoldTerms& hold, const std::string& kept) -> std::string {
    if (hold.since >= state_->committed_lsn()) return "";
    const auto uses = state_->registry()->Uses();
    for (const OpenTransaction& open : OpenTransactions()) {
      const auto use = uses.find(open.id);
      if (open.age < kBurdensomeAgeMin || use == uses.end() || !use->second.Has(hold)) continue;
      return absl::StrCat("transaction ", open.id.ToHex(), " has been open for ",
                          absl::ToInt64Seconds(open.age), " s and keeps ", kept);
    }
    return "";
  };
  if (state_->packs().removed_count() >= kBurdensomePacksMin) {
    for (const auto& [packs, hold] : CountHeldPacks()) {
      const bool is_transaction =
          hold.owner == HoldOwner::kSnapshot || hold.owner == HoldOwner::kTransaction;
      if (packs < kBurdensomePacksMin || !is_transaction) continue;
      std::string text = blame(hold, absl::StrCat(packs, " replaced packs"));
      if (!text.empty()) return text;
    }
  }
  const int64_t bytes = state_->OverlayBytes();
  if (bytes <= root_->options().old_versions_bytes_max / 4) return "";
  return blame({HoldOwner::kSnapshot, HoldStrength::kObjects, state_->registry()->OldestReader()},
               absl::StrCat("up to ", (bytes >> 20) + 1, " MiB of old versions"));
}

UnreadableRepositories ActivityMonitor::RepositoriesGitCannotRead() {
  if (root_->is_closed()) return {};
  const auto features = ReadFeatureLevel(*state_->metadata(), root_->format_level());
  if (features.ok() && *features < wal::FormatLevelOf(RefFormat::kReftable)) return {};
  const absl::Duration begun = root_->clock()->Monotonic();
  {
    const storage::MutexLock lock(&mutex_);
    if (begun < unreadable_until_) return unreadable_;
  }
  UnreadableRepositories found = FindUnreadable();
  const absl::Duration took = root_->clock()->Monotonic() - begun;
  const storage::MutexLock lock(&mutex_);
  unreadable_until_ = begun + kUnreadableKeptFactor * took;
  unreadable_ = found;
  return found;
}

// A repository that cannot be listed or looked at is a matter for the scrubber.
UnreadableRepositories ActivityMonitor::FindUnreadable() {
  const absl::Status readable = RequireGitFor(RefFormat::kReftable);
  if (WhyUnusable(readable) != Unusable::kGitTooOld) return {};
  UnreadableRepositories found{0, "", std::string(readable.message())};
  for (std::string after;;) {
    const auto page = state_->ListRepositories("", after, kUnreadablePageSize);
    if (!page.ok() || page->empty()) return found;
    for (const RepositoryInfo& info : *page) {
      const auto backend =
          refs::RefBackend::Detect(*root_->file_system(), layout::RepositoryDirectory(info.id));
      if (!backend.ok() || (*backend)->format() != RefFormat::kReftable) continue;
      if (found.count++ == 0) found.example = info.path;
    }
    after = page->back().path;
  }
}

}  // namespace repotxn::txn
