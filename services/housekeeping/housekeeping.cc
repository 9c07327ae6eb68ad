#include "services/housekeeping/housekeeping.h"

#include <algorithm>
#include <array>
#include <string>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "locks/derivation.h"
#include "objects/format/commit_graph.h"
#include "objects/repack/derived_files.h"
#include "objects/repack/index_coverage.h"
#include "services/housekeeping/after_repack.h"
#include "services/housekeeping/job_transaction.h"
#include "services/housekeeping/loose_objects.h"
#include "services/housekeeping/outgrown_pool.h"
#include "services/housekeeping/ref_packer.h"
#include "services/housekeeping/repack_record.h"
#include "services/housekeeping/repository_sizes.h"
#include "services/housekeeping/round_lists.h"
#include "services/housekeeping/task_choice.h"
#include "services/housekeeping/unindexed_objects.h"
#include "storage/log.h"
#include "storage/os/heap.h"
#include "storage/status_macros.h"
#include "txn/calls/pack_calls.h"
#include "txn/calls/transaction_manager.h"
#include "txn/format/layout.h"
#include "txn/format/not_found.h"
#include "txn/history/history_table.h"
#include "txn/state/file_hold.h"

namespace repotxn::txn {
namespace {

// While the multi-pack-index is kept, the commit-graph gets a layer after about this many merges.
constexpr int64_t kMergesPerIndexUpdate = 16;
// A repository counts as flooded for a while after a merge during which the next one became due.
constexpr absl::Duration kFloodMemory = absl::Minutes(1);
// In a flood, indexes rest so many times as long as they took, up to a limit.
constexpr int kFloodIndexesRest = 50;
constexpr absl::Duration kFloodIndexesPauseMax = absl::Minutes(10);
// The next merge of a flood discards the bitmap, so a repository of this size always takes the longest rest.
constexpr int64_t kFloodIndexedBytesMax = 128 << 20;
// The relief workers step in when the packs for so many merges wait.
constexpr int64_t kMergesPerPile = 4;
// If the packs of a merge all came within this time, the indexes wait as long, so that they cover the rest of a short burst.
constexpr absl::Duration kBurstIndexesRest = absl::Seconds(1);
// A repack learns only after its walk that it cannot fit, so it then rests so many times as long as that took.
constexpr int kRefusedRepackRest = 50;
// A shorter task leaves little freed memory behind.
constexpr absl::Duration kLargeTaskTime = absl::Seconds(1);

bool HasPile(const RepositoryState& repository, const HousekeepingRules& rules) {
  return repository.packs_added() >= std::min<int64_t>(kMergesPerPile * rules.packs_added_max, PackPressure::kPacksWaitingMin);
}

}  // namespace

Housekeeper::Housekeeper(StoreRoot* root, CommittedState* state, CommitPipeline* pipeline,
                         TransactionManager* transactions, RefPacker* ref_packer, const HistoryTable* history)
    : root_(root),
      state_(state),
      pipeline_(pipeline),
      transactions_(transactions),
      ref_packer_(ref_packer),
      history_(history),
      rules_(RulesOf(root->options())),
      jobs_(*transactions->stager()->pack_jobs()),
      workers_(root, {std::bind_front(&Housekeeper::NextSlice, this), std::bind_front(&Housekeeper::TendInBackground, this),
                      std::bind_front(&Housekeeper::Relieve, this)}) {}

void Housekeeper::Start() {
  if (const absl::Duration interval = root_->options().housekeeping_interval; interval > absl::ZeroDuration()) {
    // From the wall clock, so that frequent restarts do not visit the same slice again and again.
    const int64_t round = (root_->clock()->Now() - absl::UnixEpoch()) / interval;
    next_slice_ = static_cast<uint8_t>(round % 256 * kSliceBytesMin);
  }
  workers_.Start();
}

void Housekeeper::NotePackAdded(const RepositoryState& repository) {
  if (rules_.packs_added_max == 0 || repository.packs_added() < rules_.packs_added_max) return;
  workers_.Add(repository.id(), HasPile(repository, rules_));
}

void Housekeeper::NoteEntry(const EntryEffects& effects) {
  // The delay lets the entry become visible.
  const auto add = [this](const RepositoryId& id) { workers_.AddAt(id, root_->clock()->Monotonic() + absl::Seconds(1)); };
  for (const wal::CreateRepository& created : effects.created) {
    // The founder has lost its bitmap, so the pool needs one soon.
    if (locks::IsNetworkPool(created.id, created.path)) add(created.id);
  }
  // A merge or a repack brings no new objects.
  if (!effects.removed_packs.empty()) return;
  for (const wal::AddPack& pack : effects.packs) {
    if (HasManyObjects(pack) && HasRounds()) add(pack.id);
  }
}

void Housekeeper::NoteAdopted(const RepositoryId& id) {
  if (HasRounds() && DoManyLackIndexes(id)) workers_.Add(id, /*has_pile=*/false);
}

void Housekeeper::NoteRead(RepositoryState* repository) {
  // A node that only follows merges nothing; it may own the log later.
  if (rules_.packs_added_max == 0 || repository->were_packs_counted() || !pipeline_->refusal().ok()) return;
  const auto packs = state_->packs().NewestNames(repository->id());
  if (!packs.ok()) return;
  repository->NotePacksCounted();
  if (static_cast<int64_t>(packs->size()) >= PacksMax(rules_) || (HasRounds() && DoManyLackIndexes(repository->id()))) {
    workers_.Add(repository->id(), /*has_pile=*/false);
  }
}

bool Housekeeper::Postpone(const RepositoryId& id, HousekeepingTask task, const RepositorySizes& sizes) {
  if (task == HousekeepingTask::kPackRefs) return false;
  const absl::Duration now = root_->clock()->Monotonic();
  const absl::Time wall = root_->clock()->Now();
  // Other repositories should not wait with this one.
  absl::Duration until = jobs_.HasLongJob(id) ? now + kIndexesPause : now;
  const bool is_for_filters = task == HousekeepingTask::kIndexes && LacksOnlyFilters(id, sizes);
  if (task == HousekeepingTask::kMergePacks) {
    const absl::Duration age = wall - sizes.oldest_unindexed_pack;
    const storage::MutexLock lock(&mutex_);
    absl::Duration& rest = histories_[id].indexes_rest_until;
    // A longer burst must not put them off again and again.
    if (age > absl::ZeroDuration() && age < kBurstIndexesRest && rest + kIndexesPause <= now) rest = now + kBurstIndexesRest;
    return false;
  }
  const History history = HistoryOf(id);
  if (task == HousekeepingTask::kRepack) until = std::max(until, history.repack_rests_until);
  if (task == HousekeepingTask::kIndexes) {
    until = std::max(until, history.indexes_rest_until);
    if (is_for_filters) until = std::max(until, history.filters.rests_until());
    if (sizes.pack_bytes > kFloodIndexedBytesMax && !history.are_indexes_urgent) {
      const absl::Duration left = history.indexed_at + kFloodIndexesPauseMax - wall;
      until = std::max(until, std::min(history.flooded_until, now + left));
    }
  }
  if (until <= now) return false;
  workers_.AddAt(id, until);
  return true;
}

void Housekeeper::TendInBackground(const RepositoryId& id) {
  const absl::Status status = Tend(id, /*is_background=*/true);
  if (!status.ok()) storage::LogWarning(absl::StrCat("housekeeping of repository ", id.ToHex(), " failed: ", status.message()));
}

void Housekeeper::Relieve(const RepositoryId& id, PackJob::Scope scope) {
  if (!GoesOn(/*is_background=*/true)) return;
  TaskResult result;
  result.task = HousekeepingTask::kMergePacks;
  const auto repository = Open(id);
  const absl::StatusOr<FileHold> packs = HoldIfCached(*state_, id, result.task);
  if (!repository.ok() || !packs.ok() || !HasPile(**repository, rules_)) return;
  // The repository is also queued for a worker, which repeats and reports a merge that fails.
  DoTask(repository->get(), {.cancellation = stop_source_.get_token()}, {scope, /*is_background=*/true}, &result);
  {
    const storage::MutexLock lock(&mutex_);
    if ((*repository)->CheckNotPurged().ok()) NoteRewrite(**repository, result);
  }
  records_.Count(result);
}

std::vector<RepositoryId> Housekeeper::NextSlice() {
  uint8_t byte = next_slice_;
  absl::StatusOr<std::vector<RepositoryId>> slice = ListSlice(*state_, &byte);
  if (!slice.ok()) {
    storage::LogWarning(absl::StrCat("housekeeping cannot list repositories: ", slice.status().message()));
    return {};
  }
  next_slice_ = byte;
  for (const RepositoryHousekeeping& repository : records_.NeedingAttention()) slice->push_back(repository.id);
  return *std::move(slice);
}

absl::Status Housekeeper::RunRound() {
  REPOTXN_ASSIGN_OR_RETURN(std::vector<RepositoryId> all, ListWholeRound(*state_));
  // And those that are remembered and gone: who looks at them forgets them.
  const absl::flat_hash_set<RepositoryId> listed(all.begin(), all.end());
  for (const RepositoryId& id : records_.Ids()) {
    if (!listed.contains(id)) all.push_back(id);
  }
  absl::Status first_failure;
  for (const RepositoryId& id : all) first_failure.Update(Tend(id, /*is_background=*/false));
  return first_failure;
}

bool Housekeeper::GoesOn(bool is_background) const {
  if (!root_->CheckNotClosed().ok() || !pipeline_->refusal().ok()) return false;
  if (!is_background) return true;
  if (before_task_) before_task_();
  return !workers_.is_paused_or_stopped();
}

absl::Status Housekeeper::Tend(const RepositoryId& id, bool is_background) {
  HousekeepingRun run;
  if (is_background) run.cancellation = stop_source_.get_token();
  absl::Status first_failure;
  std::array<bool, kHousekeepingTasks> was_run{};
  // What one task did may make another needed.
  for (bool is_changed = true; is_changed;) {
    is_changed = false;
    if (!GoesOn(is_background)) return first_failure;
    const absl::StatusOr<HousekeepingPlan> plan = Plan(id);
    if (absl::IsNotFound(plan.status())) return first_failure;  // deleted meanwhile
    REPOTXN_RETURN_IF_ERROR(plan.status());
    for (const TaskNeed& need : plan->needs) {
      if (was_run[IndexOf(need.task)]) continue;
      if (!GoesOn(is_background)) return first_failure;
      was_run[IndexOf(need.task)] = true;
      if (need.task == HousekeepingTask::kPackRefs && CanLooseRefsWait(id, plan->sizes)) continue;
      if (is_background && Postpone(id, need.task, plan->sizes)) continue;
      const absl::StatusOr<FileHold> packs = HoldIfCached(*state_, id, need.task);
      if (IsEvicted(packs.status())) continue;
      const TaskResult result = RunTask(id, need.task, run, is_background);
      if (result.outcome() == TaskOutcome::kFailed && !absl::IsNotFound(result.status)) {
        first_failure.Update(result.status);
      }
      is_changed = is_changed || result.did_work;
    }
  }
  return first_failure;
}

absl::StatusOr<std::shared_ptr<RepositoryState>> Housekeeper::Open(const RepositoryId& id) {
  return state_->StateOf(id, ScopedSnapshot(state_->registry()).lsn());
}

absl::StatusOr<RepositorySizes> Housekeeper::Measure(const RepositoryId& id) {
  const ScopedSnapshot snapshot(state_->registry());
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<RepositoryRow> row, state_->RowOf(id, snapshot.lsn()));
  if (!row || row->is_removed()) return RepositoryNotFound(id);
  const absl::Time indexed_at = HistoryOf(id).indexed_at;
  REPOTXN_ASSIGN_OR_RETURN(RepositorySizes sizes, MeasureRepositorySince(*root_->file_system(), state_->packs(), id,
                                                                         row->format, rules_.loose_refs_max, indexed_at));
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> alternates, state_->AlternatesOf(id, snapshot.lsn()));
  // From the first run on its result tells, because a fork may have to keep a graph that lacks filters. In a cluster, a node of an
  // earlier release may have been the owner since, and left its seal.
  const bool is_first = indexed_at == absl::InfinitePast();
  if (is_first || pipeline_->is_replicated()) {
    const storage::StorePath directory = layout::RepositoryDirectory(id);
    const auto graph = objects::CommitGraph::Open(root_->file_system(), directory, row->format);
    sizes.has_foreign_graph = absl::IsFailedPrecondition(graph.status());
    sizes.lacks_path_filters = graph.ok() ? is_first && (*graph)->missing_filters() > 0
                                          : sizes.has_foreign_graph && objects::LacksPathFilters(*root_->file_system(), directory);
  }
  sizes.borrows = static_cast<int64_t>(alternates.size());
  // Not opened only to be counted: its refs would stay in memory.
  const std::optional<ClosedRepository> closed = state_->repositories()->FindClosed(id);
  std::shared_ptr<RepositoryState> state = closed ? nullptr : state_->FindState(id);
  if (state == nullptr && sizes.loose_refs > rules_.loose_refs_max) state = state_->OpenState(id, *row);
  wal::Lsn changed;
  if (state != nullptr) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<refs::NamedRef> loose, state->NewestLooseRefs());
    sizes.loose_refs = static_cast<int64_t>(loose.size());
    sizes.packs_added = state->packs_added();
    changed = state->changed_lsn();
  } else if (closed) {
    sizes.packs_added = closed->packs_added;
    changed = closed->changed;
  }
  const History record = HistoryOf(id);
  sizes.packs_added += record.packs_owed;
  sizes.repacked_at = record.repacked_at;
  sizes.has_lent = record.has_lent;
  sizes.lacks_path_filters |= record.filters.are_missing();
  sizes.refs_changed_since_repack = changed > record.repacked_lsn;
  // Another process has repacked it, so this one has counted changes that are dealt with.
  if (const auto repack = FindCurrentRepack(*state_, id, row->partition, record.repacked_at)) {
    sizes.repacked_at = repack->started_at;
    sizes.has_lent = repack->had_borrowers;
    sizes.refs_changed_since_repack = false;
    sizes.packs_added = 0;
  }
  sizes.packs_rewritten_since_indexes = record.packs_rewritten_since_indexes;
  // A new pool has packs that were indexed while its founder had them.
  if (sizes.indexed_at == absl::InfinitePast() && locks::IsNetworkPool(id, row->path)) sizes.packs_rewritten_since_indexes = true;
  return sizes;
}

