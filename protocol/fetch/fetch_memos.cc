#include "protocol/fetch/fetch_memos.h"

#include <utility>

namespace repotxn::protocol {
namespace {

// About 10 MiB.
constexpr size_t kMemoizedCommitsMax = 56'000;
constexpr size_t kMemoizedParentsMax = 16;

constexpr size_t kMemoEntryGenerationBytes = 32 << 20;
// Approximates the bookkeeping of a remembered object.
constexpr size_t kMemoEntryOverheadBytes = 288;
constexpr int64_t kBitmapMemoBytesMax = 192 << 20;
constexpr size_t kBitmapMemoSlotsMax = 512;

}  // namespace

std::optional<CommitMemo::Entry> CommitMemo::Find(const ObjectId& oid) {
  const storage::MutexLock lock(&mutex_);
  const auto it = entries_.find(oid);
  if (it == entries_.end()) return std::nullopt;
  return it->second;
}

void CommitMemo::Add(const ObjectId& oid, const Entry& entry) {
  if (entry.parents.size() > kMemoizedParentsMax) return;
  const storage::MutexLock lock(&mutex_);
  if (entries_.size() >= kMemoizedCommitsMax) entries_.clear();
  entries_.emplace(oid, entry);
}

void EntryMemo::Keep(const Key& key, const Pointer& object) {
  const size_t bytes = object->compressed.size() + kMemoEntryOverheadBytes;
  if (recent_bytes_ + bytes > kMemoEntryGenerationBytes) {
    older_ = std::exchange(recent_, {});
    recent_bytes_ = 0;
  }
  if (recent_.emplace(key, object).second) recent_bytes_ += bytes;
}

EntryMemo::Pointer EntryMemo::Find(const Key& key) {
  const storage::MutexLock lock(&mutex_);
  if (const auto it = recent_.find(key); it != recent_.end()) return it->second;
  const auto it = older_.find(key);
  if (it == older_.end()) return nullptr;
  Pointer object = it->second;
  Keep(key, object);
  return object;
}

EntryMemo::Pointer EntryMemo::Add(const Key& key, Object object) {
  object.compressed.shrink_to_fit();
  Pointer kept = std::make_shared<Object>(std::move(object));
  const storage::MutexLock lock(&mutex_);
  Keep(key, kept);
  return kept;
}

void EntryMemo::Clear() {
  const storage::MutexLock lock(&mutex_);
  recent_.clear();
  older_.clear();
  recent_bytes_ = 0;
}

BitmapMemo::Slot& BitmapMemo::Use(const storage::StorePath& bitmap) {
  Slot& slot = slots_[bitmap.Parent()];
  if (slot.name != bitmap.Name()) slot = {std::string(bitmap.Name())};
  slot.last_use = ++uses_;
  return slot;
}

void BitmapMemo::Shrink() {
  while (true) {
    int64_t bytes = 0;
    auto oldest = slots_.begin();
    for (auto it = slots_.begin(); it != slots_.end(); ++it) {
      if (it->second.packs != nullptr) bytes += it->second.packs->memory_bytes();
      if (it->second.last_use < oldest->second.last_use) oldest = it;
    }
    if (bytes <= kBitmapMemoBytesMax && slots_.size() <= kBitmapMemoSlotsMax) return;
    slots_.erase(oldest);
  }
}

std::shared_ptr<const objects::BitmappedPacks> BitmapMemo::Get(const objects::ObjectLookup& lookup,
                                                               Demand demand) {
  const auto bitmap = objects::BitmappedPacks::Find(lookup).value_or(std::nullopt);
  if (!bitmap) return nullptr;
  {
    const storage::MutexLock lock(&mutex_);
    if (slots_.size() > kBitmapMemoSlotsMax) Shrink();
    Slot& slot = Use(*bitmap);
    if (slot.packs != nullptr || slot.is_unusable || is_loading_) return slot.packs;
    slot.demand += static_cast<int>(demand);
    if (slot.demand < static_cast<int>(Demand::kClone)) return nullptr;
    slot.demand = 0;
    is_loading_ = true;
  }
  const auto loaded = objects::BitmappedPacks::Load(*lookup.file_system(), *bitmap, lookup.format(),
                                                    kBitmapMemoBytesMax);
  const storage::MutexLock lock(&mutex_);
  is_loading_ = false;
  Slot& slot = Use(*bitmap);
  // Damage and I/O errors may pass, so they are not remembered.
  slot.is_unusable = absl::IsOutOfRange(loaded.status()) || absl::IsUnimplemented(loaded.status());
  slot.packs = loaded.value_or(nullptr);
  Shrink();
  return loaded.value_or(nullptr);
}

}  // namespace repotxn::protocol
