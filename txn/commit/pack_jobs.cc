#include "txn/commit/pack_jobs.h"

#include <algorithm>

#include "storage/status_macros.h"

namespace repotxn::txn {

bool PackJobs::HasLongJob(const RepositoryId& id) const {
  const storage::MutexLock lock(&mutex_);
  return std::ranges::any_of(jobs_, [&id](const PackJob* job) {
    return job->id_ == id &&
           (job->stage_ == PackJob::Stage::kLong || job->scope_ == PackJob::Scope::kAllPacks);
  });
}

PackJob::PackJob(PackJobs* jobs, const RepositoryId& id, Scope scope)
    : table_(jobs), id_(id), scope_(scope) {
  const storage::MutexLock lock(&table_->mutex_);
  table_->jobs_.push_back(this);
}

PackJob::~PackJob() {
  const storage::MutexLock lock(&table_->mutex_);
  std::erase(table_->jobs_, this);
  table_->changed_.SignalAll();
}

bool PackJob::IsAnyOther(Predicate is_meant) const {
  return std::ranges::any_of(table_->jobs_, [&](const PackJob* job) {
    return job != this && job->id_ == id_ && is_meant(*job);
  });
}

absl::Status PackJob::AwaitNoOther(const storage::WaitLimit& limit, Predicate is_meant) {
  while (IsAnyOther(is_meant)) {
    REPOTXN_RETURN_IF_ERROR(limit.Check());
    storage::WaitWithin(limit, &table_->changed_, &table_->mutex_);
  }
  return absl::OkStatus();
}

absl::Status PackJob::AwaitTurn(const storage::WaitLimit& limit) {
  const bool needs_all = scope_ == Scope::kAllPacks;
  const storage::CancellationWaker waker(limit, &table_->mutex_, &table_->changed_);
  const storage::MutexLock lock(&table_->mutex_);
  REPOTXN_RETURN_IF_ERROR(AwaitNoOther(limit, [needs_all](const PackJob& job) {
    return job.stage_ == Stage::kChoosing || (needs_all && job.stage_ == Stage::kLong);
  }));
  stage_ = Stage::kChoosing;
  if (!needs_all) return absl::OkStatus();
  return AwaitNoOther(limit, [](const PackJob& job) { return job.stage_ != Stage::kWaiting; });
}

std::set<std::string> PackJob::ReservedByOthers() const {
  std::set<std::string> packs;
  const storage::MutexLock lock(&table_->mutex_);
  for (const PackJob* job : table_->jobs_) {
    if (job != this && job->id_ == id_) packs.insert(job->packs_.begin(), job->packs_.end());
  }
  return packs;
}

bool PackJob::MayBeLong() const {
  const storage::MutexLock lock(&table_->mutex_);
  return scope_ != Scope::kSmallPacks && !IsAnyOther([](const PackJob& job) {
           return job.scope_ == Scope::kAllPacks && job.stage_ <= Stage::kChoosing;
         });
}

absl::Status PackJob::Reserve(const std::vector<std::string>& packs, bool is_long) {
  const storage::MutexLock lock(&table_->mutex_);
  for (const std::string& pack : packs) {
    if (IsAnyOther([&pack](const PackJob& job) { return job.packs_.contains(pack); })) {
      return absl::AbortedError("another task is working on packs of the repository");
    }
  }
  packs_ = std::set<std::string>(packs.begin(), packs.end());
  stage_ = is_long ? Stage::kLong : Stage::kShort;
  table_->changed_.SignalAll();
  return absl::OkStatus();
}

}  // namespace repotxn::txn
