#include "services/repair/scrub_worker.h"

#include <algorithm>
#include <ctime>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/cleanup/cleanup.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "locks/derivation.h"
#include "objects/format/git_path.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/damage.h"

namespace repotxn::txn {
namespace {

// A cluster node starts early because it can repair what it finds.
constexpr absl::Duration kScrubClusterStartDelay = absl::Seconds(3);
constexpr absl::Duration kScrubStartDelay = absl::Minutes(1);
constexpr absl::Duration kScrubErrorPause = absl::Minutes(1);
// Reads may run this far ahead of the rate limit, which saves many short sleeps.
constexpr absl::Duration kScrubThrottleSlack = absl::Milliseconds(50);
// What listing a repository and reading its small files counts for in the rate limit.
constexpr int64_t kScrubRepositoryCostBytes = 64 << 10;
// Spot checks use at most 1 % of a core. A cluster node spends 5 %, because fetches succeed
// again as soon as it knows of the damage.
constexpr int kSpotCheckPauseFactor = 100;
constexpr int kClusterSpotCheckPauseFactor = 20;
constexpr absl::Duration kSpotCheckPauseMin = absl::Seconds(1);

// How long a request waits for the repair of its repository on a cluster node.
constexpr absl::Duration kRepairPatience = absl::Seconds(3);
// As promised in txn/scrub.h.
constexpr size_t kBlockingFilesNamedMax = 16;
constexpr size_t kBlockedListedMax = 100;
constexpr absl::Duration kRepairPauseMin = absl::Milliseconds(200);
constexpr absl::Duration kRepairPauseMax = absl::Seconds(30);

void LogScrubFailure(const absl::Status& status) {
  if (status.ok() || absl::IsCancelled(status)) return;
  storage::LogWarning(absl::StrCat("scrub failed: ", status.message()));
}

absl::Duration ThreadCpuTime() {
  timespec used{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
  return absl::DurationFromTimespec(used);
}

// Measures the ScrubCost() of a check that runs on the calling thread.
class CostMeter {
 public:
  explicit CostMeter(storage::Clock* clock)
      : clock_(clock), start_(clock->Monotonic()), cpu_start_(ThreadCpuTime()) {}

  // Runs `wait` without counting its time.
  absl::Status Exclude(absl::FunctionRef<absl::Status()> wait) {
    const absl::Duration before = clock_->Monotonic();
    absl::Status status = wait();
    start_ += clock_->Monotonic() - before;
    return status;
  }

  absl::Duration cost() const {
    return ScrubCost(clock_->Monotonic() - start_, ThreadCpuTime() - cpu_start_);
  }

 private:
  storage::Clock* const clock_;
  absl::Duration start_;
  const absl::Duration cpu_start_;
};

}  // namespace

ScrubWorker::ScrubWorker(const Options& options, storage::FileSystem* fs, storage::Clock* clock,
                         storage::MetadataStore* metadata,
                         std::unique_ptr<RepositoryInspector> inspector,
                         std::unique_ptr<PeerRepair> peers, InventoryKeeper* keeper)
    : options_(options),
      clock_(clock),
      inspector_(std::move(inspector)),
      peers_(std::move(peers)),
      keeper_(keeper),
      inventories_(inspector_->state()->inventories()),
      scrubber_(fs, clock, metadata, inspector_.get()) {
  if (!options_.has_threads) return;
  worker_.StartAtOpening([this] { Loop(); });
  repairer_.StartAtOpening([this] { RepairLoop(); });
  inventories_->SetRepairer([this] { repairer_.Wake(); },
                            peers_ != nullptr ? kRepairPatience : absl::ZeroDuration());
}

void ScrubWorker::Stop() {
  // Run() checks for a stop under the mutex, so a call is either counted below or refused.
  worker_.RequestStop();
  inventories_->SetRepairer(nullptr, absl::ZeroDuration());
  repairer_.Stop();
  {
    const storage::MutexLock lock(&mutex_);
    while (calls_ > 0) call_ended_.Wait(&mutex_);
  }
  worker_.Stop();
  std::call_once(stop_once_, [this] { peers_.reset(); });
}

absl::Status ScrubWorker::Enter(absl::FunctionRef<absl::Status()> call) {
  {
    const storage::MutexLock lock(&mutex_);
    if (worker_.stop_requested()) return absl::UnavailableError("store is closing");
    ++calls_;
  }
  const absl::Cleanup leave = [this] {
    const storage::MutexLock lock(&mutex_);
    --calls_;
    call_ended_.SignalAll();
  };
  return call();
}

absl::StatusOr<ScrubReport> ScrubWorker::Run(const std::optional<RepositoryId>& id,
                                             const ScrubRequest& request) {
  const storage::WaitLimit limit{clock_, request.deadline, request.cancellation};
  Scrubber::Options options;
  options.pacer = [&](int64_t) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(limit.Check());
    return Throttle(0);
  };
  options.peers = request.repair ? peers_.get() : nullptr;
  options.rebuilds_indexes = request.repair;
  options.checks_bucket = true;
  options.may_clear_damage = options.peers == peers_.get();

