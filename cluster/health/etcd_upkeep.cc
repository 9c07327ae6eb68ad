#include "cluster/health/etcd_upkeep.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cluster/peers/stoppable_link.h"
#include "services/replica/replica_engine.h"
#include "storage/clock.h"
#include "storage/log.h"

namespace repotxn::cluster {
namespace {

constexpr int64_t kDefaultEtcdQuota = int64_t{2} << 30;
constexpr absl::Duration kUpkeepPeriodMax = absl::Seconds(5);
constexpr absl::Duration kUpkeepRetryPeriod = absl::Milliseconds(500);
constexpr absl::Duration kGrowthCheckPeriod = absl::Milliseconds(25);
constexpr absl::Duration kFullRemembered = absl::Minutes(10);
constexpr absl::Duration kEtcdSurveyPeriod = absl::Minutes(1);

void CopySpace(const absl::StatusOr<SpaceUse>& space, EtcdUsage* usage) {
  const SpaceUse shown = space.value_or(SpaceUse());
  usage->is_reported = space.ok();
  usage->file_bytes = shown.file_bytes;
  usage->used_bytes = shown.used_bytes;
  usage->alarms = shown.alarms;
  usage->is_full = shown.is_full;
}

// All stores together retain at most a quarter of the quota. The rest is for history, for etcd's
// overhead, and for what is committed while a trim waits for checkpoints.
int64_t RetentionWithin(int64_t wanted, int64_t quota, int64_t stores) {
  const int64_t share = quota / std::max<int64_t>(4 * stores, 8);
  return std::min(wanted, std::max(share, EtcdSpaceOptions::kRetentionMin));
}

}  // namespace

EtcdUpkeep::EtcdUpkeep(txn::Store* store, EtcdSequencer* etcd, GrpcPeerLink* link,
                       EtcdSpaceOptions options, absl::Duration lease)
    : store_(store),
      log_(txn::ReplicaEngine::Of(store)->log()),
      etcd_(etcd),
      link_(link),
      options_(std::move(options)),
      lease_(lease),
      compactor_(etcd, options_.compact, storage::Clock::System(), stop_.get_token()) {
  usage_.is_quota_assumed = options_.quota_bytes == 0;
  usage_.quota_bytes = usage_.is_quota_assumed ? kDefaultEtcdQuota : options_.quota_bytes;
  usage_.retention_bytes = RetentionWithin(options_.retention_bytes, usage_.quota_bytes, 1);
  worker_.StartAtOpening([this] { Run(); });
}

void EtcdUpkeep::RequestStop() {
  worker_.RequestStop();
  stop_.request_stop();
}

void EtcdUpkeep::Stop() {
  RequestStop();
  worker_.Stop();
}

EtcdUsage EtcdUpkeep::LastUsage() const {
  const int64_t retained = log_->sizes().bytes();
  const storage::MutexLock lock(&mutex_);
  EtcdUsage usage = usage_;
  usage.retained_bytes = retained;
  return usage;
}

EtcdUsage EtcdUpkeep::CurrentUsage() const {
  EtcdUsage usage = LastUsage();
  CopySpace(etcd_->Space(), &usage);
  return usage;
}

void EtcdUpkeep::Run() {
  storage::Clock* const clock = storage::Clock::System();
  StoppableLink link(link_, stop_.get_token());
  LogRetention retention(store_, &link);
  absl::Duration due_at = clock->Monotonic();
  int64_t due_at_bytes = 0;
  int64_t due_at_payload = 0;
  bool was_owner = false;
  do {
    // An owner whose commit is refused for lack of space loses ownership.
    const bool is_owner = log_->is_owner();
    const bool has_changed_role = std::exchange(was_owner, is_owner) != is_owner;
    const int64_t appended = log_->sizes().bytes_appended();
    const int64_t payload = txn::ReplicaEngine::Of(store_)->kept_payload()->bytes_committed();
    if (has_changed_role || appended >= due_at_bytes || payload >= due_at_payload ||
        clock->Monotonic() >= due_at) {
      const bool is_done = RunRound(&retention);
      due_at = clock->Monotonic() +
               (is_done ? std::min(lease_ * 2.5, kUpkeepPeriodMax) : kUpkeepRetryPeriod);
      due_at_bytes = appended + LastUsage().retention_bytes / (is_owner ? 8 : 2);
      due_at_payload = payload + retention.payload_step();
    }
  } while (worker_.Sleep(kGrowthCheckPeriod));
}

bool EtcdUpkeep::RunRound(LogRetention* retention) {
  const absl::Duration now = storage::Clock::System()->Monotonic();
  EtcdUsage usage = LastUsage();
  const int64_t bytes_trimmed = log_->sizes().bytes_appended() - usage.retained_bytes;
  const absl::StatusOr<SpaceUse> space = etcd_->Space();
  // Newer releases of etcd show their status only to root.
  const absl::StatusOr<int64_t> revision = space.ok() ? space->revision : etcd_->Revision();
  if (revision.ok()) {
    UpdateQuota(space.value_or(SpaceUse()), &usage);
    compactor_.Survey(kEtcdSurveyPeriod);
  } else if (absl::IsUnavailable(revision.status())) {
    quota_read_at_ = -absl::InfiniteDuration();  // etcd may come back with another quota.
  }
  CopySpace(space, &usage);
  full_since_ = usage.is_full ? std::min(full_since_, now) : absl::InfiniteDuration();
  if (usage.is_full) last_full_at_ = now;
  usage.was_full = now - last_full_at_ < kFullRemembered;
  usage.retention_bytes =
      RetentionWithin(options_.retention_bytes, usage.quota_bytes, compactor_.stores());
  usage.not_compacted_because = compactor_.obstacle();
  {
    const storage::MutexLock lock(&mutex_);
    usage_ = usage;
  }

  if (absl::IsUnavailable(revision.status())) return false;  // The node logs this outage.
  if (stop_.stop_requested()) return false;
  absl::Status status = txn::ReplicaEngine::Of(store_)->ReportAndTrim(UINT64_MAX);
  const bool is_full = usage.is_full || absl::IsResourceExhausted(status);
  const absl::StatusOr<bool> is_done =
      retention->Enforce(usage.retention_bytes, is_full, stop_.get_token());
  if (stop_.stop_requested()) return false;
  status.Update(is_done.status());
  if (!std::exchange(is_failing_, !status.ok()) && is_failing_) {
    storage::LogWarning(absl::StrCat("upkeep of the log in etcd failed: ", status.message()));
  }

  if (usage.is_full) {
    if (now - full_since_ >= AlarmDelay()) compactor_.ClearAlarm(usage.quota_bytes);
  } else if (revision.ok() && (log_->is_owner() || usage.used_bytes > usage.quota_bytes / 2)) {
    compactor_.CompactIfDue(usage, *revision, bytes_trimmed);
  }
  return is_done.value_or(false);
}

void EtcdUpkeep::UpdateQuota(const SpaceUse& space, EtcdUsage* usage) {
  const absl::Duration now = storage::Clock::System()->Monotonic();
  // Only a restart of etcd changes its quota, and that usually follows an alarm.
  const bool is_stale =
      now - quota_read_at_ >= kEtcdSurveyPeriod || space.is_full != usage->is_full;
  if (options_.quota_bytes == 0 && space.quota_bytes <= 0 && options_.read_quota && is_stale) {
    if (const std::optional<int64_t> quota = options_.read_quota()) read_quota_ = quota;
    quota_read_at_ = now;
  }
  if (space.is_full && space.file_bytes >= EtcdSpaceOptions::kQuotaMin) {
    file_bytes_at_alarm_ = std::max(file_bytes_at_alarm_, space.file_bytes);
  } else if (space.file_bytes > file_bytes_at_alarm_) {
    file_bytes_at_alarm_ = 0;  // The quota was raised.
  }

  const int64_t known = options_.quota_bytes > 0 ? options_.quota_bytes
                        : space.quota_bytes > 0  ? space.quota_bytes
                                                 : read_quota_.value_or(0);
  usage->is_quota_assumed = known == 0;
  usage->quota_bytes = known > 0 ? known : file_bytes_at_alarm_;
  if (usage->quota_bytes > 0) return;
  usage->quota_bytes = kDefaultEtcdQuota;
  if (space.file_bytes > kDefaultEtcdQuota) usage->quota_bytes *= 4;  // etcd's advised maximum.
}

absl::Duration EtcdUpkeep::AlarmDelay() const {
  const auto record = log_->record();
  if (record && record->owner == log_->self()) return absl::ZeroDuration();
  const auto earlier = [this](const wal::NodeName& node) { return node < log_->self(); };
  const int64_t rank =
      record ? std::count_if(record->replicas.begin(), record->replicas.end(), earlier) : 0;
  return (rank + 1) * std::min(lease_, kUpkeepPeriodMax);
}

}  // namespace repotxn::cluster
