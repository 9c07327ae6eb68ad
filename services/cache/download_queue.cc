#include "services/cache/download_queue.h"

#include <algorithm>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/base/client_message.h"
#include "storage/base/request_slot.h"
#include "storage/base/sync.h"
#include "storage/bucket/long_command.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::txn::cache {
namespace {

constexpr absl::Duration kDownloadReportInterval = absl::Milliseconds(250);
// A download is slow if, after the first time, its rate would make it take longer than the second.
constexpr absl::Duration kDownloadTrial = absl::Seconds(2);
constexpr absl::Duration kSlowDownload = absl::Seconds(20);

}  // namespace

PackHold DownloadQueue::Adopt(absl::Span<const RepositoryId> held) {
  return {table_.get(), [table = table_, ids = std::vector(held.begin(), held.end())](const void*) {
            table->Release(ids);
          }};
}

absl::Status DownloadQueue::Explain(const RepositoryId& id, const absl::Status& cause) {
  if (closing_.stop_requested()) return MarkEvicted(absl::UnavailableError("store is closing"));
  const auto naming = [&](absl::string_view name) {
    if (absl::IsDataLoss(cause))
      return absl::DataLossError(
          absl::StrCat("repository ", name, " is damaged: ", cause.message(),
                       ", and no disk has it; put the object back, or accept the loss with `verify "
                       "--accept-objects` and restore the repository from a backup"));
    return absl::UnavailableError(
        absl::StrCat("the packs of ", name,
                     " are in the bucket and cannot be downloaded now: ", cause.message()));
  };
  // This may be a lender or a fork of the repository that the client has asked for.
  return MarkEvicted(
      storage::WithHostMessage(naming(id.ToHex()), naming(records_->NameOf(id)).message()));
}

absl::StatusOr<PackHold> DownloadQueue::Hold(absl::Span<const RepositoryId> ids,
                                             const PackRequest& request, bool* was_cached) {
  const StoreRoot& root = records_->root();
  const std::vector<RepositoryId> doubtful = table_->Hold(
      ids, request.use == PackUse::kClient ? std::optional(root.clock()->Now()) : std::nullopt);
  PackHold hold = Adopt(ids);
  if (was_cached != nullptr) *was_cached = true;
  Jobs jobs;
  for (const RepositoryId& id : doubtful) {
    REPOTXN_ASSIGN_OR_RETURN(const LocalBundles local, records_->files().ListBundles(id));
    if (std::ranges::none_of(local, [](const auto& each) { return each.second.is_evicted; })) {
      table_->SetWhole(id, true);
      continue;
    }
    if (was_cached != nullptr) *was_cached = false;
    if (request.use == PackUse::kIfCached)
      return MarkEvicted(absl::UnavailableError("its packs are evicted"));
    if (const absl::Status outage = bucket_->probed_outage(); !outage.ok())
      return Explain(id, outage);
    jobs.push_back(Join(id));
  }
  if (!jobs.empty()) REPOTXN_RETURN_IF_ERROR(MarkEvicted(Await(jobs, request)));
  return hold;
}

std::shared_ptr<DownloadQueue::Job> DownloadQueue::Join(const RepositoryId& id) {
  auto job = std::make_shared<Job>();
  job->id = id;
  job->is_patient = storage::LongCommand::IsPatient();
  // The download goes on if all callers leave.
  table_->Hold({id}, std::nullopt);
  job->hold = Adopt({id});
  {
    const storage::MutexLock lock(&mutex_);
    if (closing_.stop_requested()) {
      job->result = absl::UnavailableError("store is closing");
      return job;
    }
    if (const auto [known, is_new] = jobs_.try_emplace(id, job); !is_new) return known->second;
    if (records_->root().options().background_thread &&
        workers_[std::min(jobs_.size(), workers_.size()) - 1].Start([this] { Work(); }).ok()) {
      queued_.push_back(job);
      changed_.SignalAll();
      return job;
    }
  }
  Run(*job);
  return job;
}