  ScrubReport report;
  REPOTXN_RETURN_IF_ERROR(Enter([&] {
    storage::ReportProgress(request.progress, {"scrubbing"});
    const absl::Status status =
        id ? RunOne(*id, options, &report) : RunAll(options, request.progress, &report);
    scrubber_.Sync();
    report.is_complete = status.ok();
    report.metadata = scrubber_.Overview().metadata;
    return absl::IsDeadlineExceeded(status) || !report.metadata.ok() ? absl::OkStatus() : status;
  }));
  return report;
}

absl::StatusOr<Scrubber::Result> ScrubWorker::Scrub(const RepositoryId& id,
                                                    const Scrubber::Options& options) {
  absl::Status caught_up;
  if (options.peers != nullptr && !inventories_->is_caught_up())
    caught_up = peers_->CatchUpWithLog();
  auto result = scrubber_.ScrubRepository(id, options);
  // A reader that has met the purge of a repository may have blocked it for the missing directory.
  if (absl::IsNotFound(inspector_->RowOf(id).status())) inventories_->SetBlocked(id, {});
  // An I/O error counts as damage, also in a scan that then fails. It may pass, so look again.
  if (!StatusOf(id).damage.empty()) Enqueue({id, ScrubQueue::Reason::kDamaged});
  // A node that lags can scan an intact repository, but cannot confirm a difference.
  if (absl::IsUnavailable(result.status())) REPOTXN_RETURN_IF_ERROR(caught_up);
  return result;
}

absl::Status ScrubWorker::Establish(const RepositoryId& id, bool is_throttled) {
  const objects::ReadPacer pacer = [&](int64_t bytes) {
    return Throttle(is_throttled ? bytes : 0);
  };
  const auto poll = [&](const RepositoryId& /*id*/) {
    if (peers_ == nullptr) return absl::OkStatus();
    const PeerRepair::Result compared = peers_->Run(id, {}, pacer);
    if (!compared.status.ok() || compared.differences.empty()) return compared.status;
    const FileDamage& first = compared.differences.front();
    return absl::UnavailableError(DamageLine(first));
  };
  return keeper_->Establish(id, ScanDepth::kFsck, poll, pacer);
}

absl::Status ScrubWorker::EstablishInventories() {
  return Enter([this]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto missing, keeper_->FindMissing(/*looks_always=*/true));
    absl::Status status;
    for (const RepositoryId& id : missing) status.Update(Establish(id, /*is_throttled=*/false));
    return status;
  });
}

absl::Duration ScrubWorker::AdvanceInventories(std::vector<RepositoryId>* due) {
  if (due->empty()) {
    CostMeter meter(clock_);
    auto missing = keeper_->FindMissing(/*looks_always=*/false);
    LogScrubFailure(missing.status());
    *due = std::move(missing).value_or(std::vector<RepositoryId>());
    // A follower of a large store looks again and again while the owner works through it.
    const absl::Duration pause =
        std::max(options_.inventory_interval, kSpotCheckPauseFactor * meter.cost());
    if (due->empty()) return clock_->Monotonic() + pause;
  }
  LogScrubFailure(Establish(due->back(), /*is_throttled=*/true));
  due->pop_back();
  return clock_->Monotonic() + (due->empty() ? options_.inventory_interval : absl::ZeroDuration());
}

void ScrubWorker::RepairLoop() {
  Scrubber::Options options;
  options.pacer = [this](int64_t) { return Throttle(0); };
  options.peers = peers_.get();
  for (absl::Duration pause = absl::InfiniteDuration(); repairer_.Wait(pause);) {
    const InventoryTable::Blocked blocked = inventories_->blocked();
    for (const auto& [id, damage] : blocked) {
      options.reads_checksums = false;
      LogScrubFailure(Scrub(id, options).status());
      // Only the checksums can show that recorded damage is gone, or let an index be made again.
      const bool is_index = absl::c_all_of(damage, [](const FileDamage& one) {
        const objects::PathKind kind = objects::ClassifyPath(one.file).kind;
        return kind == objects::PathKind::kPackIndex || kind == objects::PathKind::kReverseIndex;
      });
      const bool is_blocked = inventories_->blocked().contains(id);
      if (is_blocked ? is_index && pause == absl::InfiniteDuration()
                     : !scrubber_.StatusOf(id).damage.empty()) {
        options.reads_checksums = true;
        LogScrubFailure(Scrub(id, options).status());
      }
    }
    if (inventories_->blocked().empty()) {
      pause = absl::InfiniteDuration();
    } else {
      pause = pause == absl::InfiniteDuration() ? kRepairPauseMin
                                                : std::min(2 * pause, kRepairPauseMax);
    }
  }
}

