#include "services/engine/store_impl.h"
#include "txn/staging/active_transaction.h"
#include "txn/state/file_hold.h"
#include "txn/state/store_root.h"
#include "txn/store.h"

#include <atomic>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "objects/format/collision_check.h"
#include "services/repair/scrub_worker.h"
#include "services/verify/open_store_verifier.h"
#include "storage/log.h"
#include "storage/os/host_checks.h"
#include "storage/posix_file_system.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"
#include "txn/format/damage.h"
#include "txn/retention/log_holds.h"
#include "txn/stored_objects.h"
#include "txn/packs/pack_keeper.h"

namespace repotxn::txn {
namespace {

constexpr int kHousekeepingConcurrencyMax = 64;

// Keeps the error of the first option that is out of range.
class OptionRanges {
 public:
  explicit OptionRanges(absl::string_view kind) : kind_(kind) {}

  void AtLeast(absl::string_view name, int64_t value, int64_t min) {
    if (value < min) Fail(name, value, absl::StrCat("at least ", min));
  }
  void Between(absl::string_view name, int64_t value, int64_t min, int64_t max) {
    if (value < min || value > max) Fail(name, value, absl::StrCat(min, " to ", max));
  }
  void NotNegative(absl::string_view name, absl::Duration value) {
    if (value < absl::ZeroDuration()) Fail(name, absl::FormatDuration(value), "at least 0");
  }
  void Positive(absl::string_view name, absl::Duration value) {
    if (value <= absl::ZeroDuration()) Fail(name, absl::FormatDuration(value), "more than 0");
  }
  const absl::Status& status() const { return status_; }

 private:
  void Fail(absl::string_view name, const absl::AlphaNum& value, absl::string_view expected) {
    status_.Update(absl::InvalidArgumentError(
        absl::StrCat("a ", kind_, " option is out of range: ", name, " is ", value, ", expected ", expected)));
  }