bool Housekeeper::CanLooseRefsWait(const RepositoryId& id, const RepositorySizes& sizes) {
  // Every few pushes bring a repository here, which must not rewrite a large packed-refs each time.
  constexpr absl::Duration kWaitMax = absl::Minutes(10);
  const std::shared_ptr<RepositoryState> state = state_->FindState(id);
  if (state == nullptr || sizes.loose_refs > state->LooseRefsTolerated(root_->options().loose_refs_max)) return false;
  return root_->clock()->Now() - StatusOf(id).tasks[IndexOf(HousekeepingTask::kPackRefs)].needed_since < kWaitMax;
}

bool Housekeeper::CanIndexesWait(const RepositoryId& id, const RepositorySizes& sizes) {
  if (sizes.lacks_path_filters || sizes.has_foreign_graph || root_->clock()->Now() - sizes.indexed_at >= rules_.indexes_interval) return false;
  const History history = HistoryOf(id);
  const int64_t left_out = history.packs_merged_since_indexes + sizes.packs_since_indexes;
  if (history.are_indexes_urgent || left_out >= kMergesPerIndexUpdate * rules_.packs_added_max) return false;
  const auto state = Open(id);
  const auto packs = state_->packs().NewestNames(id);
  if (!state.ok() || !packs.ok()) return false;
  return !objects::PacksOfCurrentIndex(*root_->file_system(), layout::RepositoryDirectory(id), *packs, (*state)->format()).empty();
}

