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

}  // namespace repotxn::protocol
