#include "server/daemon/cluster/damage_hints.h"

#include <algorithm>
#include <cstddef>

#include "absl/time/clock.h"
#include "services/bucket_cache.h"
#include "txn/current_answers.h"

namespace repotxn::daemon {
namespace {

// Clients also hang up for other reasons, and the scrubber may be busy or turned off.
constexpr absl::Duration kSuspicionMax = absl::Minutes(1);
constexpr size_t kSuspectsMax = 256;

}  // namespace

void DamageHints::NoteBrokenFetch(const txn::RepositoryPath& path) {
  const absl::Time now = absl::Now();
  const storage::MutexLock lock(&mutex_);
  std::erase_if(broken_at_, [now](const auto& one) { return now - one.second > kSuspicionMax; });
  if (broken_at_.size() < kSuspectsMax) broken_at_[path.text()] = now;
}

bool DamageHints::IsSuspect(const txn::RepositoryPath& path) {
  absl::Time broken_at;
  {
    const storage::MutexLock lock(&mutex_);
    const auto found = broken_at_.find(path.text());
    if (found == broken_at_.end() || absl::Now() - found->second > kSuspicionMax) return false;
    broken_at = found->second;
  }
  // That fetch broke while it waited for the bucket, and a download checks every byte anyway.
  if (!store_->cache()->IsCached(path).value_or(true)) {
    const storage::MutexLock lock(&mutex_);
    broken_at_.erase(path.text());
    return false;
  }
  const absl::StatusOr<txn::RepositoryScrub> scrub = store_->ScrubStatus(path);
  if (!scrub.ok()) return false;
  // A time that has yet to come was stored under a wrong clock.
  const absl::Time verified_at = scrub->verified_at.value_or(absl::InfinitePast());
  if (verified_at > broken_at && verified_at <= absl::Now()) return false;
  store_->SuspectDamage(path);
  return true;
}

bool DamageHints::IsDamaged(const txn::RepositoryPath& path) {
  const txn::ScrubOverview scrub = store_->ScrubStatus();
  if (scrub.damaged.empty()) return false;
  const auto transaction = store_->Begin(txn::LocalReading());
  if (!transaction.ok()) return false;
  const auto id = (*transaction)->OpenRepository(path);
  if (!id.ok()) return false;
  const auto info = (*transaction)->Describe(*id);
  // A fork shares its partition with the repositories that it borrows objects from.
  return info.ok() && std::any_of(scrub.damaged.begin(), scrub.damaged.end(),
                                  [&](const txn::RepositoryScrub& damaged) {
                                    const auto other = (*transaction)->Describe(damaged.id);
                                    return other.ok() && other->partition == info->partition;
                                  });
}

}  // namespace repotxn::daemon