  const absl::string_view kind_;
  absl::Status status_;
};

absl::Status CheckBucketOptions(const StoreOptions& options) {
  const BucketCacheOptions& bucket = options.bucket;
  OptionRanges ranges("bucket");
  ranges.AtLeast("cache_bytes", bucket.cache_bytes, 0);
  ranges.AtLeast("slow_waiters_max", bucket.slow_waiters_max, 1);
  ranges.NotNegative("settle_time", bucket.settle_time);
  ranges.NotNegative("grace", bucket.grace);
  ranges.NotNegative("interval", bucket.interval);
  REPOTXN_RETURN_IF_ERROR(ranges.status());
  if (bucket.url.empty() && bucket.bucket == nullptr) return absl::OkStatus();
  return bucket.bucket != nullptr ? absl::OkStatus() : storage::OpenBucket(bucket.url, {.endpoint = bucket.endpoint}).status();
}

absl::Status CheckOptions(const StoreOptions& options) {
  if (options.segment_bytes < 64 << 10 || options.segment_bytes > 1 << 30) {
    return absl::InvalidArgumentError(
        absl::StrCat("segment_bytes is out of range: expected 64 KiB to 1 GiB, got ", options.segment_bytes));
  }
  REPOTXN_RETURN_IF_ERROR(CheckBucketOptions(options));
  OptionRanges ranges("store");
  ranges.AtLeast("object_cache_bytes", options.object_cache_bytes, 0);
  ranges.AtLeast("reserve_bytes", options.reserve_bytes, 0);
  ranges.AtLeast("loose_refs_max", options.loose_refs_max, 0);
  ranges.AtLeast("admission_queue_max", options.admission_queue_max, 0);
  ranges.AtLeast("old_versions_bytes_max", options.old_versions_bytes_max, 0);
  ranges.AtLeast("history_bytes_max", options.history_bytes_max, 0);
  ranges.AtLeast("packs_added_max", options.packs_added_max, 0);
  ranges.AtLeast("direct_pack_refs_min", options.direct_pack_refs_min, 1);
  ranges.AtLeast("consumer_bytes_max", options.consumer_bytes_max, 1);
  ranges.AtLeast("archive_lag_bytes_max", options.archive_lag_bytes_max, 1);
  ranges.AtLeast("scrub_bytes_per_second", options.scrub_bytes_per_second, 1);
  ranges.Between("commits_in_flight_max", options.commits_in_flight_max, 1, static_cast<int>(Publisher::kInFlightMax) - 1);
  ranges.Between("small_pack_bytes_max", options.small_pack_bytes_max, 0, 1 << 24);
  ranges.Between("housekeeping_concurrency", options.housekeeping_concurrency, 1, kHousekeepingConcurrencyMax);
  ranges.NotNegative("ref_history_objects_kept", options.ref_history_objects_kept.value_or(absl::ZeroDuration()));
  ranges.NotNegative("ref_history_retention", options.ref_history_retention);
  ranges.NotNegative("housekeeping_interval", options.housekeeping_interval);
  ranges.NotNegative("unreachable_grace", options.unreachable_grace);
  ranges.NotNegative("repack_interval", options.repack_interval);
  ranges.NotNegative("indexes_interval", options.indexes_interval);
  ranges.NotNegative("scrub_interval", options.scrub_interval);
  ranges.NotNegative("unused_repositories_kept", options.unused_repositories_kept);
  ranges.Positive("idle_lease", options.idle_lease);
  ranges.Positive("archive_interval", options.archive_interval);
  return ranges.status();
}

absl::Status CatchUpToBegin(Store& store, const BeginOptions& options) {
  if (options.access != Access::kReadOnly || options.allows_stale_reads) return absl::OkStatus();
  return CatchUpForRead(store, options.deadline, options.cancellation);
}

absl::Status CatchUpAsAsked(Store& store, const ReadOptions& options) {
  return options.allows_stale_reads ? absl::OkStatus() : CatchUpForRead(store);
}

// Returns a pointer to the same object that also keeps the parts of the store in memory, because
// the handle points to them and the host may destroy the store first.
template <typename Handle>
std::shared_ptr<Handle> KeepingStore(std::shared_ptr<const void> store, std::shared_ptr<Handle> handle) {
  struct Both {
    std::shared_ptr<const void> store;
    std::shared_ptr<Handle> handle;  // is destroyed first
  };
  Handle* const object = handle.get();
  return {std::make_shared<Both>(Both{std::move(store), std::move(handle)}), object};
}

}  // namespace

Store::Store(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
Store::~Store() {
  if (!impl_->CheckSameProcess().ok()) {
    // A forked process that calls exit() has none of the threads, and the files are its parent's.
    [[maybe_unused]] static std::atomic<const void*> leaked;
    leaked.store(new std::shared_ptr<Impl>(impl_));
    return;
  }
  // While `impl_` is intact, because the last callbacks may use the store.
  if (absl::Status closed = impl_->Close(); !closed.ok()) {
    storage::LogError(absl::StrCat("store was not closed cleanly: ", closed.message()));
  }
  impl_->pipeline().async()->Abandon();
}

absl::StatusOr<std::unique_ptr<Store>> Store::Open(const std::string& root, const StoreOptions& options,
                                                   const Replication* replication) {
  REPOTXN_RETURN_IF_ERROR(CheckOptions(options));
  // Each opening replaces this file, so it belongs to the user who runs the store.
  REPOTXN_RETURN_IF_ERROR(storage::CheckNotRootBeside(root + "/meta/CURRENT"));
  if (!storage::SyncfsReportsErrors()) {
    return absl::FailedPreconditionError("on this kernel a checkpoint would not notice write errors: expected Linux 5.8 or later");
  }
  REPOTXN_RETURN_IF_ERROR(objects::CheckCollisionsAreDetected());
  if (options.create_if_missing) REPOTXN_RETURN_IF_ERROR(storage::MakeRootDirectory(root));
  REPOTXN_ASSIGN_OR_RETURN(auto fs, storage::OpenPosixFileSystem(root));
  Environment environment;
  environment.file_system = fs.get();
  environment.clock = storage::Clock::System();
  environment.random = storage::SystemRandom();
  environment.replication = replication;
  REPOTXN_ASSIGN_OR_RETURN(auto impl, Impl::Open(environment, std::move(fs), options));
  return std::unique_ptr<Store>(new Store(std::move(impl)));
}

absl::StatusOr<std::unique_ptr<Store>> Store::Open(const Environment& environment,
                                                   const StoreOptions& options) {
  REPOTXN_RETURN_IF_ERROR(CheckOptions(options));
  REPOTXN_RETURN_IF_ERROR(objects::CheckCollisionsAreDetected());
  Environment complete = environment;
  if (complete.file_system == nullptr) return absl::InvalidArgumentError("no file system given");
  if (complete.clock == nullptr) complete.clock = storage::Clock::System();
  if (complete.random == nullptr) complete.random = storage::SystemRandom();
  REPOTXN_ASSIGN_OR_RETURN(auto impl, Impl::Open(complete, nullptr, options));
  return std::unique_ptr<Store>(new Store(std::move(impl)));
}

absl::StatusOr<std::unique_ptr<Transaction>> Store::Begin(const BeginOptions& options) {
  REPOTXN_RETURN_IF_ERROR(impl_->CheckSameProcess());
  REPOTXN_RETURN_IF_ERROR(CatchUpToBegin(*this, options));
  REPOTXN_ASSIGN_OR_RETURN(auto transaction, impl_->transactions().Begin(options));
  ActiveTransaction::Of(*transaction).life().Keep(impl_);
  return transaction;
}

CommitResult Store::Run(const RunOptions& options,
                        absl::FunctionRef<absl::Status(Transaction&)> body) {
  if (absl::Status same = impl_->CheckSameProcess(); !same.ok()) {
    return NotCommitted(options.begin.transaction_id, std::move(same));
  }
  if (absl::Status current = CatchUpToBegin(*this, options.begin); !current.ok()) {
    CommitResult result = NotCommitted(options.begin.transaction_id, std::move(current));
    // Another node may have committed an earlier call with the same id.
    const bool is_id_used = !options.begin.transaction_id.IsZero() && !options.is_id_new;
    if (is_id_used || !options.begin.request_id.empty()) result.outcome = CommitOutcome::kUnknown;
    return result;
  }
  return impl_->transactions().Run(options, body);
}

CommitResult Store::OutcomeOf(const TransactionId& id) { return impl_->transactions().OutcomeOf(id); }
CommitResult Store::OutcomeOfRequest(absl::string_view request_id, absl::Time issued_at) {
  return impl_->transactions().OutcomeOfRequest(request_id, issued_at);
}
TransactionId Store::NewTransactionId() { return impl_->outcomes().NewTransactionId(); }

absl::StatusOr<std::shared_ptr<ObjectStaging>> Store::StageObjects(const TransactionId& id,
                                                                   const RepositoryPath& path,
                                                                   ObjectFormat format_if_absent) {
  REPOTXN_RETURN_IF_ERROR(impl_->root().CheckNotClosed());
  REPOTXN_ASSIGN_OR_RETURN(auto staged, impl_->transactions().stager()->StageObjects(id, path, format_if_absent));
  return KeepingStore<ObjectStaging>(impl_, std::move(staged));
}

absl::StatusOr<std::shared_ptr<const SnapshotDirectory>> Store::ReadSnapshot(const RepositoryPath& path, const ReadOptions& options) {
  REPOTXN_RETURN_IF_ERROR(impl_->root().CheckNotClosed());
  REPOTXN_RETURN_IF_ERROR(CatchUpAsAsked(*this, options));
  REPOTXN_ASSIGN_OR_RETURN(auto snapshot, impl_->ReadSnapshot(path, HoldStrength::kOnDisk));
  return KeepingStore(impl_, std::move(snapshot));
}

absl::StatusOr<std::shared_ptr<const wal::Lsn>> Store::KeepFiles() {
  REPOTXN_RETURN_IF_ERROR(impl_->root().CheckNotClosed());
  FileHold hold(impl_->state().registry(), HoldOwner::kProgram);
  REPOTXN_RETURN_IF_ERROR(impl_->root().keeper()->WriteOutAll());
  return KeepingStore(impl_, std::move(hold).Share());
}

absl::StatusOr<std::shared_ptr<const wal::Lsn>> Store::KeepFilesOf(const RepositoryPath& path, const ReadOptions& options) {
  REPOTXN_RETURN_IF_ERROR(impl_->root().CheckNotClosed());
  REPOTXN_RETURN_IF_ERROR(CatchUpAsAsked(*this, options));
  REPOTXN_ASSIGN_OR_RETURN(auto hold, impl_->Hold(path, HoldStrength::kOnDisk));
  return KeepingStore(impl_, std::move(hold).Share());
}

absl::StatusOr<std::shared_ptr<const wal::Lsn>> KeepFilesInProcess(Store& store, const RepositoryPath& path) {
  REPOTXN_RETURN_IF_ERROR(store.impl_->root().CheckNotClosed());
  REPOTXN_ASSIGN_OR_RETURN(auto hold, store.impl_->Hold(path, HoldStrength::kOnDisk, /*is_in_process=*/true));
  return KeepingStore(store.impl_, std::move(hold).Share());
}

absl::StatusOr<std::shared_ptr<const wal::Lsn>> Store::KeepFilesById(const RepositoryId& id) {
  REPOTXN_RETURN_IF_ERROR(impl_->root().CheckNotClosed());
  REPOTXN_ASSIGN_OR_RETURN(auto hold, impl_->state().Hold({id}, {}));
  return KeepingStore(impl_, std::move(hold).Share());
}

absl::StatusOr<std::shared_ptr<const SnapshotDirectory>> Store::PinSnapshot(const RepositoryPath& path, const ReadOptions& options) {
  REPOTXN_RETURN_IF_ERROR(impl_->root().CheckNotClosed());
  REPOTXN_RETURN_IF_ERROR(CatchUpAsAsked(*this, options));
  REPOTXN_ASSIGN_OR_RETURN(auto snapshot, impl_->ReadSnapshot(path, HoldStrength::kObjects));
  return KeepingStore(impl_, std::move(snapshot));
}

absl::StatusOr<std::shared_ptr<const wal::Lsn>> Store::PinObjectsOf(const RepositoryPath& path, const ReadOptions& options) {
  REPOTXN_RETURN_IF_ERROR(impl_->root().CheckNotClosed());
  REPOTXN_RETURN_IF_ERROR(CatchUpAsAsked(*this, options));
  REPOTXN_ASSIGN_OR_RETURN(auto hold, impl_->Hold(path, HoldStrength::kObjects));
  return KeepingStore(impl_, std::move(hold).Share());
}

absl::StatusOr<std::vector<RepositoryInfo>> Store::ListRepositories(absl::string_view prefix,
                                                                   absl::string_view after,
                                                                   int limit, const ReadOptions& options) {
  REPOTXN_RETURN_IF_ERROR(impl_->root().CheckNotClosed());
  REPOTXN_RETURN_IF_ERROR(CatchUpAsAsked(*this, options));
  return impl_->state().ListRepositories(prefix, after, limit);
}

wal::Lsn Store::committed_lsn() const { return impl_->state().committed_lsn(); }
StoreMetrics Store::Metrics() const { return impl_->Metrics(); }
absl::StatusOr<wal::Lsn> Store::ReadBarrier() { return impl_->pipeline().PassReadBarrier(); }
Expunger* Store::expunger() { return &impl_->expunger(); }
BucketCache* Store::cache() { return &impl_->cache(); }

Backups* Store::backups() { return &impl_->backups(); }
absl::Status Store::CheckNotOutsideCluster() const { return impl_->role().CheckNotOutsideCluster(); }
StoreId Store::incarnation() const { return impl_->root().incarnation(); }
RecoveryReport Store::recovery_report() const {
  RecoveryReport report = impl_->recovery_report();
  report.lost_found = impl_->applier().materializer()->lost_found();
  return report;
}
int Store::lock_descriptor() const { return impl_->root().lock_descriptor(); }
Replica* Store::replica() { return impl_->replica(); }
absl::Status Store::Health() const { return impl_->pipeline().poison(); }
absl::Status Store::Readiness() { return impl_->Readiness(); }
RefHistory* Store::ref_history() { return &impl_->ref_history(); }
Activity* Store::activity() { return &impl_->activity(); }
absl::StatusOr<std::vector<std::string>> Store::CheckFiles(const RepositoryId& id, bool accept) {
  REPOTXN_RETURN_IF_ERROR(impl_->root().CheckNotClosed());
  if (!impl_->role().is_only_copy()) return impl_->applier().CheckFiles(id, accept);
  RepositoryInspector inspector(&impl_->root(), &impl_->state(), &impl_->applier());
  REPOTXN_ASSIGN_OR_RETURN(const auto state, inspector.Open(id));
  REPOTXN_ASSIGN_OR_RETURN(std::vector<FileDamage> damage, state->CompareWithInventory());
  std::erase_if(damage, [](const FileDamage& one) { return IsPackItem(one.file); });
  REPOTXN_ASSIGN_OR_RETURN(const auto changed, impl_->applier().CompareFiles(id, accept));
  std::vector<std::string> texts = DamageSentences(changed);
  REPOTXN_ASSIGN_OR_RETURN(const auto summary, state->SummaryOfInventory());
  if (accept && summary && (!damage.empty() || !texts.empty())) {
    REPOTXN_RETURN_IF_ERROR(AcceptDamage(id, Accepted::kRefsAndFiles).status());
  }
  for (const FileDamage& one : damage) {
    if (std::ranges::count(changed, one.file, &FileDamage::file) == 0) texts.push_back(DamageLine(one));
  }
  return texts;
}

absl::StatusOr<InventorySummary> Store::Inventory(const RepositoryPath& path) {
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, impl_->state().IdOf(path));
  const ScopedSnapshot snapshot(impl_->state().registry());
  REPOTXN_ASSIGN_OR_RETURN(const auto state, impl_->state().StateOf(id, snapshot.lsn()));
  REPOTXN_ASSIGN_OR_RETURN(const auto summary, state->SummaryOfInventory());
  if (summary) return *summary;
  return absl::FailedPreconditionError("repository has no inventory yet");
}

absl::Status Store::EstablishInventories() {
  REPOTXN_RETURN_IF_ERROR(impl_->root().CheckNotClosed());
  return impl_->scrub().EstablishInventories();
}

absl::StatusOr<std::vector<FileDamage>> Store::AcceptDamage(const RepositoryId& id, Accepted what) {
  REPOTXN_RETURN_IF_ERROR(impl_->root().CheckNotClosed());
  REPOTXN_RETURN_IF_ERROR(impl_->pipeline().CatchUp());
  FileHold hold;
  if (PackGate* const gate = impl_->state().gate(); gate != nullptr && what == Accepted::kEverything) {
    REPOTXN_RETURN_IF_ERROR(gate->CheckCopies(id, PackGate::Check::kAccept, nullptr).status());
    REPOTXN_ASSIGN_OR_RETURN(hold, impl_->state().HoldOnly({id}, {HoldOwner::kUpkeep, {PackUse::kUpkeep}}));
  }
  std::set<RepositoryId> doubted;
  const auto doubt = [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(doubted, impl_->DoubtObjects(id));
    return absl::OkStatus();
  };
  REPOTXN_ASSIGN_OR_RETURN(auto accepted, impl_->maintenance().inventories.Accept(id, what, doubt));
  // This node's checksums and the last scrub would go on reporting what is right now.
  if (what != Accepted::kRefs) REPOTXN_RETURN_IF_ERROR(impl_->applier().CheckFiles(id, true).status());
  if (!impl_->scrub().StatusOf(id).damage.empty()) doubted.insert(id);
  for (const RepositoryId& each : doubted) {
    const absl::Status scrubbed = impl_->scrub().Run(each, {}).status();
    if (!scrubbed.ok()) storage::LogWarning(absl::StrCat("accepted damage is listed until the next scrub: ", scrubbed.message()));
  }
  return accepted;
}

absl::Status Store::Materialize() {
  REPOTXN_RETURN_IF_ERROR(impl_->root().CheckNotClosed());
  return impl_->checkpointer().Materialize();
}
absl::Status Store::Checkpoint() {
  REPOTXN_RETURN_IF_ERROR(impl_->root().CheckNotClosed());
  if (impl_->shared() != nullptr) impl_->shared()->TrySync();
  return impl_->checkpointer().Checkpoint();
}
absl::Status Store::RunBackgroundWork() {
  REPOTXN_RETURN_IF_ERROR(impl_->root().CheckNotClosed());
  absl::Status status = impl_->RunBackgroundWork();
  impl_->pipeline().async()->RunCallbacks();
  return status;
}
absl::Status Store::RunHousekeeping() {
  REPOTXN_RETURN_IF_ERROR(impl_->root().CheckNotClosed());
  return impl_->maintenance().housekeeper.RunRound();
}
absl::StatusOr<HousekeepingPlan> Store::PlanHousekeeping(const RepositoryPath& path) {
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, impl_->state().IdOf(path));
  return impl_->maintenance().housekeeper.Plan(id);
}
absl::StatusOr<std::vector<TaskResult>> Store::RunHousekeeping(const RepositoryPath& path, const HousekeepingRun& run) {
  REPOTXN_RETURN_IF_ERROR(impl_->pipeline().CatchUp(run.cancellation));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, impl_->state().IdOf(path));
  REPOTXN_ASSIGN_OR_RETURN(std::vector<TaskResult> results, impl_->maintenance().housekeeper.Run(id, run));
  if (run.allows_failure) return results;
  // A fault says more than a task that it has kept from its work.
  for (const TaskOutcome outcome : {TaskOutcome::kFailed, TaskOutcome::kStoodInTheWay}) {
    for (const TaskResult& result : results) {
      if (result.outcome() == outcome) return result.status;
    }
  }
  return results;
}
absl::StatusOr<RepositoryHousekeeping> Store::HousekeepingStatus(const RepositoryPath& path) {
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, impl_->state().IdOf(path));
  RepositoryHousekeeping status = impl_->maintenance().housekeeper.StatusOf(id);
  status.path = path.text();
  return status;
}
HousekeepingOverview Store::HousekeepingStatus() { return impl_->maintenance().housekeeper.Overview(); }
void Store::StopHousekeeping() {
  impl_->maintenance().housekeeper.Stop();
  impl_->scrub().Stop();
}
void Store::PauseHousekeeping(bool is_paused) {
  if (impl_->shared() != nullptr) return impl_->shared()->ForcePaused(is_paused);
  if (const absl::Status set = SetHousekeepingPaused(is_paused); !set.ok()) storage::LogWarning(set.message());
}
absl::Status Store::SetHousekeepingPaused(bool is_paused) {
  if (impl_->shared() != nullptr) return impl_->shared()->SetPaused(is_paused);
  REPOTXN_RETURN_IF_ERROR(impl_->root().CheckNotClosed());
  // Back in its cluster, the node would obey only the shared row.
  REPOTXN_RETURN_IF_ERROR(CheckNotOutsideCluster());
  if (impl_->root().space()->is_full()) impl_->root().space()->PrepareToFree();
  return impl_->stored_pause().Set(is_paused);
}
absl::Status Store::Close() {
  REPOTXN_RETURN_IF_ERROR(impl_->CheckSameProcess());
  return impl_->Close();
}