bool Housekeeper::DoManyLackIndexes(const RepositoryId& id) const {
  // After an error, the indexes are still due at their interval.
  return DoManyObjectsLackIndexes(*state_, id, HistoryOf(id).indexed_at).value_or(false);
}

bool Housekeeper::LacksOnlyFilters(const RepositoryId& id, RepositorySizes sizes) {
  if (!std::exchange(sizes.lacks_path_filters, false) || DoManyLackIndexes(id)) return false;
  const std::vector<TaskNeed> needs = WhatIsNeeded(sizes, rules_, root_->clock()->Now());
  return std::ranges::count(needs, HousekeepingTask::kIndexes, &TaskNeed::task) == 0 || CanIndexesWait(id, sizes);
}

absl::StatusOr<HousekeepingPlan> Housekeeper::Plan(const RepositoryId& id) {
  absl::StatusOr<RepositorySizes> sizes = Measure(id);
  if (absl::IsNotFound(sizes.status())) Forget(id);
  REPOTXN_RETURN_IF_ERROR(sizes.status());
  HousekeepingPlan plan;
  plan.sizes = *std::move(sizes);
  const absl::Time now = root_->clock()->Now();
  RepositorySizes judged = plan.sizes;
  if (IsCruftHeldByHistory(judged, rules_.unreachable_grace, history_->ObjectsKeptSince(absl::InfiniteDuration()), now)) {
    judged.oldest_cruft = absl::InfiniteFuture();
  }
  plan.needs = WhatIsNeeded(judged, rules_, now);
  // Hardly any object takes fewer than 16 bytes, so a round need not look at a small repository twice.
  const bool many_lack_indexes = judged.pack_bytes >= 16 * kManyObjects && DoManyLackIndexes(id);
  if (many_lack_indexes && !std::ranges::contains(plan.needs, HousekeepingTask::kIndexes, &TaskNeed::task)) {
    plan.needs.push_back({HousekeepingTask::kIndexes, "many objects are not indexed"});
  }
  std::erase_if(plan.needs, [&](const TaskNeed& need) {
    // An idle repository is not downloaded for its upkeep, nor for that of its pool.
    if (IsEvicted(HoldIfCached(*state_, id, need.task).status())) return true;
    return need.task == HousekeepingTask::kIndexes && !many_lack_indexes && CanIndexesWait(id, plan.sizes);
  });
  records_.NoteNeeds(id, plan.needs, now);
  return plan;
}

