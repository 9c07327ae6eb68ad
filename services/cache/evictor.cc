#include "services/cache/evictor.h"

#include <algorithm>
#include <limits>
#include <optional>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "services/cache/bundle_transfer.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/packs/marker_sync.h"
#include "txn/state/file_hold.h"
#include "txn/state/usability.h"

namespace repotxn::txn::cache {
namespace {

constexpr absl::Duration kRoomPoll = absl::Milliseconds(100);
// How long a download waits for others to end, before it exceeds the cache size, or gives up.
constexpr absl::Duration kCacheRoomPatience = absl::Seconds(2);
constexpr absl::Duration kDiskRoomPatience = absl::Seconds(30);
// The bucket may refuse all objects, and one round must not try the whole cache then.
constexpr int kRefusedEvictionsMax = 16;
constexpr int64_t kLastFreeBytes = 4 << 20;
constexpr int64_t kNoCacheLimit = std::numeric_limits<int64_t>::max();

bool NeedsPacksOnDisk(CommittedState& state, const HoldsByScope& holds, const RepositoryId& id) {
  const FileRemoval eviction{FileRemoval::Kind::kEviction, id};
  if (holds.Prevent(eviction) && !REPOTXN_PLANT("cache.evict_held")) return true;
  // A conversion of refs peels tags after its transaction has ended, so this comes second.
  const auto open = state.FindState(id);
  return open != nullptr && open->RefFormatChangedAfter(open->materialized_lsn());
}

}  // namespace

void Evictor::Doubt(const std::string& object) {
  const storage::MutexLock lock(&mutex_);
  doubted_.insert(object);
}

bool Evictor::IsDoubted(const std::string& object) {
  const storage::MutexLock lock(&mutex_);
  return doubted_.contains(object);
}

absl::Status Evictor::KeepConfirmed(const RepositoryId& id, Holdings* holdings,
                                    const storage::CancellationToken& cancel) {
  Bundles candidates = std::exchange(holdings->uploaded, {});
  REPOTXN_ASSIGN_OR_RETURN(const Attachment attachment, records_->ReadAttached());
  std::erase_if(candidates, [holdings](const auto& each) {
    return !holdings->Names(each.second) || holdings->local[each.first].bytes == 0;
  });
  if (candidates.empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto listed, bucket_->ListOf(attachment, id, cancel));
  absl::Status first_failure;
  for (const auto& [stem, bundle] : candidates) {
    // Derived files may differ between nodes.
    const auto drop = [](size_t, absl::string_view) { return absl::OkStatus(); };
    if (!IsPackStem(stem) && !ReadChecked(bundle, FromDisk(&records_->files(), id), drop).ok())
      continue;
    const StoreBucket::Proof proof{.reads_all = IsDoubted(bundle.object),
                                   .tell_owner = [&] { hooks_.suspect(id); }};
    const absl::Status status = REPOTXN_PLANT("cache.evict_unconfirmed")
                                    ? absl::OkStatus()
                                    : bucket_->Prove(id, bundle, listed, proof, cancel);
    if (status.ok()) holdings->uploaded.emplace(stem, bundle);
    if (IsFaultOfObject(status)) {
      // No snapshot is held, so the pack may have been removed and its object deleted meanwhile.
      REPOTXN_ASSIGN_OR_RETURN(const Bundles now, records_->ReadUploaded(id));
      if (!now.contains(stem) || now.at(stem).object != bundle.object) continue;
      REPOTXN_RETURN_IF_ERROR(bucket_->CheckIsOurs(cancel));
      hooks_.suspect(id);
      const std::string text = absl::StrCat("the bucket's copy of ", stem, " ", status.message());
      first_failure.Update(IsRefusedObject(status)
                               ? RefusedObjectError(text)
                               : absl::UnavailableError(text + ", and has to be uploaded again"));
    } else {
      REPOTXN_RETURN_IF_ERROR(status);
    }
  }
  return first_failure;
}

absl::StatusOr<int64_t> Evictor::RemoveFiles(RepositoryState* state, const Holdings& confirmed) {
  const RepositoryId& id = state->id();
  // An entry that adds a removed pack again waits for the latch, so the files are not its own.
  const storage::MutexLock latch(state->latch());
  const ScopedSnapshot snapshot(records_->state().registry());
  REPOTXN_RETURN_IF_ERROR(state->CheckNotPurged());
  REPOTXN_RETURN_IF_ERROR(records_->ReadAttached(snapshot.lsn()).status());
  REPOTXN_ASSIGN_OR_RETURN(Holdings now, records_->ReadHoldings(id, snapshot.lsn()));
  // The work that a repository owes may need its objects.
  if (state->packs().changed() > snapshot.lsn() ||
      !CheckUsable(records_->state(), *state, RepositoryUse::kWriteDirectory, snapshot.lsn()).ok())
    return absl::AbortedError("the repository is being written");
  const SnapshotRegistry& registry = *records_->state().registry();
  if (NeedsPacksOnDisk(records_->state(), HoldsByScope(registry.HoldsOn(id)), id))
    return absl::AbortedError("the repository is in use");
  // A hold from before a link does not name the pool.
  REPOTXN_ASSIGN_OR_RETURN(const auto borrowers, records_->state().BorrowersOf(id, snapshot.lsn()));
  const HoldsByScope holds(borrowers.empty() ? std::vector<HoldTerms>() : registry.Holds());
  for (const RepositoryId& borrower : borrowers) {
    if (NeedsPacksOnDisk(records_->state(), holds, borrower))
      return absl::AbortedError("a repository that borrows from it is in use");
  }
  int64_t freed = 0;
  for (auto [stem, bundle] : confirmed.uploaded) {
    const Bundle* const recorded = now.Uploaded(stem);
    const LocalBundle& local = now.local[stem];
    if (recorded == nullptr || recorded->object != bundle.object || local.bytes == 0) continue;
    // After a crash the pack itself may be gone already.
    bundle.modified = local.info.size > 0 ? local.info.modified : records_->root().clock()->Now();
    const absl::Status marked = records_->files().Mark(id, bundle, &confirmed.local.at(stem).info);
    REPOTXN_RETURN_IF_ERROR(IsFailedMarkerSync(marked) ? materializer_->NoteSync(marked) : marked);
    REPOTXN_RETURN_IF_ERROR(records_->files().Evict(id, bundle));
    if (IsPackStem(stem)) records_->state().packs().Close(id, stem.substr(stem.rfind('/') + 1));
    freed += local.bytes;
    evicted_bytes_ += local.bytes;
  }
  return freed;
}

absl::StatusOr<int64_t> Evictor::Evict(const RepositoryId& id,
                                       const storage::CancellationToken& cancel) {
  if (materializer_->has_failed_sync())
    return absl::UnavailableError("sync of a materialized file failed");
  const absl::Cleanup close = [&, was_open = records_->state().repositories()->IsOpen(id)] {
    if (!was_open) records_->state().repositories()->CloseIfIdle(id);
  };
  REPOTXN_ASSIGN_OR_RETURN(const auto state, records_->Open(id));
  REPOTXN_ASSIGN_OR_RETURN(Holdings holdings, records_->ReadHoldings(id));
  const absl::Status unconfirmed = KeepConfirmed(id, &holdings, cancel);
  absl::StatusOr<int64_t> freed = 0;
  if (state != nullptr && !holdings.uploaded.empty()) {
    hooks_.before_eviction(id);
    // Until a checkpoint, the log has links to new packs, and a recovery would bring them back.
    // Without one, as on a full disk, the older packs are still worth evicting.
    if (holdings.inventory && holdings.inventory->lsn > checkpointer_->applied_lsn()) {
      const absl::Status checkpointed = checkpointer_->Checkpoint();
      if (!absl::IsResourceExhausted(checkpointed)) REPOTXN_RETURN_IF_ERROR(checkpointed);
    }
    if (!table_->BeginEviction(id)) return absl::AbortedError("the repository is in use");
    freed = RemoveFiles(state.get(), holdings);
    table_->EndEviction(id);
  }
  REPOTXN_RETURN_IF_ERROR(meter_->Measure(id));
  REPOTXN_RETURN_IF_ERROR(unconfirmed);
  return freed;
}

int64_t Evictor::FreeBytes(bool is_last_resort) {
  const StoreOptions& options = records_->root().options();
  const int64_t headroom = options.segment_bytes + options.reserve_bytes;
  return records_->files().FreeBytes().value_or(kNoCacheLimit) -
         (is_last_resort ? std::min(headroom / 8, kLastFreeBytes) : headroom);
}

bool Evictor::Fits(int64_t bytes) {
  const int64_t limit = records_->options().cache_bytes;
  const CacheTable::Totals totals = table_->totals();
  return limit == 0 || (totals.bytes + totals.reserved + bytes <= limit &&
                        totals.reserved + bytes <= FreeBytes());
}

absl::Status Evictor::MakeRoom(int64_t bytes, const storage::CancellationToken& cancel) {
  absl::Status first_failure;
  const absl::Time begun = records_->root().clock()->Now();
  int refusals = 0;
  while (!Fits(bytes) && records_->ReadAttached().ok()) {
    REPOTXN_RETURN_IF_ERROR(storage::WaitLimit{.cancellation = cancel}.Check());
    const std::optional<RepositoryId> id = table_->ChooseVictim(begun);
    if (!id) {
      hooks_.want_uploads();
      break;
    }
    const absl::StatusOr<int64_t> freed = Evict(*id, cancel);
    const bool was_busy = absl::IsAborted(freed.status());
    table_->PutOff(*id, freed.value_or(0) > 0
                            ? absl::InfinitePast()
                            : begun + (was_busy ? kRoomPoll : kFailedEvictionPause));
    if (freed.ok() || was_busy) continue;
    first_failure.Update({freed.status().code(),
                          absl::StrCat(records_->NameOf(*id), ": ", freed.status().message())});
    if (!bucket_->outage().ok()) break;
    if (IsRefusedObject(freed.status()) && ++refusals == kRefusedEvictionsMax) break;
  }
  return first_failure;
}

absl::Status Evictor::Reserve(int64_t bytes, const storage::CancellationToken& cancel) {
  const int64_t limit = records_->options().cache_bytes;
  const absl::Duration begun = storage::MonotonicNow();
  const auto no_room = [&] {
    return absl::UnavailableError(
        absl::StrCat("the disk has no room for ", bytes,
                     " bytes of packs, and nothing more can be evicted now"));
  };
  const auto exceeds_empty_disk = [&](bool is_last_resort) {
    const CacheTable::Totals totals = table_->totals();
    return meter_->has_passed() &&
           bytes - totals.bytes - totals.reserved > FreeBytes(is_last_resort);
  };
  if (exceeds_empty_disk(/*is_last_resort=*/true)) return no_room();
  while (true) {
    // An error of one repository must not keep another from its packs.
    absl::Status made = meter_->has_passed() && Fits(bytes) ? absl::OkStatus() : meter_->Advance();
    made.Update(MakeRoom(bytes, cancel));
    REPOTXN_RETURN_IF_ERROR(storage::WaitLimit{.cancellation = cancel}.Check());
    if (!made.ok()) REPOTXN_RETURN_IF_ERROR(bucket_->outage());
    const bool may_wait =
        limit > 0 && records_->root().options().background_thread && records_->ReadAttached().ok();
    const absl::Duration waited =
        may_wait ? storage::MonotonicNow() - begun : absl::InfiniteDuration();
    const bool may_exceed = bytes > limit || waited >= kCacheRoomPatience;
    // A push may use the log's headroom, and what it has stored must be able to come back.
    const bool is_last_resort = waited >= kDiskRoomPatience || exceeds_empty_disk(false);
    if (table_->Reserve(bytes, may_exceed ? kNoCacheLimit : limit, FreeBytes(is_last_resort)))
      return absl::OkStatus();
    if (waited >= kDiskRoomPatience) return no_room();
    table_->AwaitChange(kRoomPoll);
  }
}

}  // namespace repotxn::txn::cache
