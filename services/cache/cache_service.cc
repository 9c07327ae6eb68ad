#include "services/cache/cache_service.h"

#include <algorithm>
#include <functional>
#include <optional>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "storage/bucket/long_command.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/packs/marker_sync.h"
#include "txn/state/file_hold.h"

namespace repotxn::txn::cache {
namespace {

// Each attempt lists the packs of all repositories.
constexpr int kRoundsPerDetachmentRetry = 10;

// Makes the next hold look at the disk.
void DoubtIsWhole(CacheTable& table, const RepositoryId& id) {
  table.Hold({id}, std::nullopt);
  table.SetWhole(id, false);
  table.Release({id});
}

}  // namespace

CacheService::CacheService(StoreRoot* root, CommittedState* state, Materializer* materializer,
                           CommitPipeline* pipeline, Checkpointer* checkpointer,
                           RefPacker* ref_packer, ReplicaEngine* replica,
                           const Replication* replication, bool was_closed_cleanly)
    : materializer_(materializer),
      pipeline_(pipeline),
      records_(root, state, pipeline),
      tags_(&records_, ref_packer),
      peers_(&records_, checkpointer, replica, replication != nullptr ? replication->link : nullptr,
             {.suspect = [this](const RepositoryId& id) { keeper_.Suspect(id); },
              .fill = std::bind_front(&CacheService::BringAllBack, this),
              .grant = [this] { keeper_.Grant(); }}),
      evictor_(&records_, &bucket_, table_.get(), &meter_, checkpointer, materializer,
               {.before_eviction = std::bind_front(&TagPacker::Pack, &tags_),
                .suspect = std::bind_front(&CachePeers::Suspect, &peers_),
                .want_uploads =
                    [this] {
                      keeper_.Hurry();
                      bucket_worker_.Wake();
                    }}),
      keeper_(&records_, &bucket_, table_.get(), &meter_, &evictor_, &peers_,
              {replication != nullptr ? replication->sequencer : nullptr, was_closed_cleanly},
              std::bind_front(&TagPacker::Pack, &tags_)) {
  peers_.Start();
}

template <typename Call>
auto CacheService::Enter(const storage::CancellationToken& cancel, Call call)
    -> decltype(call(cancel)) {
  {
    const storage::MutexLock lock(&mutex_);
    if (closing_.stop_requested()) return absl::UnavailableError("store is closing");
    ++calls_;
  }
  const absl::Cleanup leave = [this] {
    const storage::MutexLock lock(&mutex_);
    --calls_;
    call_ended_.SignalAll();
  };
  StartIfInUse();
  storage::CancellationSource either;
  const auto stop = [&either] { either.request_stop(); };
  const std::stop_callback on_close(closing_.get_token(), stop), on_request(cancel, stop);
  auto result = call(either.get_token());
  if (!result.ok() && closing_.stop_requested()) return absl::UnavailableError("store is closing");
  return result;
}

void CacheService::RunLoop(storage::Worker& worker, absl::FunctionRef<absl::Status()> round) {
  const absl::Duration interval = records_.options().interval;
  absl::Duration log_at;
  do {
    const absl::Status status = round();
    if (status.ok() || closing_.stop_requested()) continue;
    if (storage::MonotonicNow() >= log_at) {
      log_at = storage::MonotonicNow() + absl::Minutes(1);
      storage::LogWarning(absl::StrCat("work on the bucket failed: ", status.message()));
    }
    // Wake-ups must not turn a failure into a busy loop.
    worker.Sleep(interval);
    worker.Wake();
  } while (worker.Wait(interval));
}

void CacheService::StartIfInUse() {
  if (!is_in_use()) return;
  if (!has_started_.exchange(true)) {
    records_.state().set_gate(this);
    materializer_->copy_views()->set_gate(this);
    has_gates_.store(true);
  }
  if (!records_.has_rounds() || !has_gates_.load()) return;
  // Each round of background work comes here, and starts those that have got no thread so far.
  disk_worker_.StartIfPossible([this] {
    RunLoop(disk_worker_, [this] {
      if (!meter_.has_passed()) disk_worker_.Wake();
      return TendDisk(/*is_paced=*/true, closing_.get_token());
    });
  });
  bucket_worker_.StartIfPossible([this] {
    // A cluster attaches its bucket only while all members are up, so its first owner must not wait
    // for the next round.
    while (peers_.is_cluster() && !records_.refusal().ok() &&
           records_.state().committed_lsn() == wal::Lsn::Zero()) {
      if (!bucket_worker_.Sleep(absl::Milliseconds(10))) return;
    }
    RunLoop(bucket_worker_, [this] {
      tags_.PackSettled();
      return keeper_.RunRound(/*is_paced=*/true, closing_.get_token());
    });
  });
  if (!peers_.is_cluster()) return;
  // A member that has restarted needs the claim before the next one stops, so this waits for no
  // transfer.
  grant_worker_.StartIfPossible([this] {
    while (grant_worker_.Sleep(records_.options().interval))
      keeper_.ShareGrant(closing_.get_token());
  });
}

void CacheService::Stop() {
  if (closing_.request_stop()) peers_.Stop();
  disk_worker_.Stop();
  bucket_worker_.Stop();
  grant_worker_.Stop();
  downloads_.Stop();
  const storage::MutexLock lock(&mutex_);
  while (calls_ > 0) call_ended_.Wait(&mutex_);
}

void CacheService::NoteEntry(const EntryEffects& effects, wal::Lsn lsn) {
  tags_.NoteEntry(effects);
  const int64_t added = meter_.NoteEntry(effects, lsn);
  const int64_t limit = records_.options().cache_bytes;
  // Large pushes could fill the disk within one pause.
  if (added > 0 && limit > 0 && (unmeasured_bytes_ += added) > limit / 16) disk_worker_.Wake();
}

absl::Status CacheService::TendDisk(bool is_paced, const storage::CancellationToken& cancel) {
  unmeasured_bytes_ = 0;
  absl::Status status = meter_.Advance();
  status.Update(FinishDetachment(is_paced, cancel));
  REPOTXN_RETURN_IF_ERROR(probe_.RunRound(is_paced, cancel));
  // A change of the ref format peels tags. The materializer must not wait for the bucket, so it has
  // set the repository aside.
  RepositoryTable* const repositories = records_.state().repositories();
  for (const auto& state : repositories->set_aside_count() > 0 ? repositories->All()
                                                               : decltype(repositories->All())()) {
    if (!IsEvicted(state->fault())) continue;
    const auto hold = records_.state().Hold(
        {state->id()}, {HoldOwner::kUpkeep, {PackUse::kUpkeep, {.cancellation = cancel}}});
    const storage::MutexLock latch(state->latch());
    status.Update(hold.ok() ? materializer_->MaterializeRepository(state.get(),
                                                                   records_.state().committed_lsn())
                            : hold.status());
  }
  const absl::Time begun = records_.root().clock()->Now();
  status.Update(evictor_.MakeRoom(0, cancel));
  const bool has_work_left = evictor_.IsOverfull() && table_->CanShrink();
  const storage::MutexLock lock(&mutex_);
  // A round without a failure proves nothing while the repository that has failed is left alone.
  if (!status.ok()) eviction_retry_at_ = records_.root().clock()->Now() + kFailedEvictionPause;
  if (!status.ok() || !has_work_left || begun >= eviction_retry_at_) eviction_failure_ = status;
  return status;
}

absl::Status CacheService::RunRound() {
  if (!is_in_use()) return absl::FailedPreconditionError("no bucket is attached");
  return Enter({}, [this](const storage::CancellationToken& cancel) {
    absl::Status status = meter_.MeasureAll(cancel);
    tags_.PackSettled();
    status.Update(keeper_.RunRound(/*is_paced=*/false, cancel));
    status.Update(TendDisk(/*is_paced=*/false, cancel));
    keeper_.ShareGrant(cancel);
    return status;
  });
}

CacheStatus CacheService::Status() {
  using State = CacheStatus::State;
  CacheStatus status;
  if (!is_in_use() || closing_.stop_requested()) return status;
  StartIfInUse();
  const auto attachment = records_.ReadAttachment();
  if (!attachment.ok()) status.problems.emplace_back(attachment.status().message());
  if (attachment.ok() && *attachment) {
    constexpr State kStates[] = {State::kAttached, State::kDetaching, State::kDetached};
    status.state = kStates[static_cast<size_t>((*attachment)->state)];
    status.prefix = (*attachment)->prefix();
  } else if (bucket_.is_configured()) {
    status.state = State::kAttaching;
  }
  bucket_.AddTo(&status);
  // The options may name another bucket than the one that has the prefix.
  if (!status.prefix.empty()) status.url = (*attachment)->url;
  if (status.state == State::kDetached) status.problems.clear();
  keeper_.AddTo(&status);
  // A store that runs no rounds has not measured anything.
  if (!records_.has_rounds()) {
    if (const absl::Status measured = meter_.MeasureAll(closing_.get_token()); !measured.ok())
      status.problems.emplace_back(measured.message());
  }
  const CacheTable::Totals totals = table_->totals();
  if (status.state == State::kNone && totals.stranded > 0) {
    status.problems.push_back(absl::StrCat("the store has no record of the bucket that holds ",
                                           totals.stranded,
                                           " of its packs: name it with --bucket"));
  }
  if (status.state == State::kDetached && totals.stranded > 0) {
    status.problems.push_back(absl::StrCat("the bucket is detached, and ", totals.stranded,
                                           " packs have yet to come from other nodes"));
  }
  status.is_measured = meter_.has_passed();
  status.cache_bytes_max = records_.options().cache_bytes;
  status.cached_bytes = totals.bytes;
  status.cached_repositories = totals.repositories;
  status.backlog_bytes =
      status.state == State::kDetached || status.state == State::kNone ? 0 : totals.backlog;
  status.waiting = downloads_.waiting();
  status.hits = hits_.load();
  status.misses = misses_.load();
  status.downloaded_bytes = downloader_.downloaded_bytes();
  status.evicted_bytes = evictor_.evicted_bytes();
  const storage::MutexLock lock(&mutex_);
  if (!eviction_failure_.ok() && status.state == State::kAttached && status.is_reachable)
    status.problems.push_back(absl::StrCat("cannot evict: ", eviction_failure_.message()));
  return status;
}

absl::StatusOr<std::vector<RepositoryId>> CacheService::ChainOf(const RepositoryPath& path) {
  CommittedState& state = records_.state();
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, state.IdOf(path));
  return state.ChainOf(id, ScopedSnapshot(state.registry()).lsn());
}