absl::StatusOr<std::vector<TaskResult>> Housekeeper::Run(const RepositoryId& id, const HousekeepingRun& run) {
  REPOTXN_RETURN_IF_ERROR(CheckIsConsistent(run));
  const bool prunes = AsksForPrune(run);
  const auto room = prunes || root_->space()->is_full() ? root_->space()->PrepareToFree() : nullptr;
  if (run.all) return RunAll(id, run);
  std::vector<TaskResult> results;
  const std::vector<HousekeepingTask> named = NamedTasks(run);
  for (const HousekeepingTask task : named) results.push_back(RunTask(id, task, run));
  if (!named.empty()) return results;
  std::array<bool, kHousekeepingTasks> was_run{};
  for (bool is_changed = true; is_changed;) {
    is_changed = false;
    REPOTXN_ASSIGN_OR_RETURN(HousekeepingPlan plan, Plan(id));
    if (prunes) {
      // A merge would first copy the garbage into a pack with live objects.
      std::erase_if(plan.needs, [&](const TaskNeed& need) {
        return need.task == HousekeepingTask::kMergePacks && plan.sizes.loose_objects == 0 && !was_run[IndexOf(HousekeepingTask::kRepack)];
      });
      // Whoever gives a grace period or ids to expire wants objects pruned, whether or not a repack is due.
      const auto place = std::find_if(plan.needs.begin(), plan.needs.end(),
                                      [](const TaskNeed& need) { return need.task >= HousekeepingTask::kRepack; });
      plan.needs.insert(place, {HousekeepingTask::kRepack, "a prune was asked for"});
    }
    for (const TaskNeed& need : plan.needs) {
      if (was_run[IndexOf(need.task)]) continue;
      was_run[IndexOf(need.task)] = true;
      results.push_back(RunTask(id, need.task, run));
      is_changed = is_changed || results.back().did_work;
    }
  }
  return results;
}

