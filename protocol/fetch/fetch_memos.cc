#include "protocol/fetch/fetch_memos.h"

#include <utility>

#include "objects/format/object_hash.h"
#include "objects/format/whole_zlib.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

// About 10 MiB.
constexpr size_t kMemoizedCommitsMax = 56'000;
constexpr size_t kMemoizedParentsMax = 16;

constexpr size_t kWholeObjectGenerationBytes = 32 << 20;
// Approximates the bookkeeping of a remembered object.
constexpr size_t kWholeObjectOverheadBytes = 192;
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

void WholeObjectMemo::Keep(const ObjectId& oid, const Pointer& object) {
  const size_t bytes = object->compressed.size() + kWholeObjectOverheadBytes;
  if (recent_bytes_ + bytes > kWholeObjectGenerationBytes) {
    older_ = std::exchange(recent_, {});
    recent_bytes_ = 0;
  }
  if (recent_.emplace(oid, object).second) recent_bytes_ += bytes;
}

WholeObjectMemo::Pointer WholeObjectMemo::Find(const ObjectId& oid) {
  const storage::MutexLock lock(&mutex_);
  if (const auto it = recent_.find(oid); it != recent_.end()) return it->second;
  const auto it = older_.find(oid);
  if (it == older_.end()) return nullptr;
  Pointer object = it->second;
  Keep(oid, object);
  return object;
}

absl::StatusOr<WholeObjectMemo::Pointer> WholeObjectMemo::Get(
    const ObjectId& oid, absl::FunctionRef<absl::StatusOr<objects::ObjectContent>()> read) {
  if (Pointer known = Find(oid)) return known;
  REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectContent stored, read());
  // All repositories share the memo, so the damage of one must not get in.
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId found,
                           objects::HashObject(oid.format(), stored.type, stored.content));
  if (found != oid) return absl::DataLossError("an object does not match its id");
  auto object = std::make_shared<Object>(Object{stored.type, stored.content.size(), {}});
  if (!objects::AppendDeflated(stored.content, &object->compressed, objects::Effort::kUsual))
    return absl::ResourceExhaustedError("out of memory for a pack");
  object->compressed.shrink_to_fit();
  const storage::MutexLock lock(&mutex_);
  Keep(oid, object);
  return object;
}

void WholeObjectMemo::Clear() {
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