RepositoryScrub ScrubWorker::StatusOf(const RepositoryId& id) {
  RepositoryScrub status = scrubber_.StatusOf(id);
  if (status.damage.empty()) status.damage = inventories_->blocked()[id];
  status.damage.resize(std::min(status.damage.size(), kBlockingFilesNamedMax));
  return status;
}

ScrubOverview ScrubWorker::Overview() {
  ScrubOverview overview = scrubber_.Overview();
  for (const auto& [id, damage] : inventories_->blocked()) {
    if (!scrubber_.StatusOf(id).damage.empty()) continue;
    ++overview.repositories_damaged;
    if (overview.damaged.size() < kBlockedListedMax) overview.damaged.push_back(StatusOf(id));
  }
  keeper_->AddTo(&overview);
  return overview;
}

absl::Status ScrubWorker::RunOne(const RepositoryId& id, const Scrubber::Options& options,
                                 ScrubReport* report) {
  REPOTXN_ASSIGN_OR_RETURN(const Scrubber::Result result, Scrub(id, options));
  ++report->repositories_checked;
  report->files_repaired += result.files_repaired;
  if (result.is_damaged) {
    report->damaged.push_back(scrubber_.StatusOf(id));
  } else if (result.needs_comparison) {
    Enqueue({id, ScrubQueue::Reason::kUncompared});
  }
  return absl::OkStatus();
}

absl::Status ScrubWorker::RunAll(const Scrubber::Options& options,
                                 const storage::ProgressCallback& progress, ScrubReport* report) {
  for (RepositoryId cursor;;) {
    REPOTXN_ASSIGN_OR_RETURN(const auto next, scrubber_.NextAfter(cursor));
    if (!next) break;
    cursor = *next;
    REPOTXN_RETURN_IF_ERROR(RunOne(cursor, options, report));
    storage::ReportProgress(progress, {"scrubbing repositories", report->repositories_checked});
  }
  // A fork looks damaged until its pool is repaired, and the pool may have come later.
  if (report->files_repaired > 0) {
    for (const RepositoryScrub& damaged : std::exchange(report->damaged, {})) {
      --report->repositories_checked;
      REPOTXN_RETURN_IF_ERROR(RunOne(damaged.id, options, report));
    }
  }
  REPOTXN_RETURN_IF_ERROR(scrubber_.ScrubMetadata(options.pacer));
  if (options.may_clear_damage) scrubber_.CompletePass();
  return absl::OkStatus();
}

std::vector<RepositoryId> ScrubWorker::WithPools(const RepositoryId& id) {
  std::vector<RepositoryId> chain = *locks::WalkChain(id, [this](const RepositoryId& each) {
    return inspector_->AlternatesOf(each).value_or(std::vector<RepositoryId>());
  });
  absl::c_reverse(chain);
  return chain;
}

void ScrubWorker::Suspect(const RepositoryId& id) {
  for (const RepositoryId& one : WithPools(id)) Enqueue({one, ScrubQueue::Reason::kSuspected});
}

void ScrubWorker::Offer(const RepositoryId& id) {
  if (options_.interval == absl::ZeroDuration()) return;
  const storage::MutexLock lock(&mutex_);
  if (!std::exchange(offered_, id)) worker_.Wake();
}

absl::Duration ScrubWorker::SpotCheck(const RepositoryId& id) {
  Scrubber::Options options;
  CostMeter meter(clock_);
  options.pacer = [&](int64_t bytes) { return meter.Exclude([&] { return Throttle(bytes); }); };
  options.may_clear_damage = false;
  ScrubReport report;
  for (const RepositoryId& one : WithPools(id)) LogScrubFailure(RunOne(one, options, &report));
  const absl::Duration now = clock_->Monotonic();
  const int factor = peers_ != nullptr ? kClusterSpotCheckPauseFactor : kSpotCheckPauseFactor;
  return now + std::max(kSpotCheckPauseMin, factor * meter.cost());
}

void ScrubWorker::Enqueue(const ScrubQueue::Task& task) {
  if (options_.interval == absl::ZeroDuration()) return;
  const absl::Duration now = clock_->Monotonic();
  const storage::MutexLock lock(&mutex_);
  queue_.Add(task, now);
  worker_.Wake();
}