absl::StatusOr<bool> CacheService::IsCached(const RepositoryPath& path) {
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, ChainOf(path));
  if (!is_in_use()) return true;
  const absl::Status held = Hold(chain, {PackUse::kIfCached}).status();
  if (!IsEvicted(held)) REPOTXN_RETURN_IF_ERROR(held);
  return held.ok();
}

absl::StatusOr<PackHold> CacheService::Hold(const RepositoryPath& path, absl::Time deadline,
                                            const CacheControl& control) {
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, ChainOf(path));
  if (!is_in_use()) return nullptr;
  bool was_cached = true;
  FileHold hold(records_.state().registry(), chain,
                {HoldOwner::kReader, HoldStrength::kOnDisk, kCurrentFiles});
  auto pin = downloads_.Hold(chain,
                             {PackUse::kClient,
                              {records_.root().clock(), deadline, control.cancellation},
                              control.progress},
                             &was_cached);
  ++(was_cached ? hits_ : misses_);
  REPOTXN_RETURN_IF_ERROR(pin.status());
  hold.SetPin(*std::move(pin));
  return PackHold(std::move(hold).Share());
}

absl::StatusOr<PackHold> CacheService::Hold(absl::Span<const RepositoryId> ids,
                                            const PackRequest& request) {
  return downloads_.Hold(ids, request);
}

