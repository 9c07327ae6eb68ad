#include "protocol/hooks/hook_jobs.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "protocol/hooks/hook_set.h"
#include "protocol/push/push_judge.h"
#include "storage/clock.h"
#include "storage/log.h"
#include "storage/os/host_programs.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"

namespace repotxn::protocol {
namespace {

constexpr absl::Duration kJobPollInterval = absl::Milliseconds(200);
constexpr absl::Duration kJobShutdownGrace = absl::Seconds(3);

// Whether a push to the repository may start a job, here or on another node.
absl::StatusOr<bool> MayStartJobs(txn::Store& store, const RepositoryId& id,
                                  const std::string& hooks_directory) {
  REPOTXN_ASSIGN_OR_RETURN(const auto reader, store.Begin(txn::LocalReading()));
  REPOTXN_ASSIGN_OR_RETURN(const PushPolicy policy, ReadPushPolicy(*reader, id, {}));
  REPOTXN_ASSIGN_OR_RETURN(HookSet hooks, ReadServerHooks(hooks_directory));
  REPOTXN_ASSIGN_OR_RETURN(hooks, ReadHookSet(*reader, id, policy, std::move(hooks)));
  return hooks.has_any_before() || hooks.has_any_after();
}

}  // namespace

void HookJobs::Keep(std::unique_ptr<HookWorkspace> workspace) {
  workspace->Join(&copies_);
  const absl::Duration now = storage::Clock::System()->Monotonic();
  {
    const storage::MutexLock lock(&mutex_);
    if (poller_ == nullptr) poller_ = std::make_unique<storage::Worker>();
    if (poller_->Start([this, poller = poller_.get()] { Poll(poller); }).ok()) {
      new_jobs_.push_back({std::move(workspace), now + options_->hook_job_timeout});
      return poller_->Wake();
    }
  }
  // Nobody can wait for the job, so its time is over at once.
  std::deque<Job> jobs;
  jobs.push_back({std::move(workspace), now});
  Sweep(&jobs, now);
}

void HookJobs::Shutdown() {
  std::unique_ptr<storage::Worker> poller;  // Destroyed, and so joined, without the mutex.
  const storage::MutexLock lock(&mutex_);
  poller.swap(poller_);
}

void HookJobs::Poll(storage::Worker* poller) {
  std::deque<Job> jobs;
  absl::Duration stop_at = absl::InfiniteDuration();
  bool is_failing = false;
  while (stop_at == absl::InfiniteDuration() || !jobs.empty()) {
    if (stop_at != absl::InfiniteDuration()) {
      absl::SleepFor(kJobPollInterval);  // A worker that is to stop no longer waits.
    } else if (!poller->Wait(jobs.empty() ? absl::InfiniteDuration() : kJobPollInterval)) {
      stop_at = storage::Clock::System()->Monotonic() + kJobShutdownGrace;
    }
    {
      const storage::MutexLock lock(&mutex_);
      for (Job& job : new_jobs_) jobs.push_back(std::move(job));
      new_jobs_.clear();
    }
    Sweep(&jobs, stop_at);
    const absl::Status refreshed = RefreshCopies(jobs);
    if (!std::exchange(is_failing, !refreshed.ok()) && is_failing) {
      storage::LogWarning(absl::StrCat("cannot give the newest refs to a hook's background job: ",
                                       refreshed.message()));
    }
  }
}

absl::Status HookJobs::RefreshCopies(const std::deque<Job>& jobs) {
  absl::Status status;
  std::set<RepositoryId> seen;
  for (const Job& job : jobs) {
    const std::optional<RepositoryId> id = job.workspace->directory().repository();
    if (!id || !seen.insert(*id).second) continue;
    // A repository that cannot be read, such as a deleted one, takes no pushes either.
    if (!MayStartJobs(job.workspace->store(), *id, options_->hooks_directory).value_or(false))
      continue;
    status.Update(copies_.Refresh(*id));
  }
  return status;
}

void HookJobs::Sweep(std::deque<Job>* jobs, absl::Duration stop_at) const {
  const std::vector<storage::RunningProcess> processes = storage::ListRunningProcesses();
  const auto end = [this](Job& job) {
    job.workspace->CommitWrites(options_->retries_max);
    job.workspace = nullptr;
  };
  for (Job& job : *jobs) {
    if (!job.workspace->HasJobs(processes)) end(job);
  }
  std::erase_if(*jobs, [](const Job& job) { return job.workspace == nullptr; });

  const absl::Duration now = storage::Clock::System()->Monotonic();
  while (!jobs->empty() && (jobs->size() > options_->hook_jobs_max ||
                            now >= std::min(jobs->front().deadline, stop_at))) {
    storage::LogWarning(absl::StrCat(jobs->front().workspace->client().path.text(),
                                     ": removing the repository copy of a hook whose background "
                                     "job is still running"));
    end(jobs->front());
    jobs->pop_front();
  }
}

}  // namespace repotxn::protocol