void ScrubWorker::Loop() {
  const absl::Duration delay = peers_ != nullptr ? kScrubClusterStartDelay : kScrubStartDelay;
  const auto first_due = [this](absl::Duration interval, absl::Duration after) {
    return interval > absl::ZeroDuration() ? clock_->Monotonic() + after : absl::InfiniteDuration();
  };
  absl::Duration pass_due = first_due(options_.interval, std::min(delay, options_.interval / 10));
  absl::Duration inventories_due =
      first_due(options_.inventory_interval, options_.inventory_interval);
  std::vector<RepositoryId> without_inventory;
  absl::Duration spot_check_due = clock_->Monotonic();
  std::optional<ScrubPass> pass;
  while (!worker_.stop_requested()) {
    const absl::Duration now = clock_->Monotonic();
    std::optional<ScrubQueue::Task> task;
    std::optional<RepositoryId> offered;
    absl::Duration due;
    {
      const storage::MutexLock lock(&mutex_);
      task = queue_.TakeDue(now);
      due = std::min(
          {pass_due, inventories_due, queue_.NextDue(), offered_ ? spot_check_due : pass_due});
      if (now >= spot_check_due) offered.swap(offered_);
    }
    if (!task && now < due) worker_.Wait(due - now);
    // The four kinds of work take turns, so that none can starve another.
    if (task) RunTask(*task, /*is_scheduled=*/false);
    if (offered) spot_check_due = SpotCheck(*offered);
    if (now >= inventories_due) inventories_due = AdvanceInventories(&without_inventory);
    if (now < pass_due) continue;
    if (!pass) {
      pass.emplace(options_.interval, scrubber_.LoadCursor(), now);
      for (const RepositoryId& id : scrubber_.DamagedRepositories())
        Enqueue({id, ScrubQueue::Reason::kDamaged});
      const auto disputed = scrubber_.DisputedRepositories();
      LogScrubFailure(disputed.status());
      for (const RepositoryId& id : disputed.value_or(std::set<RepositoryId>()))
        Enqueue({id, ScrubQueue::Reason::kUncompared});
    }
    pass_due = AdvancePass(&*pass);
  }
}

absl::Duration ScrubWorker::AdvancePass(ScrubPass* pass) {
  const absl::Duration now = clock_->Monotonic();
  const auto next = scrubber_.NextAfter(pass->cursor());
  LogScrubFailure(next.status());
  if (!next.ok()) return now + kScrubErrorPause;
  if (const absl::Duration due = pass->DueAt(*next); due > now) return due;
  if (*next) {
    RunTask({**next}, /*is_scheduled=*/true);
  } else {
    LogScrubFailure(scrubber_.ScrubMetadata([this](int64_t bytes) { return Throttle(bytes); }));
  }
  // A step that Stop() interrupted is repeated after the next start.
  if (!Throttle(kScrubRepositoryCostBytes).ok()) return now;
  pass->Advance(*next);
  scrubber_.SaveCursor(pass->cursor());
  if (!*next) {
    scrubber_.CompletePass();
    scrubber_.Sync();
  }
  return now;
}

void ScrubWorker::RunTask(ScrubQueue::Task task, bool is_scheduled) {
  using Reason = ScrubQueue::Reason;
  Scrubber::Options options;
  CostMeter meter(clock_);
  options.pacer = [&](int64_t bytes) { return meter.Exclude([&] { return Throttle(bytes); }); };
  options.peers = peers_.get();
  options.reads_checksums = task.reason != Reason::kUncompared;
  options.checks_bucket = is_scheduled;
  const absl::Duration start = clock_->Monotonic();
  const auto result = Scrub(task.id, options);
  LogScrubFailure(result.status());
  const bool is_damaged = !StatusOf(task.id).damage.empty();
  const absl::Duration now = clock_->Monotonic();

  const storage::MutexLock lock(&mutex_);
  if (!result.ok()) {
    queue_.Retry(task, now, now - start);
  } else if (is_damaged || result->needs_comparison) {
    task.reason = is_damaged ? Reason::kDamaged : Reason::kUncompared;
    queue_.Retry(task, now, now - start);
  } else if (!is_scheduled && task.reason == Reason::kSuspected && result->files_repaired == 0) {
    queue_.CoolDown(task.id, now, meter.cost());
  }
}

absl::Status ScrubWorker::Throttle(int64_t bytes) {
  absl::Duration ahead;
  if (bytes > 0) {
    const absl::Duration now = clock_->Monotonic();
    const storage::MutexLock lock(&mutex_);
    reads_paid_until_ =
        std::max(reads_paid_until_, now) + absl::Seconds(bytes) / options_.bytes_per_second;
    ahead = reads_paid_until_ - now;
  }
  if (ahead > kScrubThrottleSlack) worker_.Sleep(ahead);
  return worker_.stop_requested() ? absl::CancelledError("store is closing") : absl::OkStatus();
}

}  // namespace repotxn::txn