std::vector<TaskResult> Housekeeper::RunAll(const RepositoryId& id, const HousekeepingRun& run) {
  TaskResult refs = RunTask(id, HousekeepingTask::kPackRefs, run);
  // The repack combines all packs, so a merge before it only has to pack loose objects.
  TaskResult merge;
  const absl::StatusOr<RepositorySizes> sizes = Measure(id);
  if (sizes.ok() && sizes->loose_objects == 0) {
    merge.task = HousekeepingTask::kMergePacks;
    merge.started_at = root_->clock()->Now();
    merge.merge.packs_before = sizes->packs;
  } else {
    HousekeepingRun routine = run;
    routine.all = false;
    merge = RunTask(id, HousekeepingTask::kMergePacks, routine);
  }
  TaskResult repack = RunTask(id, HousekeepingTask::kRepack, run);
  if (!repack.is_success() && merge.is_success()) {
    TaskResult instead = RunTask(id, HousekeepingTask::kMergePacks, run);
    if (!merge.did_work || instead.outcome() != TaskOutcome::kNothingToDo) merge = std::move(instead);
  }
  return {std::move(refs), std::move(merge), std::move(repack), RunTask(id, HousekeepingTask::kIndexes, run)};
}

storage::WaitLimit Housekeeper::LimitOf(const HousekeepingRun& run) const {
  return {root_->clock(), run.deadline, run.cancellation.stop_possible() ? run.cancellation : stop_source_.get_token()};
}

