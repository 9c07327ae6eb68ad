#include "protocol/fetch/bitmap_memo.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "storage/base/check.h"
#include "storage/base/thread.h"
#include "storage/clock.h"

namespace repotxn::protocol {
namespace {

constexpr int64_t kBitmapMemoBytesMax = 192 << 20;
constexpr size_t kBitmapMemoSlotsMax = 512;

// Damage and I/O errors may pass, so they are not remembered.
bool IsNeverLoadable(const absl::Status& status) {
  return absl::IsOutOfRange(status) || absl::IsUnimplemented(status);
}

}  // namespace

BitmapMemo::Slot& BitmapMemo::SlotOf(const storage::StorePath& bitmap) {
  const storage::StorePath directory = bitmap.Parent();
  if (slots_.size() >= kBitmapMemoSlotsMax && !slots_.contains(directory)) {
    const auto earnings = [now = storage::MonotonicNow()](const auto& each) {
      return each.second.ledger.Earnings(now);
    };
    slots_.erase(std::min_element(slots_.begin(), slots_.end(), [&](const auto& a, const auto& b) {
      return earnings(a) < earnings(b);
    }));
  }
  Slot& slot = slots_[directory];
  // A new bitmap has to earn its load again, or frequent index writes would cause as many loads.
  if (slot.name != bitmap.Name()) slot = {std::string(bitmap.Name())};
  return slot;
}

bool BitmapMemo::MakeRoom(const TableStanding& candidate) {
  const absl::Duration now = storage::MonotonicNow();
  std::vector<Slot*> loaded;
  std::vector<TableStanding> standings;
  for (auto& [directory, slot] : slots_) {
    if (slot.packs == nullptr) continue;
    loaded.push_back(&slot);
    standings.push_back({slot.packs->memory_bytes(), slot.ledger.Earnings(now)});
  }
  const auto dropped = ChooseTablesToDrop(standings, candidate, kBitmapMemoBytesMax);
  if (!dropped) return false;
  for (const size_t i : *dropped) *loaded[i] = {loaded[i]->name, loaded[i]->cost};
  return true;
}

BitmapMemo::Found BitmapMemo::Get(const Demand& demand) {
  const objects::ObjectLookup& lookup = *demand.lookup;
  const auto bitmap = objects::BitmappedPacks::Find(lookup).value_or(std::nullopt);
  if (!bitmap) return {};
  const absl::Duration now = storage::MonotonicNow();
  absl::StatusOr<objects::BitmappedPacks::Cost> cost;
  {
    const storage::MutexLock lock(&mutex_);
    Slot& slot = SlotOf(*bitmap);
    if (slot.packs != nullptr) slot.ledger.NoteHit(demand.kind, now);
    if (slot.packs != nullptr || slot.is_unusable) return {slot.packs, true};
    if (slot.cost) cost = *slot.cost;
  }
  if (!cost.ok())
    cost = objects::BitmappedPacks::Estimate(*lookup.file_system(), *bitmap, lookup.format());
  std::jthread finished;  // It is joined after the mutex is released.
  {
    const storage::MutexLock lock(&mutex_);
    Slot& slot = SlotOf(*bitmap);
    slot.is_unusable |= IsNeverLoadable(cost.status());
    if (cost.ok()) slot.cost = *cost;
    if (!cost.ok() || slot.packs != nullptr || is_loading_) return {slot.packs, true};
    // Git would take longer for this one request than the load does.
    if (demand.is_whole_clone && cost->is_scattered)
      slot.ledger.NoteMiss(demand.kind, 2 * cost->time, now);
    const TableLedger::Load load = slot.ledger.Decide(demand.kind, cost->time, now);
    if (load == TableLedger::Load::kNotYet ||
        (load == TableLedger::Load::kInBackground && demand.files == nullptr) ||
        !MakeRoom({cost->memory_bytes, slot.ledger.Earnings(now)})) {
      return {nullptr, true};
    }
    is_loading_ = true;
    if (load == TableLedger::Load::kInBackground) {
      finished = std::move(loader_);
      const auto load_it = [this, path = *bitmap, demand](const std::stop_token& stop) {
        Load(path, *demand.lookup, stop);
      };
      // A later request tries again to get a thread.
      is_loading_ = storage::StartThread(&loader_, load_it).ok();
      return {nullptr, true};
    }
  }
  return {Load(*bitmap, lookup, {}), true};
}

std::shared_ptr<const objects::BitmappedPacks> BitmapMemo::Load(
    const storage::StorePath& bitmap, const objects::ObjectLookup& lookup,
    const storage::CancellationToken& stop) {
  const auto loaded = objects::BitmappedPacks::Load(*lookup.file_system(), bitmap, lookup.format(),
                                                    kBitmapMemoBytesMax, stop);
  const storage::MutexLock lock(&mutex_);
  REPOTXN_DCHECK(is_loading_);
  is_loading_ = false;
  const auto slot = slots_.find(bitmap.Parent());
  if (slot != slots_.end() && slot->second.name == bitmap.Name()) {
    slot->second.is_unusable = IsNeverLoadable(loaded.status());
    slot->second.packs = loaded.value_or(nullptr);
    // A load that has failed has used up the earnings too.
    if (!loaded.ok()) slot->second.ledger = {};
  }
  return loaded.value_or(nullptr);
}

void BitmapMemo::Charge(const Demand& demand, absl::Duration cost) {
  const auto bitmap = objects::BitmappedPacks::Find(*demand.lookup).value_or(std::nullopt);
  if (!bitmap) return;
  const storage::MutexLock lock(&mutex_);
  Slot& slot = SlotOf(*bitmap);
  // If the table is there and the request went to Git all the same, it has saved nothing.
  if (slot.packs == nullptr) slot.ledger.NoteMiss(demand.kind, cost, storage::MonotonicNow());
}

}  // namespace repotxn::protocol
