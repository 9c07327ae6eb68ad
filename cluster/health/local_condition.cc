#include "cluster/health/local_condition.h"

#include <algorithm>
#include <cerrno>
#include <system_error>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "objects/child/git_errors.h"
#include "objects/error_detail.h"
#include "services/replica/replica_engine.h"
#include "storage/base/errno_status.h"
#include "storage/fs/tree_walk.h"
#include "storage/log.h"
#include "txn/format/layout.h"
#include "wal/format/format_level.h"

namespace repotxn::cluster {
namespace {

// With less, ordinary pushes begin to fail.
constexpr int64_t kLowSpaceBytes = 32 << 20;
constexpr int64_t kReopenBytesMin = 8 << 20;
// How long a hand-over, and a write that did not fit, are remembered.
constexpr int kRememberedLeases = 10;
// Limits the rate of restarts if the error returns at once.
constexpr int kLeasesBetweenReopens = 3;
// A hung probe costs the node its ownership, so a short lease must not mistake a busy disk for one.
constexpr absl::Duration kHungProbeMin = absl::Seconds(3);
// More than a push creates.
constexpr int kPushProbeFiles = 64;

// Load causes these, so they would recur on the next owner.
bool IsOverload(const absl::Status& refusal) {
  const int error = storage::ErrnoOf(refusal);
  return error == EMFILE || error == ENFILE || (error == 0 && absl::IsResourceExhausted(refusal));
}

objects::GitErrorCause CauseInGit(const absl::Status& failure) {
  std::string errors;
  if (!absl::CUnescape(objects::ErrorDetail(failure, "stderr"), &errors)) return {};
  return objects::CauseOfGitErrors(errors);
}

// Malformed pushed objects can cause kDataLoss too, but not one that names a stored file.
bool ShowsDamage(const absl::Status& failure) {
  if (absl::IsDataLoss(failure) && !objects::ErrorDetail(failure, "file").empty()) return true;
  return CauseInGit(failure).shows_damage;
}

// An estimate, since files come and go meanwhile.
int64_t BytesBelow(storage::FileSystem* file_system, const storage::StorePath& directory) {
  const auto list = [file_system](const storage::StorePath& path) {
    return file_system->List(path).value_or(std::vector<storage::DirectoryEntry>());
  };
  int64_t bytes = 0;
  for (storage::TreeWalk walk(list, directory, {.skips_long_paths = true}); walk.Next();) {
    if (walk.kind() == storage::FileKind::kDirectory) continue;
    if (const auto info = file_system->Stat(walk.path()); info.ok()) bytes += info->size;
  }
  return bytes;
}

}  // namespace

int LocalErrnoOf(const absl::Status& failure) {
  if (failure.ok()) return 0;
  const int error = storage::ErrnoOf(failure);
  return absl::c_linear_search(objects::kLocalErrors, error) ? error : CauseInGit(failure).io_error;
}

LocalCondition::LocalCondition(txn::Store* store, storage::FileSystem* file_system,
                               storage::Clock* clock, absl::Duration lease)
    : store_(store),
      file_system_(file_system),
      clock_(clock),
      lease_(lease),
      reopen_after_(clock->Monotonic() + kLeasesBetweenReopens * lease) {}

absl::Status LocalCondition::ProbeStore() {
  const absl::Duration begun = clock_->Monotonic();
  {
    const storage::MutexLock lock(&mutex_);
    probes_begun_.insert(begun);
  }
  absl::Status ready = store_->Readiness();
  const storage::MutexLock lock(&mutex_);
  probes_begun_.erase(probes_begun_.find(begun));
  return ready;
}

bool LocalCondition::IsDiskHung() const {
  const absl::Duration now = clock_->Monotonic();
  const storage::MutexLock lock(&mutex_);
  return !probes_begun_.empty() && now - *probes_begun_.begin() > std::max(lease_, kHungProbeMin);
}

bool LocalCondition::HasFailedWrite() const {
  const absl::Duration now = clock_->Monotonic();
  const storage::MutexLock lock(&mutex_);
  return now < write_failure_until_;
}

bool LocalCondition::IsStuck() const {
  if (txn::ReplicaEngine::Of(store_)->is_stalled()) return true;
  const storage::MutexLock lock(&mutex_);
  return !apply_failure_.ok();
}

NodeReport LocalCondition::Report() {
  txn::ReplicaEngine* const replica = txn::ReplicaEngine::Of(store_);
  NodeReport report;
  report.is_owner = replica->Status().refusal.ok();
  report.format_level = wal::kNewestFormatLevel;
  // Another probe would only block one more thread.
  if (IsDiskHung()) {
    report.fault = "cannot write: the disk does not respond";
    report.refuses_all_writes = true;
    return report;
  }
  const absl::Status ready = ProbeStore();
  const int64_t set_aside = store_->Metrics().repositories_set_aside;
  report.has_damage = store_->ScrubStatus().repositories_damaged > 0;
  report.behind_ms = std::max<int64_t>(0, absl::ToInt64Milliseconds(replica->Metrics().behind));
  if (const auto free_bytes = file_system_->FreeBytes(); free_bytes.ok()) {
    report.free_bytes = *free_bytes;
    if (*free_bytes < 2 * kLowSpaceBytes)
      report.staged_bytes = BytesBelow(file_system_, txn::layout::Staging());
  }

  const absl::Duration now = clock_->Monotonic();
  const storage::MutexLock lock(&mutex_);
  report.not_following = std::string(round_.message());
  report.has_handed_over = now < handed_over_until_;
  report.refuses_all_writes = true;
  if (!ready.ok()) {
    (IsOverload(ready) ? report.weakness : report.fault) =
        absl::StrCat("cannot write: ", ready.message());
  } else if (!apply_failure_.ok()) {
    report.fault = absl::StrCat("cannot publish a committed entry: ", apply_failure_.message());
  } else if (replica->is_stalled()) {
    report.fault = "cannot publish a committed entry";
  } else {
    report.refuses_all_writes = false;
    if (set_aside > 0) {
      report.fault = absl::StrCat("has set aside ", set_aside, " of its repositories");
    }
    AddWeakness(&report);
  }
  if (report.fault.empty()) report.fault = declared_fault_;
  return report;
}

void LocalCondition::SetDeclaredFault(std::string fault) {
  const storage::MutexLock lock(&mutex_);
  declared_fault_ = std::move(fault);
}

void LocalCondition::AddWeakness(NodeReport* report) const {
  const absl::Duration now = clock_->Monotonic();
  const int64_t needed = now < needed_until_ ? needed_bytes_ : 0;
  if (now < write_failure_until_) {
    report->weakness = absl::StrCat("has failed a write: ", write_failure_);
  } else if (report->free_bytes && report->room_bytes() < std::max(needed, kLowSpaceBytes)) {
    report->lacks_space = true;
    report->weakness =
        absl::StrCat("has little disk space: ", *report->free_bytes >> 20, " MiB free",
                     report->room_bytes() < needed ? ", and a write did not fit" : "");
  }
}

absl::Status LocalCondition::ProbeLikeAPush() {
  if (is_probing_.exchange(true)) return absl::OkStatus();
  const storage::StorePath directory = txn::layout::Staging() / "push-probe";
  absl::Status works = storage::MakeDirectories(*file_system_, directory);
  for (int i = 1; i < kPushProbeFiles && works.ok(); ++i) {
    const auto file = directory.Child(absl::StrCat(i));
    works = file.ok() ? storage::WriteFile(*file_system_, *file, "probe") : file.status();
  }
  if (works.ok()) works = storage::WriteFileSynced(*file_system_, directory / "synced", "probe");
  works.Update(storage::RemoveTree(*file_system_, directory));
  is_probing_.store(false);
  return works;
}

void LocalCondition::NoteWriteFailure(const absl::Status& failure, int64_t bytes) {
  int error = LocalErrnoOf(failure);
  // A mention is only a reason to check the disk, since the text may be pushed content.
  if (error == 0 && CauseInGit(failure).mentions_local_error)
    error = LocalErrnoOf(ProbeLikeAPush());
  if (error == 0 && !ShowsDamage(failure)) return;
  const int64_t free_bytes = file_system_->FreeBytes().value_or(0);
  const absl::Duration now = clock_->Monotonic();
  const storage::MutexLock lock(&mutex_);
  // If the size does not explain it, the disk lacks something else, such as inodes. The margin is
  // for the reserve, which the failure may just have released.
  if (error == ENOSPC && 2 * bytes + kLowSpaceBytes >= free_bytes) {
    needed_bytes_ = std::max(bytes, free_bytes + free_bytes / 4);
    needed_until_ = now + kRememberedLeases * lease_;
    return;
  }
  write_failure_ = error == 0 ? "stored data is damaged" : std::generic_category().message(error);
  write_failure_until_ = now + 2 * lease_;
}

void LocalCondition::NoteApplied(const absl::Status& applied) {
  const bool is_local = LocalErrnoOf(applied) != 0;
  const storage::MutexLock lock(&mutex_);
  apply_failure_ = is_local ? applied : absl::OkStatus();
}

void LocalCondition::NoteRound(const absl::Status& round) {
  const storage::MutexLock lock(&mutex_);
  round_ = round;
}

void LocalCondition::NoteHandOver() {
  const absl::Duration now = clock_->Monotonic();
  const storage::MutexLock lock(&mutex_);
  handed_over_until_ = now + kRememberedLeases * lease_;
}

bool LocalCondition::ShouldReopen() {
  if (store_->Health().ok()) return false;
  {
    const absl::Duration now = clock_->Monotonic();
    const storage::MutexLock lock(&mutex_);
    stopped_at_ = std::min(stopped_at_, now);
    // The first lease lets another node take over while this one still forwards requests.
    if (now < std::max(reopen_after_, stopped_at_ + lease_)) return false;
    reopen_after_ = now + lease_ / 2;
  }
  // A store that fails to open serves nothing, which is worse than one that refuses writes. This
  // sync is of a new file, and says nothing about the data whose sync failed: recovery rewrites
  // that.
  if (file_system_->FreeBytes().value_or(0) < kReopenBytesMin) return false;
  const storage::StorePath probe = txn::layout::Staging() / "reopen-probe";
  absl::Status works = storage::MakeDirectories(*file_system_, txn::layout::Staging());
  works.Update(storage::WriteFileSynced(*file_system_, probe, "probe"));
  works.Update(file_system_->Remove(probe));
  if (works.ok()) storage::LogWarning("the store has stopped after an error; reopening it");
  return works.ok();
}

}  // namespace repotxn::cluster