void DownloadQueue::Work() {
  while (true) {
    std::shared_ptr<Job> job;
    {
      const storage::MutexLock lock(&mutex_);
      while (queued_.empty() && !closing_.stop_requested()) changed_.Wait(&mutex_);
      if (queued_.empty()) return;
      job = std::move(queued_.front());
      queued_.pop_front();
    }
    Run(*job);
  }
}

void DownloadQueue::Run(Job& job) {
  std::optional<storage::LongCommand> patient;
  if (job.is_patient) patient.emplace(true);
  // Those that were queued before an outage was noticed must not each wait for their own retries.
  absl::Status status =
      storage::MonotonicNow() - job.begun > kDownloadTrial ? bucket_->outage() : absl::OkStatus();
  if (status.ok()) status = downloader_->Download(job.id, &job.progress, closing_);
  table_->SetWhole(job.id, status.ok());
  if (!status.ok()) status = Explain(job.id, status);
  // Git does not show the reason to its user. An outage has its own line.
  if (!status.ok() && !closing_.stop_requested() && bucket_->outage().ok())
    storage::LogWarning(status.message());
  const storage::MutexLock lock(&mutex_);
  // In one step, or a caller could join a job whose repository has been evicted again.
  job.result = status;
  job.hold = nullptr;
  jobs_.erase(job.id);
  changed_.SignalAll();
}

absl::Status DownloadQueue::Await(const Jobs& jobs, const PackRequest& request) {
  storage::RequestSlot* const slot = storage::RequestSlot::OfThisThread();
  bool waits_long = false, has_yielded = false;
  ++waiting_;
  const absl::Cleanup leave = [&] {
    --waiting_;
    if (waits_long) --waiting_long_;
  };
  const storage::CancellationWaker waker(request.limit, &mutex_, &changed_);
  while (true) {
    storage::Progress progress{"downloading packs", 0, 0, storage::Progress::Unit::kBytes};
    absl::Duration age;
    {
      const storage::MutexLock lock(&mutex_);
      const auto has_ended = [](const auto& job) { return job->result.has_value(); };
      if (!std::ranges::all_of(jobs, has_ended) && request.limit.Check().ok())
        storage::WaitWithin(request.limit, &changed_, &mutex_, kDownloadReportInterval);
      for (const auto& job : jobs) {
        if (job->result) REPOTXN_RETURN_IF_ERROR(*job->result);
        // A second attempt counts its bytes again.
        progress.done += std::min<int64_t>(job->progress.done, job->progress.total);
        progress.total += job->progress.total;
        age = std::max(age, storage::MonotonicNow() - job->begun);
      }
      if (std::ranges::all_of(jobs, has_ended)) break;
    }
    REPOTXN_RETURN_IF_ERROR(request.limit.Check());
    const double share =
        static_cast<double>(progress.done) / static_cast<double>(progress.total + 1);
    if (!waits_long && request.use == PackUse::kClient &&
        age > std::max(kDownloadTrial, share * kSlowDownload)) {
      waits_long = true;
      // A crowd must leave room for the requests that need no download.
      const bool is_crowd = ++waiting_long_ > records_->options().slow_waiters_max;
      has_yielded = is_crowd && slot != nullptr && slot->Yield();
      if (is_crowd && !has_yielded)
        return Explain(
            jobs.front()->id,
            absl::UnavailableError("too many requests wait for slow downloads; try again later"));
    }
    if (progress.done > 0) storage::ReportProgress(request.progress, progress);
  }
  if (has_yielded) slot->Regain();
  return absl::OkStatus();
}

void DownloadQueue::Stop() {
  REPOTXN_DCHECK(closing_.stop_requested());
  {
    const storage::MutexLock lock(&mutex_);
    changed_.SignalAll();
    while (!jobs_.empty()) changed_.Wait(&mutex_);
  }
  for (storage::Worker& worker : workers_) worker.Stop();
}

}  // namespace repotxn::txn::cache