absl::Status Store::CreateConsumer(absl::string_view name, const ConsumerStart& start) {
  REPOTXN_RETURN_IF_ERROR(CheckConsumerName(name));
  const bool is_replicated = start.is_replicated && impl_->shared() != nullptr;
  if (!start.from && !is_replicated) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_lost,
                             impl_->feed().table()->CreateIfPresumedLost(name, /*is_replicated=*/false, impl_->root().clock()->Now()));
    if (is_lost) return absl::OkStatus();
  }
  if (impl_->shared() != nullptr) return impl_->shared()->CreateConsumer(name, start);
  return impl_->feed().CreateConsumer(name, start);
}
absl::Status Store::JoinConsumer(absl::string_view name, absl::string_view group) {
  REPOTXN_RETURN_IF_ERROR(CheckConsumerName(name));
  REPOTXN_RETURN_IF_ERROR(CheckConsumerName(group));
  if (impl_->shared() != nullptr) return impl_->shared()->JoinConsumer(name, group);
  const absl::Status created = CreateConsumer(name, {});
  return absl::IsAlreadyExists(created) ? absl::OkStatus() : created;
}
absl::Status Store::ClaimConsumer(absl::string_view name, absl::Duration lease) {
  if (lease <= absl::ZeroDuration()) return absl::InvalidArgumentError("invalid lease: expected a positive duration");
  REPOTXN_RETURN_IF_ERROR(impl_->root().CheckNotClosed());
  return impl_->claims() == nullptr ? absl::OkStatus() : impl_->claims()->Claim(name, lease);
}
void Store::ReleaseConsumer(absl::string_view name) {
  if (impl_->claims() != nullptr) impl_->claims()->Release(name);
}
std::vector<ConsumerInfo> Store::ListConsumers() const { return impl_->feed().ListConsumers(); }
absl::StatusOr<std::vector<ConsumedEntry>> Store::NextEntries(absl::string_view name, const NextOptions& options) {
  if (impl_->shared() != nullptr) REPOTXN_RETURN_IF_ERROR(impl_->shared()->PrepareRead(name));
  if (impl_->claims() == nullptr) return impl_->feed().NextEntries(name, options);
  impl_->claims()->Note(name, ReaderPace::Event::kWaitBegins);
  auto entries = impl_->feed().NextEntries(name, options);
  impl_->claims()->Note(name, ReaderPace::Event::kWaitEnds);
  if (entries.ok() && !entries->empty()) impl_->claims()->Note(name, ReaderPace::Event::kReceives);
  return entries;
}
absl::Status Store::AcknowledgeEntries(absl::string_view name, wal::Lsn lsn) {
  REPOTXN_RETURN_IF_ERROR(impl_->feed().AcknowledgeEntries(name, lsn));
  if (impl_->claims() != nullptr) impl_->claims()->Note(name, ReaderPace::Event::kAcknowledges);
  if (impl_->shared() != nullptr) impl_->shared()->Wake();
  return absl::OkStatus();
}
absl::Status Store::DropConsumer(absl::string_view name) {
  // Without its hold, a backup or the archive would lose entries that it has yet to copy.
  if (IsLogHoldName(name)) return absl::NotFoundError("no such consumer");
  if (impl_->root().space()->is_full()) impl_->root().space()->PrepareToFree();
  return impl_->shared() != nullptr ? impl_->shared()->DropConsumer(name) : impl_->feed().DropConsumer(name);
}
absl::Status Store::InterruptConsumer(absl::string_view name) { return impl_->feed().InterruptConsumer(name); }

