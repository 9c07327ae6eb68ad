#include "services/cache/cache_meter.h"

#include <algorithm>

#include "absl/status/statusor.h"
#include "storage/base/checksum.h"
#include "storage/status_macros.h"
#include "txn/state/file_hold.h"

namespace repotxn::txn::cache {
namespace {

constexpr int kMeasuredAtOnce = 512;

// Equal stems in different partitions never get the same result.
uint64_t HashOfPack(wal::PartitionId partition, const std::string& stem) {
  return storage::Xxh3(stem) ^ partition;
}

}  // namespace

Usage UsageOf(const Holdings& holdings, absl::Duration settle_time) {
  Usage usage;
  bool is_evicted = false;
  for (const auto& [stem, local] : holdings.local) {
    usage.bytes += local.bytes;
    is_evicted |= local.is_evicted;
    if (IsPackStem(stem)) usage.written = std::max(usage.written, local.info.modified);
    if (holdings.Uploaded(stem) != nullptr) usage.evictable += local.bytes;
    if (!holdings.Awaits(stem)) continue;
    usage.backlog += local.bytes;
    if (holdings.IsStranded(stem)) ++usage.stranded;
    // The entry that logs an inventory has the repository measured again.
    usage.is_stuck = !holdings.inventory;
    if (holdings.inventory) usage.due = std::min(usage.due, local.info.modified + settle_time);
  }
  // A push through another node is no use of this node's copy.
  if (is_evicted) usage.written = absl::InfinitePast();
  for (const auto& [stem, bundle] : holdings.uploaded) {
    if (!holdings.Names(bundle)) usage.due = absl::InfinitePast();
  }
  return usage;
}

int64_t CacheMeter::NoteEntry(const EntryEffects& effects, wal::Lsn lsn) {
  int64_t added = 0;
  for (const wal::AddPack& pack : effects.packs) {
    const int64_t bytes = pack.pack.size + pack.index.size + pack.reverse_index.size;
    table_->NoteChanged(pack.id, lsn, bytes);
    added += bytes;
  }
  for (const wal::RemovePack& pack : effects.removed_packs) table_->NoteChanged(pack.id, lsn, 0);
  for (const RepositoryId& id : effects.purged) table_->NoteChanged(id, lsn, 0);
  for (const InventoryChange& change : effects.inventories) {
    if (change.start != InventoryChange::Start::kNone) table_->NoteChanged(change.id, lsn, 0);
  }
  // These include the derived files that the entry replaces.
  for (const auto& [row, value] : effects.keys) {
    if (const auto record = SplitBucketRow(row)) table_->NoteChanged(record->first, lsn, 0);
  }
  return added;
}

absl::Status CacheMeter::Measure(const RepositoryId& id) {
  const storage::MutexLock lock(&mutex_);
  // No entry tells when removed packs are unlinked, or when deferred work adds or completes packs.
  CommittedState& state = records_->state();
  const auto open = state.repositories()->IsOpen(id) ? state.FindState(id) : nullptr;
  const bool will_change =
      state.packs().HasRemovedUpTo(id, wal::Lsn::Max()) || (open != nullptr && !open->fault().ok());
  const absl::StatusOr<Holdings> holdings = records_->ReadHoldings(id);
  const auto is_owed = [&holdings](const auto& item) {
    return IsPackItem(item.first) && !holdings->local.contains(StemOfFile(item.first));
  };
  if (will_change || !holdings.ok() ||
      (holdings->inventory && std::ranges::any_of(holdings->inventory->items(), is_owed)))
    table_->NoteChanged(id, wal::Lsn::Zero(), 0);
  if (!holdings.ok()) unmeasured_.insert(id);
  REPOTXN_RETURN_IF_ERROR(holdings.status());
  unmeasured_.erase(id);
  NotePacks(id, *holdings);
  const absl::Duration settle_time = records_->options().settle_time;
  Usage usage = UsageOf(*holdings, settle_time);
  if (usage.due < absl::InfiniteFuture())
    usage.due =
        SettlingSince(usage.due - settle_time, records_->root().clock()->Now()) + settle_time;
  table_->SetUsage(id, usage);
  return absl::OkStatus();
}

void CacheMeter::NotePacks(const RepositoryId& id, const Holdings& holdings) {
  for (auto old = by_repository_.lower_bound({id, 0});
       old != by_repository_.end() && old->first == id; old = by_repository_.erase(old))
    by_pack_.erase({old->second, id});
  for (const auto& [stem, local] : holdings.local) {
    if (!IsPackStem(stem)) continue;
    const uint64_t pack = HashOfPack(holdings.partition, stem);
    by_pack_.emplace(pack, id);
    by_repository_.emplace(id, pack);
  }
}

absl::StatusOr<std::set<RepositoryId>> CacheMeter::TwinsOf(const RepositoryId& id,
                                                           const Bundle& bundle) {
  CommittedState& state = records_->state();
  REPOTXN_ASSIGN_OR_RETURN(auto twins, records_->HoldersOf(bundle.object));
  REPOTXN_ASSIGN_OR_RETURN(const auto row, state.RowOf(id, ScopedSnapshot(state.registry()).lsn()));
  if (row) {
    const uint64_t pack = HashOfPack(row->partition, bundle.stem());
    const storage::MutexLock lock(&mutex_);
    for (auto each = by_pack_.lower_bound({pack, {}});
         each != by_pack_.end() && each->first == pack; ++each)
      twins.insert(each->second);
    // A twin that is overlooked would leave a second copy in the bucket for good.
    for (const RepositoryId& other : unmeasured_) {
      REPOTXN_ASSIGN_OR_RETURN(const auto its,
                               state.RowOf(other, ScopedSnapshot(state.registry()).lsn()));
      if (its && its->partition == row->partition) twins.insert(other);
    }
  }
  twins.erase(id);
  return twins;
}

absl::Status CacheMeter::Advance() {
  const storage::MutexLock lock(&pass_mutex_);
  CommittedState& state = records_->state();
  if (!has_passed()) {
    REPOTXN_ASSIGN_OR_RETURN(
        const auto rows,
        state.rows()->Scan("r/", pass_after_, ScopedSnapshot(state.registry()).lsn(),
                           kMeasuredAtOnce));
    for (const Row& row : rows) {
      REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, RepositoryId::FromBytes(row.key.substr(2)));
      table_->NoteChanged(id, wal::Lsn::Zero(), 0);
    }
    pass_after_ = std::ssize(rows) < kMeasuredAtOnce ? "" : rows.back().key;
  }
  absl::Status status;
  for (const RepositoryId& id : table_->TakeChanged(state.committed_lsn()))
    status.Update(Measure(id));
  has_passed_.store(pass_after_.empty());
  return status;
}

absl::Status CacheMeter::MeasureAll(const storage::CancellationToken& cancel) {
  do {
    REPOTXN_RETURN_IF_ERROR(storage::WaitLimit{.cancellation = cancel}.Check());
    REPOTXN_RETURN_IF_ERROR(Advance());
  } while (!has_passed());
  return absl::OkStatus();
}

}  // namespace repotxn::txn::cache