TaskResult Housekeeper::RunTask(const RepositoryId& id, HousekeepingTask task, const HousekeepingRun& run, bool is_background) {
  TaskResult result;
  result.task = task;
  result.started_at = root_->clock()->Now();
  storage::ReportProgress(run.progress, {std::string(HousekeepingTaskName(task))});
  const absl::Duration begun = root_->clock()->Monotonic();
  const absl::StatusOr<std::shared_ptr<RepositoryState>> state = Open(id);
  if (!state.ok()) {
    result.status = state.status();
    if (absl::IsNotFound(result.status)) Forget(id);
    return result;
  }
  result.status = records_.MarkRunning(id, task, LimitOf(run), is_background);
  if (!result.status.ok()) return result;
  // Before the look: what changes from here on counts for the next time.
  const wal::Lsn seen = state_->committed_lsn();
  const int packs_seen = (*state)->packs_added();
  const bool is_partial = task == HousekeepingTask::kMergePacks && !run.all;
  const PackJob::Scope scope = is_partial ? PackJob::Scope::kFreePacksAndLooseObjects : PackJob::Scope::kAllPacks;
  DoTask(state->get(), run, {scope, is_background}, &result);
  result.duration = root_->clock()->Monotonic() - begun;
  if (task == HousekeepingTask::kRepack && result.is_success()) {
    const absl::Status recorded = RecordRepack(*transactions_, id, seen, result, LimitOf(run));
    if (!recorded.ok()) storage::LogInfo(absl::StrCat("cannot record the repack of repository ", id.ToHex(), ": ", recorded.message()));
  }
  if ((*state)->CheckNotPurged().ok()) {
    // The history comes first, because whoever waits for the task to end plans with it next.
    const FilterRetries filters = NoteResult(**state, seen, packs_seen, result, is_background);
    const bool leaves_filters = task == HousekeepingTask::kIndexes && result.is_success() && filters.are_missing();
    records_.NoteEnd(id, result, leaves_filters);
    if (leaves_filters) workers_.AddAt(id, filters.rests_until());
  }
  // The record may have been made again after the purge, and somebody may be waiting for it.
  if (!(*state)->CheckNotPurged().ok()) Forget(id);
  return result;
}