absl::StatusOr<VerifyReport> Store::Verify(const VerifyOptions& options) {
  std::optional<RepositoryId> only;
  if (options.repository) {
    REPOTXN_ASSIGN_OR_RETURN(only, impl_->state().IdOf(*options.repository));
  }
  verify::OpenStoreVerifier verifier(options, this, &impl_->root(), &impl_->state(),
                                     &impl_->applier(), impl_->pipeline().log());
  return verifier.Run(only,
                      [this] { return wal::LowWaterMark(impl_->feed().table()->positions()).lsn; });
}

absl::StatusOr<ScrubReport> Store::Scrub(const ScrubRequest& request) {
  if (!request.repository) return impl_->scrub().Run(std::nullopt, request);
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, impl_->state().IdOf(*request.repository));
  return impl_->scrub().Run(id, request);
}

absl::StatusOr<RepositoryScrub> Store::ScrubStatus(const RepositoryPath& path) {
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, impl_->state().IdOf(path));
  return impl_->scrub().StatusOf(id);
}

ScrubOverview Store::ScrubStatus() { return impl_->scrub().Overview(); }

void Store::SuspectDamage(const RepositoryPath& path) {
  if (const auto id = impl_->state().IdOf(path); id.ok()) impl_->scrub().Suspect(*id);
}

