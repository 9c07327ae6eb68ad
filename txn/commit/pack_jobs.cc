#include "txn/commit/pack_jobs.h"

#include <algorithm>
#include <utility>

#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::txn {

bool PackJobs::HasLongJob(const RepositoryId& id) const {
  const storage::MutexLock lock(&mutex_);
  if (!ClaimedIn(id).empty()) return true;
  return std::ranges::any_of(jobs_, [&id](const PackJob* job) {
    return job->id_ == id &&
           (job->stage_ == PackJob::Stage::kLong || job->terms_.scope == PackJob::Scope::kAllPacks);
  });
}

std::shared_ptr<const void> PackJobs::Claim(const RepositoryId& id,
                                            std::vector<std::string> packs) {
  auto claim = std::make_shared<const ClaimedPacks>(ClaimedPacks{id, std::move(packs)});
  const storage::MutexLock lock(&mutex_);
  std::erase_if(claims_, [](const auto& each) { return each.expired(); });
  claims_.push_back(claim);
  return claim;
}

std::set<std::string> PackJobs::ClaimedIn(const RepositoryId& id) const {
  std::set<std::string> packs;
  for (const auto& each : claims_) {
    const std::shared_ptr<const ClaimedPacks> claim = each.lock();
    if (claim != nullptr && claim->id == id) packs.insert(claim->packs.begin(), claim->packs.end());
  }
  return packs;
}

PackJob::PackJob(PackJobs* jobs, const RepositoryId& id, Terms terms)
    : table_(jobs), id_(id), terms_(terms) {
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
  const bool needs_all = terms_.scope == Scope::kAllPacks;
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
  if (is_background()) packs = table_->ClaimedIn(id_);
  for (const PackJob* job : table_->jobs_) {
    if (job != this && job->id_ == id_) packs.insert(job->packs_.begin(), job->packs_.end());
  }
  return packs;
}

bool PackJob::MayBeLong() const {
  const storage::MutexLock lock(&table_->mutex_);
  return terms_.scope != Scope::kSmallPacks && !IsAnyOther([](const PackJob& job) {
           return job.terms_.scope == Scope::kAllPacks && job.stage_ <= Stage::kChoosing;
         });
}

absl::Status PackJob::Reserve(const std::vector<std::string>& packs, bool is_long) {
  {
    const storage::MutexLock lock(&table_->mutex_);
    for (const std::string& pack : packs) {
      if (IsAnyOther([&pack](const PackJob& job) { return job.packs_.contains(pack); })) {
        return absl::AbortedError("another task is working on packs of the repository");
      }
    }
    packs_ = std::set<std::string>(packs.begin(), packs.end());
    stage_ = is_long ? Stage::kLong : Stage::kShort;
    table_->changed_.SignalAll();
  }
  return CheckNoneIsClaimed();
}

absl::Status PackJob::CheckNoneIsClaimed() const {
  if (!is_background()) return absl::OkStatus();
  const storage::MutexLock lock(&table_->mutex_);
  for (const std::string& pack : table_->ClaimedIn(id_)) {
    if (packs_.contains(pack))
      return absl::AbortedError("another transaction is working on packs of the repository");
  }
  return absl::OkStatus();
}

int64_t PackJob::SetRoomAside(int64_t bytes) {
  REPOTXN_DCHECK(bytes >= 0);
  const storage::MutexLock lock(&table_->mutex_);
  room_bytes_ = bytes;
  int64_t sum = 0;
  for (const PackJob* job : table_->jobs_) sum += job->room_bytes_;
  return sum;
}

}  // namespace repotxn::txn