Housekeeper::History Housekeeper::HistoryOf(const RepositoryId& id) const {
  const storage::MutexLock lock(&mutex_);
  const auto found = histories_.find(id);
  return found == histories_.end() ? History{} : found->second;
}

bool Housekeeper::IsFlooded(const RepositoryId& id) const { return root_->clock()->Monotonic() < HistoryOf(id).flooded_until; }

void Housekeeper::DoTask(RepositoryState* repository, const HousekeepingRun& run, PackJob::Terms terms, TaskResult* result) {
  if (result->task == HousekeepingTask::kMergePacks && before_merge_) before_merge_(*repository);
  if (result->task == HousekeepingTask::kMergePacks || result->task == HousekeepingTask::kRepack) {
    repository->NotePacksMerged();
    pipeline_->pack_pressure()->NoteMerge();
  }
  const RepositoryId& id = repository->id();
  const PackRequest download{PackUse::kUpkeep, {root_->clock(), run.deadline, run.cancellation}, run.progress};
  const absl::StatusOr<FileHold> packs = state_->Hold({id}, {.owner = HoldOwner::kUpkeep, .download = download, .since = kCurrentFiles, .is_in_process = true});
  result->status = packs.status();
  if (!packs.ok()) return;
  if (result->task == HousekeepingTask::kPackRefs) {
    const absl::StatusOr<int64_t> packed = ref_packer_->PackLooseRefs(repository, 0);
    result->status = packed.status();
    result->refs_packed = packed.value_or(0);
    result->did_work = result->refs_packed > 0;
    return;
  }
  // An error costs only the bitmap of a member, until its next repack.
  if (result->task == HousekeepingTask::kRepack) terms.whole_history_bytes_max = RoomForWholeHistory(*transactions_, id).value_or(0);
  if (result->task == HousekeepingTask::kIndexes) terms.filters = HistoryOf(id).filters.TermsAt(root_->clock()->Monotonic(), terms.is_background);
  RepackOptions repack;
  repack.honors_prune_expire = !run.grace.has_value();
  const absl::Duration grace = run.grace.value_or(rules_.unreachable_grace);
  // This reads the clock first, so that a history as long as the grace period covers all of it.
  repack.history_since = history_->ObjectsKeptSince(run.grace.value_or(absl::InfiniteDuration()));
  repack.expire_before = grace > absl::ZeroDuration() ? root_->clock()->Now() - grace : absl::InfiniteFuture();
  repack.expire_now = run.expire_now;
  repack.aggressive = run.aggressive;
  const storage::WaitLimit limit = LimitOf(run);
  const absl::Duration begun = root_->clock()->Monotonic();
  absl::Status put_off;
  const CommitResult committed = RunAsJob(*transactions_, id, terms, limit, [&](Transaction& transaction, PackJob* job) -> absl::Status {
    ActiveTransaction& txn = MarkAsHousekeeping(transaction);
    txn.set_job(job);
    const PackEffort effort{.is_incremental = !run.all, .is_in_flood = IsFlooded(id), .collects_all_garbage = run.grace.has_value()};
    switch (result->task) {
      case HousekeepingTask::kPackRefs: break;
      case HousekeepingTask::kMergePacks: {
        REPOTXN_ASSIGN_OR_RETURN(result->merge, MergePacksWith(txn, id, {.all = run.all}, effort));
        break;
      }
      case HousekeepingTask::kRepack: {
        REPOTXN_ASSIGN_OR_RETURN(result->repack, RepackWith(txn, id, repack, effort));
        break;
      }
      case HousekeepingTask::kIndexes: {
        REPOTXN_ASSIGN_OR_RETURN(result->indexes, WriteIndexesWith(txn, id, effort));
        break;
      }
    }
    put_off = job->put_off();
    return job->CheckNoneIsClaimed();
  });
  if (root_->clock()->Monotonic() - begun > kLargeTaskTime) storage::ReturnFreeMemory();
  result->status = committed.status;
  result->did_work = committed.committed() && committed.lsn != wal::Lsn::Zero();
  if (committed.committed() && result->merge.loose_objects > 0) {
    result->status.Update(DropPackedLooseObjects(*state_, *repository));
  }
  if (!committed.committed() || result->task != HousekeepingTask::kRepack) return;
  result->status = put_off;
  // Sharing must wait until the garbage is apart from the rest.
  if (put_off.ok()) FollowUpRepack(*state_, *transactions_, repository, terms, limit, result);
}