void Store::NoteFetched(const RepositoryPath& path) {
  if (!impl_->root().CheckNotClosed().ok()) return;
  const auto id = impl_->state().IdOf(path);
  if (!id.ok()) return;
  impl_->scrub().Offer(*id);
  // A fetch that was answered in process or from a cache has taken no snapshot directory.
  const ScopedSnapshot snapshot(impl_->state().registry());
  const auto live = impl_->state().StateOf(*id, snapshot.lsn());
  if (live.ok()) impl_->maintenance().housekeeper.NoteRead(live->get());
}

absl::StatusOr<ReconcileReport> Store::Reconcile(const ReconcileOptions& options) {
  return impl_->maintenance().checker.Reconcile(options);
}

absl::Status Store::PurgeRepository(const RepositoryId& id) { return impl_->maintenance().purger.PurgeNow(id); }

absl::StatusOr<std::vector<RepositoryInfo>> Store::ListDeletedRepositories(const ReadOptions& options) {
  REPOTXN_RETURN_IF_ERROR(CatchUpAsAsked(*this, options));
  REPOTXN_ASSIGN_OR_RETURN(const std::unique_ptr<Transaction> reader, Begin(LocalReading()));
  return impl_->state().ListDeleted(reader->snapshot_lsn());
}

absl::StatusOr<AdoptionReport> Store::Adopt(absl::string_view source, const RepositoryPath& path,
                                            const AdoptOptions& options) {
  return impl_->maintenance().importer.Adopt(source, path, options);
}
absl::StatusOr<std::vector<AdoptionReport>> Store::AdoptTree(absl::string_view root, absl::string_view prefix,
                                                             const AdoptOptions& options) {
  return impl_->maintenance().importer.AdoptTree(root, prefix, options);
}
Imports* Store::imports() { return &impl_->maintenance().imports; }

// In a cluster, a follower that cannot log the entry of this call stops until it is restarted.
absl::Status Store::Unadopt(const RepositoryId& id, absl::string_view target) {
  return impl_->maintenance().importer.Unadopt(id, target);
}

}  // namespace repotxn::txn
