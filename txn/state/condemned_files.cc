#include "txn/state/condemned_files.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "objects/format/git_path.h"
#include "txn/format/layout.h"
#include "txn/state/usability.h"

namespace repotxn::txn {

void CondemnedFiles::Condemn(Pack pack) {
  const storage::StorePath file = layout::PackFile(pack.id, pack.name, objects::PathKind::kPack);
  const storage::MutexLock lock(&mutex_);
  if (const auto pardoned = pardoned_.find(file); pardoned != pardoned_.end()) {
    pardoned->second = true;
    return;
  }
  oldest_ = std::min(oldest_, pack.lsn);
  packs_.insert_or_assign(file, std::move(pack));
  size_.store(static_cast<int64_t>(packs_.size()));
}

bool CondemnedFiles::Contains(const storage::StorePath& file) const {
  if (size_.load() == 0) return false;
  const storage::MutexLock lock(&mutex_);
  return packs_.contains(file);
}

bool CondemnedFiles::Contains(const RepositoryId& id, absl::string_view name) const {
  return size_.load() > 0 && Contains(layout::PackFile(id, name, objects::PathKind::kPack));
}

void CondemnedFiles::SetOwesPacks(wal::Lsn entry, bool owes) {
  const storage::MutexLock lock(&mutex_);
  if (owes) {
    owing_.insert(entry);
  } else {
    owing_.erase(entry);
  }
}

absl::Status CondemnedFiles::CheckReplaced(const storage::StorePath& file) const {
  const storage::MutexLock lock(&mutex_);
  const auto pack = packs_.find(file);
  if (pack == packs_.end() || !owing_.contains(pack->second.lsn)) return absl::OkStatus();
  return MarkUnusable(Unusable::kDeferred,
                      absl::UnavailableError(absl::StrCat("repository is set aside: the packs that replace ",
                                                          pack->second.name, " have not been written")));
}

bool CondemnedFiles::PardonAhead(const RepositoryId& id, absl::string_view name) {
  const storage::StorePath file = layout::PackFile(id, name, objects::PathKind::kPack);
  const storage::MutexLock lock(&mutex_);
  if (packs_.contains(file)) return false;
  pardoned_.try_emplace(file, false);
  return true;
}

bool CondemnedFiles::Pardon(const RepositoryId& id, absl::string_view name) {
  const storage::StorePath file = layout::PackFile(id, name, objects::PathKind::kPack);
  const storage::MutexLock lock(&mutex_);
  const bool was_condemned = packs_.erase(file) > 0;
  pardoned_[file] |= was_condemned;
  size_.store(static_cast<int64_t>(packs_.size()));
  return was_condemned;
}

bool CondemnedFiles::Settle(const RepositoryId& id, absl::string_view name) {
  const storage::StorePath file = layout::PackFile(id, name, objects::PathKind::kPack);
  const storage::MutexLock lock(&mutex_);
  bool was_condemned = packs_.erase(file) > 0;
  if (const auto pardoned = pardoned_.find(file); pardoned != pardoned_.end()) {
    was_condemned |= pardoned->second;
    pardoned_.erase(pardoned);
  }
  size_.store(static_cast<int64_t>(packs_.size()));
  return was_condemned;
}

wal::Lsn CondemnedFiles::RemovalOf(const RepositoryId& id, absl::string_view name) const {
  if (size_.load() == 0) return wal::Lsn::Zero();
  return RemovalOf(layout::PackFile(id, name, objects::PathKind::kPack));
}

wal::Lsn CondemnedFiles::RemovalOf(const storage::StorePath& file) const {
  const storage::MutexLock lock(&mutex_);
  const auto found = packs_.find(file);
  return found == packs_.end() ? wal::Lsn::Zero() : found->second.lsn;
}

bool CondemnedFiles::HasRemovedUpTo(const RepositoryId& id, wal::Lsn lsn) const {
  if (size_.load() == 0) return false;
  const storage::MutexLock lock(&mutex_);
  return std::any_of(packs_.begin(), packs_.end(),
                     [&](const auto& entry) { return entry.second.id == id && entry.second.lsn <= lsn; });
}

std::vector<CondemnedFiles::Pack> CondemnedFiles::RemovedUpTo(wal::Lsn lsn) const {
  std::vector<Pack> packs;
  if (size_.load() == 0) return packs;
  {
    const storage::MutexLock lock(&mutex_);
    if (lsn < oldest_) return packs;
    oldest_ = wal::Lsn::Max();
    for (const auto& [file, pack] : packs_) {
      oldest_ = std::min(oldest_, pack.lsn);
      if (pack.lsn <= lsn) packs.push_back(pack);
    }
  }
  std::sort(packs.begin(), packs.end(), [](const Pack& a, const Pack& b) { return a.lsn < b.lsn; });
  return packs;
}

void CondemnedFiles::NoteFilesGone(const RepositoryId& id, absl::string_view name) {
  const storage::StorePath file = layout::PackFile(id, name, objects::PathKind::kPack);
  const storage::MutexLock lock(&mutex_);
  if (const auto found = packs_.find(file); found != packs_.end()) found->second.has_files = false;
}

void CondemnedFiles::Forget(const RepositoryId& id, absl::string_view name) {
  const storage::MutexLock lock(&mutex_);
  packs_.erase(layout::PackFile(id, name, objects::PathKind::kPack));
  size_.store(static_cast<int64_t>(packs_.size()));
}

bool CondemnedFiles::IsGoneFor(const storage::StorePath& file, wal::Lsn snapshot, wal::Lsn merged) const {
  const storage::MutexLock lock(&mutex_);
  const auto found = packs_.find(file);
  if (found == packs_.end()) return false;
  const Pack& pack = found->second;
  return pack.lsn <= snapshot || (pack.lsn <= merged && pack.redundant_since <= snapshot);
}

void CondemnedFiles::NoteUnlinking(const Pack& pack) {
  const storage::MutexLock lock(&mutex_);
  Pack& newest = unlinked_[pack.id];
  if (pack.lsn > newest.lsn) newest = pack;
}

std::string CondemnedFiles::UnlinkedAfter(const RepositoryId& id, wal::Lsn snapshot) const {
  const storage::MutexLock lock(&mutex_);
  const auto found = unlinked_.find(id);
  return found != unlinked_.end() && found->second.lsn > snapshot ? found->second.name : "";
}

void CondemnedFiles::NoteKeptInChain(const Pack& pack) {
  const storage::MutexLock lock(&mutex_);
  undecided_[pack.id].push_back(pack);
}

void CondemnedFiles::NoteRelinked(const RepositoryId& id, wal::Lsn lsn) {
  const storage::MutexLock lock(&mutex_);
  relinked_[id] = lsn;
}

std::vector<RepositoryId> CondemnedFiles::Undecided() const {
  const storage::MutexLock lock(&mutex_);
  std::vector<RepositoryId> ids;
  ids.reserve(undecided_.size());
  for (const auto& [id, packs] : undecided_) ids.push_back(id);
  return ids;
}

void CondemnedFiles::Decide(const RepositoryId& id, wal::Lsn at, const std::vector<RepositoryId>& chain) {
  const storage::MutexLock lock(&mutex_);
  wal::Lsn since = chain.empty() ? wal::Lsn::Max() : wal::Lsn();
  for (const RepositoryId& each : chain) {
    if (const auto found = relinked_.find(each); found != relinked_.end()) since = std::max(since, found->second);
  }
  std::vector<Pack>& waiting = undecided_[id];
  for (const Pack& pack : waiting) {
    const auto found = packs_.find(layout::PackFile(id, pack.name, objects::PathKind::kPack));
    if (pack.lsn <= at && found != packs_.end() && found->second.lsn == pack.lsn) found->second.redundant_since = since;
  }
  std::erase_if(waiting, [at](const Pack& pack) { return pack.lsn <= at; });
  if (waiting.empty()) undecided_.erase(id);
}

void CondemnedFiles::ForgetChangesUpTo(wal::Lsn oldest_snapshot) {
  const storage::MutexLock lock(&mutex_);
  absl::erase_if(unlinked_, [&](const auto& entry) { return entry.second.lsn <= oldest_snapshot; });
  absl::erase_if(relinked_, [&](const auto& entry) { return entry.second <= oldest_snapshot; });
}

}  // namespace repotxn::txn
