// CheckHealth() of txn/activity.h.
#include "services/verify/health.h"

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/bucket_cache.h"
#include "storage/base/check.h"
#include "storage/base/thread.h"
#include "txn/activity.h"
#include "txn/backup.h"
#include "txn/calls/job_room.h"
#include "txn/store.h"

namespace repotxn::txn {
namespace {

// `ready` is the result of Store::Readiness(), if that was asked.
void CheckWriteHealth(Store& store, const std::optional<absl::Status>& ready,
                      std::vector<HealthReason>& reasons) {
  const absl::Status poison = store.Health();
  const StoreMetrics metrics = store.Metrics();
  if (!poison.ok()) {
    reasons.push_back(
        {"poisoned", absl::StrCat("writes are refused until a restart: ", poison.message())});
  } else if (metrics.disk_is_full) {
    std::string text = "the disk is full; only deletions are accepted";
    for (const ConsumerInfo& consumer : store.ListConsumers()) {
      if (consumer.is_dropped || consumer.lag_entries == 0) continue;
      absl::StrAppend(&text, "; consumer ", consumer.name, " holds ",
                      (consumer.lag_bytes >> 20) + 1, " MiB of the log");
    }
    reasons.push_back({"disk_full", std::move(text)});
  } else if (!ready) {
    if (metrics.background_is_failing)
      reasons.push_back({"background_failing", "background work is failing"});
  } else if (metrics.background_is_failing && !ready->ok()) {
    reasons.push_back(
        {"background_failing", absl::StrCat("background work is failing: ", ready->message())});
  } else if (!ready->ok()) {
    reasons.push_back({"not_writable", absl::StrCat("writes fail: ", ready->message())});
  }
  if (metrics.repositories_set_aside > 0) {
    reasons.push_back(
        {"set_aside",
         absl::StrCat(
             "repositories whose directories cannot be written: ", metrics.repositories_set_aside,
             " (", absl::StrJoin(store.activity()->RepositoriesSetAside(), "; "), ")")});
  }
  if (metrics.discrepancies > 0) {
    reasons.push_back({"discrepancies",
                       absl::StrCat("differences between the catalogue and the disk: ",
                                    metrics.discrepancies, "; see `reconcile --dry-run`"),
                       true});
  }
}

void CheckTaskLimit(std::vector<HealthReason>& reasons) {
  // Git's own failures to start a task are not counted, so this tries about what one request needs.
  const bool has_room = storage::ProbeThreads(6).ok();
  const storage::FailedStarts failed = storage::RecentFailedStarts();
  if (failed.count == 0) return;
  reasons.push_back(
      {"task_limit",
       absl::StrCat("threads or processes that could not be started lately: ", failed.count,
                    "; raise the limit on tasks (pids), or admit fewer requests at once"),
       has_room || failed.span < absl::Seconds(5)});
}

void CheckScrubHealth(const ScrubOverview& scrub, std::vector<HealthReason>& reasons) {
  if (!scrub.metadata.ok()) {
    reasons.push_back({"damage", absl::StrCat("meta/ is damaged: ", scrub.metadata.message())});
  }
  if (!scrub.without_inventory.empty()) {
    const auto& [path, reason] = scrub.without_inventory.front();
    reasons.push_back(
        {"no_inventory",
         absl::StrCat("repositories without an inventory: ", scrub.repositories_without_inventory,
                      ", such as ", path, reason.empty() ? "" : "; ", reason),
         true});
  }
  if (scrub.damaged.empty()) return;
  reasons.push_back(
      {"damage", absl::StrCat("damaged repositories: ", scrub.repositories_damaged, ", such as ",
                              scrub.damaged.front().path,
                              "; see `scrub status`. A deleted one counts until `repo purge`")});
}

void CheckBackupHealth(const BackupStatus& backup, std::vector<HealthReason>& reasons) {
  if (!backup.last_error.empty()) {
    reasons.push_back({"backup_failed", "the last backup failed: " + backup.last_error});
  }
  if (!backup.verify_error.empty()) {
    reasons.push_back(
        {"backup_verify_failed", "the last `backup verify` failed: " + backup.verify_error});
  }
  if (!backup.missing_backup.empty()) {
    reasons.push_back({"backup_missing", backup.missing_backup, backup.awaits_first_backup});
  }
  if (!backup.unreachable.empty()) {
    reasons.push_back({"backup_unreachable", "cannot reach the backups: " + backup.unreachable});
  }
  if (backup.is_overdue) {
    const absl::Time newest = backup.newest_backup_time;
    reasons.push_back(
        {"backup_overdue", newest == absl::InfinitePast()
                               ? "a backup is overdue: there is no complete one"
                               : absl::FormatTime("a backup is overdue: the newest is from %FT%TZ",
                                                  newest, absl::UTCTimeZone())});
  }
  if (!backup.diverged.empty()) reasons.push_back({"backup_diverged", backup.diverged});
  if (backup.displaced_by) {
    reasons.push_back(
        {"backup_displaced",
         absl::StrCat("restores take incarnation ", backup.displaced_by->ToHex(),
                      ", which also uses the backup directory; if this store replaces that one, "
                      "stop that one and run `backup create` here")});
  }
  if (!backup.archive_error.empty()) {
    reasons.push_back({"archive_failing", "the log cannot be archived: " + backup.archive_error});
  }
  if (const auto& gap = backup.archive_gap) {
    reasons.push_back(
        {"archive_gap", absl::StrCat("the archive lacks LSN ", gap->first.value(), " to ",
                                     gap->last.value(), ": ", gap->reason, "; take a backup")});
  }
}

void CheckBucketHealth(const CacheStatus& cache, std::vector<HealthReason>& reasons) {
  for (const std::string& problem : cache.problems)
    reasons.push_back({cache.is_reachable ? "bucket_failing" : "bucket_unreachable", problem});
  if (cache.cache_bytes_max > 0 && cache.backlog_bytes > cache.cache_bytes_max) {
    reasons.push_back({"cache_overfull",
                       "the packs that are not uploaded yet exceed the cache size and cannot be "
                       "evicted, so the disk may fill up; see `bucket status`",
                       true});
  }
  // A small cache is the sign of a small store, for which less is much.
  constexpr int64_t kManyUnclaimedBytes = int64_t{1} << 30;
  if (cache.unclaimed_bytes > kManyUnclaimedBytes ||
      (cache.cache_bytes_max > 0 && cache.unclaimed_bytes > cache.cache_bytes_max)) {
    reasons.push_back({"bucket_unclaimed",
                       absl::StrCat("the bucket keeps ", cache.unclaimed_bytes,
                                    " bytes that this store no longer needs; unless another copy "
                                    "of the store does, run `bucket claim`"),
                       true});
  }
}

void CheckHousekeepingHealth(const HousekeepingOverview& housekeeping,
                             std::vector<HealthReason>& reasons) {
  if (housekeeping.is_paused) {
    reasons.push_back(
        {"housekeeping_paused", "housekeeping is paused; see `housekeeping resume`", true});
  }
  for (const RepositoryHousekeeping& repository : housekeeping.repositories) {
    for (const TaskStatus& task : repository.tasks) {
      if (!task.last || task.last->outcome() != TaskOutcome::kFailed) continue;
      reasons.push_back({"housekeeping_failing",
                         absl::StrCat("housekeeping failed in ", repository.path, ": ",
                                      task.last->status.message(), "; see `housekeeping status`"),
                         true});
      return;
    }
  }
}

void CheckPutOffTasks(const HousekeepingOverview& housekeeping, int64_t free_bytes,
                      std::vector<HealthReason>& reasons) {
  constexpr size_t kNamedTasksMax = 5;
  std::vector<std::string> tasks;
  for (const RepositoryHousekeeping& repository : housekeeping.repositories) {
    for (const TaskStatus& task : repository.tasks) {
      const int64_t needed = task.last ? RoomNeededBy(task.last->status) : 0;
      // Nobody repeats a manual run, so it counts only while it would still not fit.
      if (needed == 0 || (needed <= free_bytes && !task.is_needed())) continue;
      tasks.push_back(absl::StrCat(HousekeepingTaskName(task.last->task), " in ", repository.path,
                                   " needs ", (needed >> 20) + 1, " MiB"));
    }
  }
  if (tasks.empty()) return;
  reasons.push_back(
      {"housekeeping_put_off",
       absl::StrCat("tasks that are put off for lack of disk space: ", tasks.size(), " (",
                    absl::StrJoin(absl::MakeSpan(tasks).subspan(0, kNamedTasksMax), "; "), ")"),
       true});
}

std::vector<HealthReason> CollectHealthReasons(Store& store,
                                               const std::optional<absl::Status>& ready) {
  std::vector<HealthReason> reasons;
  CheckWriteHealth(store, ready, reasons);
  CheckTaskLimit(reasons);
  if (const int64_t broken = BrokenInvariants(); broken > 0) {
    reasons.push_back(
        {"invariant_broken",
         absl::StrCat("internal checks that have failed: ", broken,
                      "; report the log's lines with `broken invariant` as a bug, and restart")});
  }
  if (const std::string old = store.activity()->DescribeOldTransaction(); !old.empty())
    reasons.push_back({"old_transaction", absl::StrCat(old, "; see `txn list`"), true});
  CheckScrubHealth(store.ScrubStatus(), reasons);
  if (const auto unreadable = store.activity()->RepositoriesGitCannotRead(); unreadable.count > 0) {
    reasons.push_back(
        {"git_too_old", absl::StrCat("repositories that Git cannot read: ", unreadable.count,
                                     ", such as ", unreadable.example, "; ", unreadable.reason)});
  }
  for (const ConsumerInfo& consumer : store.ListConsumers()) {
    if (!consumer.is_dropped) continue;
    reasons.push_back({"consumer_dropped",
                       absl::StrCat("consumer ", consumer.name,
                                    consumer.is_lost ? " was lost in a copy, restore or rebuild,"
                                                     : " lagged too far",
                                    " and has missed the entries after LSN ",
                                    consumer.acknowledged.value(), "; see `consumers drop`"),
                       /*is_warning=*/consumer.is_lost});
  }
  CheckBucketHealth(store.cache()->Status(), reasons);
  CheckBackupHealth(store.backups()->Status(), reasons);
  const HousekeepingOverview housekeeping = store.HousekeepingStatus();
  CheckHousekeepingHealth(housekeeping, reasons);
  CheckPutOffTasks(housekeeping, store.activity()->FreeBytes().value_or(0), reasons);
  std::stable_partition(reasons.begin(), reasons.end(),
                        [](const HealthReason& reason) { return !reason.is_warning; });
  return reasons;
}

}  // namespace

std::vector<HealthReason> CheckHealth(Store& store) {
  return CollectHealthReasons(store, store.Readiness());
}

std::vector<HealthReason> CheckHealthWithoutWriting(Store& store) {
  return CollectHealthReasons(store, std::nullopt);
}

}  // namespace repotxn::txn
