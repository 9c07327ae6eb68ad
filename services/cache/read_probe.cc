#include "services/cache/read_probe.h"

#include "storage/status_macros.h"
#include "txn/state/file_hold.h"

namespace repotxn::txn::cache {
namespace {

constexpr int kRoundsPerRefusalRetry = 5;
constexpr int kRoundsPerSampledRead = 60;
constexpr size_t kRefusalsRetriedAtOnce = 16;

}  // namespace

absl::StatusOr<std::optional<Bundle>> ReadProbe::NextBundle() {
  std::string last;
  {
    const storage::MutexLock lock(&mutex_);
    last = last_row_;
  }
  CommittedState& state = records_->state();
  for (const std::string& after : {last, std::string()}) {
    REPOTXN_ASSIGN_OR_RETURN(const auto rows,
                             state.rows()->Scan(RowOfBucketKey(kUploadedKeys), after,
                                                ScopedSnapshot(state.registry()).lsn(), 1));
    if (rows.empty()) continue;
    const storage::MutexLock lock(&mutex_);
    last_row_ = rows.front().key;
    return DecodeBundle(rows.front().value);
  }
  return std::nullopt;
}

absl::Status ReadProbe::ReadNext(const storage::CancellationToken& cancel) {
  const std::string failed = bucket_->object_of_outage();
  REPOTXN_ASSIGN_OR_RETURN(std::optional<Bundle> bundle, NextBundle());
  // One object that always fails must not prolong the outage for the others.
  if (bundle && bundle->object == failed) {
    REPOTXN_ASSIGN_OR_RETURN(bundle, NextBundle());
  }
  if (!bundle) {
    bucket_->Forget(failed);
    return absl::OkStatus();
  }
  absl::Status read = ProbeObject(*bucket_, *bundle, cancel);
  if (!IsFaultOfObject(read)) return read;
  REPOTXN_ASSIGN_OR_RETURN(const auto users, records_->UsersOf(bundle->object));
  for (const auto& [id, record] : users) peers_->Suspect(id);
  return absl::OkStatus();
}

absl::Status ReadProbe::RetryRefused(const storage::CancellationToken& cancel) {
  for (const std::string& object : bucket_->NextRefused(kRefusalsRetriedAtOnce)) {
    REPOTXN_ASSIGN_OR_RETURN(const auto users, records_->UsersOf(object));
    if (!users.empty()) {
      const absl::Status read = ProbeObject(*bucket_, users.begin()->second, cancel);
      if (IsRefusedObject(read)) continue;
      if (!IsFaultOfObject(read)) REPOTXN_RETURN_IF_ERROR(read);
    }
    bucket_->Forget(object);
    // The owner's check withdraws the finding.
    REPOTXN_ASSIGN_OR_RETURN(const auto holders, records_->HoldersOf(object));
    for (const RepositoryId& id : holders) peers_->Suspect(id);
  }
  return absl::OkStatus();
}

absl::Status ReadProbe::RunRound(bool is_paced, const storage::CancellationToken& cancel) {
  const absl::Duration now = records_->root().clock()->Monotonic();
  const absl::Duration interval = records_->options().interval;
  bool retries = false, samples = false;
  {
    const storage::MutexLock lock(&mutex_);
    retries = !is_paced || now - retried_at_ >= kRoundsPerRefusalRetry * interval;
    samples = is_paced && now - sampled_at_ >= kRoundsPerSampledRead * interval;
    if (retries) retried_at_ = now;
    if (samples) sampled_at_ = now;
  }
  // No request tries the bucket during an outage. A listing ends it, unless a read has failed.
  if (!bucket_->outage().ok()) REPOTXN_RETURN_IF_ERROR(bucket_->CheckIsOurs(cancel));
  if (!bucket_->outage().ok() || samples) REPOTXN_RETURN_IF_ERROR(ReadNext(cancel));
  return retries ? RetryRefused(cancel) : absl::OkStatus();
}

}  // namespace repotxn::txn::cache
