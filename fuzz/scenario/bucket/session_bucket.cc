// The steps of a session that use the bucket, or read all packs wherever they are.
#include "fuzz/scenario/check/observer.h"
#include "fuzz/scenario/run/scheduler.h"
#include "fuzz/scenario/run/session.h"
#include "fuzz/scenario/store/settings.h"
#include "services/bucket_cache.h"
#include "storage/status_macros.h"
#include "tests/support/intact_store.h"
#include "tests/support/memory_file_system.h"
#include "txn/backup.h"
#include "txn/verify.h"

namespace repotxn::scenario {

std::string Session::PerformOnBucket(const Call& call) {
  if (!CurrentSettings().has_bucket) return kSkipped;
  txn::BucketCache& cache = *store_.cache();
  ScenarioBucket::Facts& facts = disk_.bucket().facts();
  const bool was_attached = facts.was_attached;
  const wal::Lsn before = store_.committed_lsn();
  absl::Status status;
  if (call.verb == Verb::kUpload) {
    status = cache.Upload({}).status();
  } else if (call.verb == Verb::kBucketRound) {
    status = cache.RunRound();
  } else if (call.verb == Verb::kAttach) {
    status = cache.Attach();
  } else if (call.verb == Verb::kDetach) {
    facts.may_be_detached = true;
    status = cache.Detach({});
  } else {
    const auto path = CurrentPath(call.arguments[0]);
    if (!path) return "not-found";
    const absl::StatusOr<int64_t> freed = cache.Evict(*txn::RepositoryPath::Parse(*path));
    if (freed.ok()) return *freed > 0 ? "ok" : "ok unchanged";
    status = freed.status();
    // It is in use, or was moved or deleted during a pause.
    if (absl::IsAborted(status) || (absl::IsNotFound(status) && store_.committed_lsn() != before))
      return WordOf(status);
  }
  recorder_.Explain(status);
  facts.was_attached |= status.ok() && call.verb == Verb::kUpload;
  if (absl::IsFailedPrecondition(status) &&
      (facts.may_be_detached || (call.verb == Verb::kEvictPacks && !was_attached)))
    return "refused";
  const bool evicts = call.verb == Verb::kEvictPacks ||
                      (call.verb == Verb::kBucketRound && CurrentSettings().has_small_cache);
  if (recorder_.faults().ExcusesUseOfBucket(status) ||
      (absl::IsUnavailable(status) && evicts && facts.was_damaged))
    return kFailed;
  recorder_.Require(status, InfoOf(call.verb).name, call.line);
  return WordOf(status);
}

std::string Session::ReadWholeStore(const Call& call) {
  // They take a file that cannot be read for a damaged one, which is their job.
  if (recorder_.faults().can_fail()) return kSkipped;
  ++whole_reads_;
  const absl::Status status = call.verb == Verb::kScrub    ? testing::CheckScrubFindsNothing(store_)
                              : call.verb == Verb::kVerify ? Verify()
                                                           : BackUpAndRestore(call);
  --whole_reads_;
  recorder_.Explain(status);
  if (recorder_.faults().ExcusesUseOfBucket(status) ||
      (absl::IsCancelled(status) && recorder_.faults().is_closing()))
    return kFailed;
  recorder_.Require(status, InfoOf(call.verb).name, call.line);
  return WordOf(status);
}

absl::Status Session::Verify() {
  REPOTXN_ASSIGN_OR_RETURN(const txn::VerifyReport report, store_.Verify({}));
  for (const txn::VerifyFinding& finding : report.findings) {
    if (finding.check == "bucket" &&
        (disk_.bucket().facts().was_damaged || recorder_.faults().has_outage()))
      continue;
    return absl::DataLossError(
        absl::StrCat(finding.check, ": ", finding.subject, ": ", finding.text));
  }
  return absl::OkStatus();
}

absl::Status Session::BackUpAndRestore(const Call& call) {
  testing::MemoryFileSystem directory, target;
  REPOTXN_ASSIGN_OR_RETURN(const txn::BackupInfo backup, store_.backups()->Create(&directory, {}));
  const Scheduler::NoPause no_pause;
  ScenarioBucket bucket;
  txn::RestoreOptions options;
  if (call.arguments[0] == "bucket") options.bucket.bucket = bucket.Connect(nullptr);
  const auto restored = txn::RestoreBackup(&directory, &target, options);
  // No outage excuses this, because a backup is self-contained.
  if (!restored.ok())
    return absl::DataLossError("the restore failed: " + restored.status().ToString());
  if (options.bucket.bucket != nullptr && !restored->warnings.empty()) {
    // A replayed migration needs the packs that the restore has moved to the bucket. It warns, and
    // the first round of the new store must finish the work.
    txn::StoreOptions start;
    start.background_thread = false;
    start.segment_bytes = 64 << 10;
    start.reserve_bytes = 0;
    start.bucket = options.bucket;
    REPOTXN_ASSIGN_OR_RETURN(const auto store, txn::Store::Open({&target, &recorder_}, start));
    REPOTXN_RETURN_IF_ERROR(store->Checkpoint());
    REPOTXN_RETURN_IF_ERROR(store->cache()->RunRound());
    REPOTXN_RETURN_IF_ERROR(store->Close());
  }
  REPOTXN_ASSIGN_OR_RETURN(Rows rows, ReadFromDisk(target, bucket.objects(), recorder_.names()));
  recorder_.history().observations.push_back(
      {true, backup.lsn.value(), std::move(rows), recorder_.Tick(), call.line});
  return absl::OkStatus();
}

}  // namespace repotxn::scenario