absl::StatusOr<int64_t> CacheService::Upload(const CacheControl& control) {
  REPOTXN_RETURN_IF_ERROR(pipeline_->CatchUp(control.cancellation));
  if (!is_in_use()) return absl::FailedPreconditionError("no bucket is attached");
  return Enter(control.cancellation, [&](const auto& cancel) {
    return keeper_.Upload({cancel, control.progress});
  });
}

absl::StatusOr<int64_t> CacheService::Evict(const RepositoryPath& path) {
  return Enter({}, [&](const storage::CancellationToken& cancel) -> absl::StatusOr<int64_t> {
    REPOTXN_ASSIGN_OR_RETURN(const auto chain, ChainOf(path));
    REPOTXN_RETURN_IF_ERROR(records_.ReadAttached().status());
    if (!was_in_use_at_open_)
      return absl::FailedPreconditionError(
          "this node was started before the bucket was attached: restart it first");
    int64_t sum = 0;
    for (const RepositoryId& id : chain) {
      const absl::StatusOr<int64_t> freed = evictor_.Evict(id, cancel);
      if (id == chain.front() || !absl::IsAborted(freed.status()))
        REPOTXN_RETURN_IF_ERROR(freed.status());
      sum += freed.value_or(0);
    }
    return sum;
  });
}