FilterRetries Housekeeper::NoteResult(const RepositoryState& repository, wal::Lsn seen, int64_t packs_seen,
                                      const TaskResult& result, bool is_background) {
  const storage::MutexLock lock(&mutex_);
  const absl::Duration now = root_->clock()->Monotonic();
  History& record = histories_[repository.id()];
  switch (result.task) {
    case HousekeepingTask::kPackRefs: break;
    case HousekeepingTask::kRepack:
      if (result.is_success()) {
        record.repacked_at = result.started_at;
        record.repacked_lsn = seen;
        record.has_lent = result.repack.borrowers > 0;
      }
      if (absl::IsFailedPrecondition(result.status)) record.repack_rests_until = now + kRefusedRepackRest * result.duration;
      [[fallthrough]];
    case HousekeepingTask::kMergePacks:
      record.packs_owed = result.is_success() ? 0 : record.packs_owed + packs_seen;
      NoteRewrite(repository, result);
      break;
    case HousekeepingTask::kIndexes:
      record.indexes_rest_until = now + kIndexesPause;
      if (now < record.flooded_until) {
        record.indexes_rest_until = now + std::clamp(kFloodIndexesRest * result.duration, kIndexesPause, kFloodIndexesPauseMax);
      }
      if (!result.is_success()) break;
      record.indexed_at = result.started_at;
      record.packs_rewritten_since_indexes = false;
      record.packs_merged_since_indexes = 0;
      record.are_indexes_urgent = false;
      record.filters.NoteRun(now, is_background, result.indexes.missing_path_filters);
      break;
  }
  return record.filters;
}

void Housekeeper::NoteRewrite(const RepositoryState& repository, const TaskResult& result) {
  if (!result.did_work) return;
  History& record = histories_[repository.id()];
  if (result.task == HousekeepingTask::kMergePacks && rules_.packs_added_max > 0 &&
      repository.packs_added() >= rules_.packs_added_max) {
    record.flooded_until = root_->clock()->Monotonic() + kFloodMemory;
  }
  record.packs_rewritten_since_indexes = true;
  record.packs_merged_since_indexes += result.merge.packs_merged;
  record.are_indexes_urgent |= result.task == HousekeepingTask::kRepack || result.merge.loose_objects > 0;
}

void Housekeeper::Forget(const RepositoryId& id) {
  records_.Forget(id);
  const storage::MutexLock lock(&mutex_);
  histories_.erase(id);
}

HousekeepingOverview Housekeeper::Overview() {
  HousekeepingOverview overview;
  overview.is_paused = workers_.is_paused();
  std::vector<RepositoryHousekeeping> recorded = records_.NeedingAttention();
  const ScopedSnapshot snapshot(state_->registry());
  for (RepositoryHousekeeping& repository : recorded) {
    absl::StatusOr<RepositoryInfo> row = state_->Describe(repository.id, snapshot.lsn());
    if (!row.ok()) continue;  // deleted; a round forgets it
    repository.path = std::move(row->path);
    overview.repositories.push_back(std::move(repository));
  }
  std::ranges::sort(overview.repositories, {}, &RepositoryHousekeeping::path);
  return overview;
}

void Housekeeper::AddTo(StoreMetrics* metrics) const {
  records_.AddTo(metrics, root_->clock()->Now());
  metrics->housekeeping_is_paused = workers_.is_paused();
}

}  // namespace repotxn::txn