absl::Status CacheService::Attach() {
  REPOTXN_RETURN_IF_ERROR(pipeline_->CatchUp());
  return Enter({}, [this](const auto& cancel) {
    return keeper_.Ensure(BucketClaim::Want::kAttach, cancel);
  });
}

absl::Status CacheService::Claim() {
  REPOTXN_RETURN_IF_ERROR(pipeline_->CatchUp());
  return Enter({}, [this](const auto& cancel) {
    REPOTXN_RETURN_IF_ERROR(keeper_.Ensure(BucketClaim::Want::kSoleUse, cancel));
    keeper_.ShareGrant(cancel);
    return absl::OkStatus();
  });
}

absl::Status CacheService::Detach(const CacheControl& control) {
  REPOTXN_RETURN_IF_ERROR(pipeline_->CatchUp(control.cancellation));
  return Enter(control.cancellation, [&](const auto& cancel) {
    return keeper_.Detach({cancel, control.progress});
  });
}

absl::StatusOr<PackHold> CacheService::BringBack(const RepositoryId& id,
                                                 const storage::CancellationToken& cancel) {
  // A file that was lost beside its marker has to be noticed before the marker goes.
  DoubtIsWhole(*table_, id);
  REPOTXN_ASSIGN_OR_RETURN(PackHold hold, Hold({id}, {PackUse::kUpkeep, {.cancellation = cancel}}));
  REPOTXN_ASSIGN_OR_RETURN(const LocalBundles local, records_.files().ListBundles(id));
  for (const auto& [stem, each] : local) {
    if (!each.has_marker || each.is_evicted) continue;
    const absl::Status status = records_.files().Unmark(id, stem);
    REPOTXN_RETURN_IF_ERROR(IsFailedMarkerSync(status) ? materializer_->NoteSync(status) : status);
  }
  return hold;
}

absl::Status CacheService::CheckAllWouldFit(const storage::CancellationToken& cancel) {
  int64_t needed = 0;
  std::set<std::string> counted;  // Forks get links to one download of a shared object.
  const auto add = [&](const RepositoryId& id) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(LocalBundles local, records_.files().ListBundles(id));
    REPOTXN_ASSIGN_OR_RETURN(const Bundles uploaded, records_.ReadUploaded(id));
    for (const auto& [stem, bundle] : uploaded)
      needed += local[stem].is_evicted && counted.insert(bundle.object).second ? bundle.bytes() : 0;
    return storage::WaitLimit{.cancellation = cancel}.Check();
  };
  REPOTXN_RETURN_IF_ERROR(records_.VisitRepositories(add));
  const int64_t room = std::max<int64_t>(evictor_.FreeBytes(), 0);
  if (needed <= room) return absl::OkStatus();
  return absl::UnavailableError(absl::StrCat("the evicted packs need ", needed,
                                             " bytes, and the disk has room for ", room,
                                             " beside what the log needs"));
}

void CacheService::EvictFor(int64_t free_bytes, const storage::CancellationToken& cancel) {
  // The cache is not emptied in vain.
  if (records_.files().FreeBytes().value_or(0) + table_->totals().bytes < free_bytes) return;
  if (const absl::Status made = evictor_.MakeRoom(free_bytes, cancel); !made.ok())
    storage::LogInfo(absl::StrCat("cannot make room for housekeeping: ", made.message()));
}

absl::Status CacheService::BringAllBack(const CacheControl& control) {
  return Enter(control.cancellation, [&](const storage::CancellationToken& cancel) {
    REPOTXN_RETURN_IF_ERROR(CheckAllWouldFit(cancel));
    storage::Progress progress{"downloading repositories"};
    const int64_t before = downloader_.downloaded_bytes();
    return records_.VisitRepositories([&](const RepositoryId& id) {
      REPOTXN_RETURN_IF_ERROR(storage::WaitLimit{.cancellation = cancel}.Check());
      storage::ReportProgress(control.progress, progress);
      ++progress.done;
      // Other threads get the answers, so the bytes tell that the bucket has worked.
      const storage::LongCommand patient(downloader_.downloaded_bytes() > before);
      return BringBack(id, cancel).status();
    });
  });
}

absl::Status CacheService::FinishDetachment(bool is_paced,
                                            const storage::CancellationToken& cancel) {
  const bool is_detached = peers_.is_cluster() && bucket_.IsDetached();
  storage::Clock* const clock = records_.root().clock();
  {
    const storage::MutexLock lock(&mutex_);
    if (!is_detached) finish_detachment_at_ = absl::ZeroDuration();
    if (!is_detached || (is_paced && clock->Monotonic() < finish_detachment_at_))
      return absl::OkStatus();
  }
  // One repository that no node can provide must not hold up the others.
  absl::Status status;
  const absl::Status visited = records_.VisitRepositories([&](const RepositoryId& id) {
    if (bucket_.IsDetached()) status.Update(BringBack(id, cancel).status());
    return storage::WaitLimit{.cancellation = cancel}.Check();
  });
  status.Update(visited);
  const storage::MutexLock lock(&mutex_);
  finish_detachment_at_ =
      status.ok() ? absl::InfiniteDuration()
                  : clock->Monotonic() + kRoundsPerDetachmentRetry * records_.options().interval;
  return status;
}

absl::StatusOr<PackHold> CacheService::HoldForRelease(const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const auto attachment, records_.ReadAttachment());
  if (peers_.is_cluster() && attachment && attachment->state != Attachment::State::kDetached)
    return absl::FailedPreconditionError(
        "other nodes may have evicted the repository's packs: export and delete it instead");
  return Enter({}, [&](const auto& cancel) { return BringBack(id, cancel); });
}

absl::StatusOr<std::unique_ptr<storage::ReadableFile>> CacheService::Stream(
    const storage::StorePath& path) {
  return downloader_.Stream(path, closing_.get_token());
}

absl::StatusOr<PackGate::Checked> CacheService::CheckCopies(const RepositoryId& id, Check check,
                                                            const Pacer& pacer) {
  return Enter({},
               [&](const auto& cancel) { return keeper_.CheckCopies(id, check, pacer, cancel); });
}

std::vector<std::string> CacheService::Restore(const RepositoryId& id,
                                               const std::vector<FileDamage>& damage) {
  // A downloaded file that was lost looks evicted, and the next use has to download it again.
  DoubtIsWhole(*table_, id);
  if (damage.empty()) return {};
  // Another node may have the files, and must not wait for the bucket's retries.
  if (peers_.is_cluster() && !bucket_.outage().ok()) return {};
  return downloader_.Restore(id, damage, closing_.get_token());
}

absl::Status CacheService::Search(BucketSearch* search, bool deletes,
                                  const storage::CancellationToken& cancel) {
  if (!is_in_use()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto attachment, records_.ReadAttachment());
  if (!attachment) return absl::OkStatus();
  if (attachment->state == Attachment::State::kDetached) {
    search->other_prefixes.insert(absl::StrCat(attachment->url, "/", attachment->prefix()));
    return absl::OkStatus();
  }
  return Enter(cancel, [&](const auto& either) { return keeper_.Search(search, deletes, either); });
}

bool CacheService::IsMakingRoom() {
  if (!records_.has_rounds() || !evictor_.IsOverfull() || !bucket_.outage().ok() ||
      !keeper_.are_uploads_working() || !records_.ReadAttached().ok())
    return false;
  disk_worker_.Wake();
  return table_->CanShrink();
}

}  // namespace repotxn::txn::cache

namespace repotxn::txn {

absl::string_view CacheStateName(CacheStatus::State state) {
  constexpr absl::string_view kNames[] = {"none", "attaching", "attached", "detaching", "detached"};
  return kNames[static_cast<size_t>(state)];
}

}  // namespace repotxn::txn
