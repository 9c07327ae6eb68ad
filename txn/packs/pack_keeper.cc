#include "txn/packs/pack_keeper.h"

#include <algorithm>
#include <set>
#include <tuple>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/base/status_payload.h"
#include "storage/fs/directory_scope.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/packs/waiting_file_system.h"
#include "wal/log/payload_store.h"

namespace repotxn::txn {
namespace {

constexpr int64_t kDiskBlockBytes = 4096;
constexpr int64_t kFilesOfPack = kWaitingFiles.size();
// Another program may take the room between its release and the write.
constexpr int kWriteAttemptsMax = 3;

int64_t InWholeBlocks(int64_t bytes) {
  return (bytes + kDiskBlockBytes - 1) / kDiskBlockBytes * kDiskBlockBytes;
}

int64_t BytesOnDisk(const WaitingPack& pack) {
  int64_t bytes = 0;
  for (const std::string& content : pack.contents) bytes += InWholeBlocks(std::ssize(content));
  return bytes;
}

storage::StorePath TemporaryOf(const WaitingPack& pack) {
  return layout::Staging() / absl::StrCat("waiting-", pack.number);
}

void SortByAge(PackKeeper::Packs* packs) {
  std::ranges::sort(*packs, {}, [](const auto& pack) { return std::tie(pack->first, pack->name); });
}

// The cause may have a code such as kNotFound, which a reader would take for an answer.
absl::Status AsFailureToWrite(const WaitingPack& pack, const absl::Status& cause) {
  const std::string message =
      absl::StrCat("cannot write the committed ", pack.name, " of repository ", pack.id.ToHex(),
                   ": ", cause.message());
  if (!absl::IsResourceExhausted(cause)) return absl::UnavailableError(message);
  return storage::WithPayloadsOf(absl::ResourceExhaustedError(message), cause);
}

}  // namespace

class PackKeeper::Share {
 public:
  Share(std::shared_ptr<Totals> totals, int64_t bytes)
      : totals_(std::move(totals)),
        bytes_(bytes),
        sum_{totals_->bytes.fetch_add(bytes) + bytes,
             totals_->files.fetch_add(kFilesOfPack) + kFilesOfPack} {}
  ~Share() {
    totals_->bytes.fetch_sub(bytes_);
    totals_->files.fetch_sub(kFilesOfPack);
  }
  Share(const Share&) = delete;
  Share& operator=(const Share&) = delete;

  // The totals with this share.
  PackRoom::Size sum() const { return sum_; }

 private:
  const std::shared_ptr<Totals> totals_;
  const int64_t bytes_;
  const PackRoom::Size sum_;
};

PackKeeper::PackKeeper(storage::FileSystem* disk, DiskSpace* space, Leftovers* leftovers,
                       int64_t bytes_max, bool holds_room)
    : disk_(disk),
      with_waiting_(std::make_unique<WaitingFileSystem>(disk, this)),
      space_(space),
      leftovers_(leftovers),
      bytes_max_(bytes_max),
      holds_room_(holds_room),
      room_(disk) {}

PackKeeper::Claim PackKeeper::TryClaim(absl::Span<const int64_t> sizes, bool needs_disk_space) {
  REPOTXN_DCHECK(sizes.size() == kWaitingFiles.size());
  // A commit that writes its files itself notices a repository that cannot take them.
  if (has_failure() || !space_->has_plenty()) return nullptr;
  int64_t bytes = 0;
  for (const int64_t size : sizes) bytes += InWholeBlocks(size);
  auto claim = std::make_shared<const Share>(claimed_, bytes);
  if (claim->sum().bytes > bytes_max_) return nullptr;
  if (needs_disk_space && holds_room_ && !room_.Cover(claim->sum()).ok()) return nullptr;
  return claim;
}

bool PackKeeper::Add(std::shared_ptr<WaitingPack> pack) {
  REPOTXN_DCHECK(pack->sources.empty() || pack->sources.size() == kWaitingFiles.size());
  const storage::MutexLock lock(&mutex_);
  Repository& repository = repositories_[pack->id];
  if (!repository.packs.emplace(pack->name, pack).second) return false;
  pack->number = added_++;
  // A merge brings nothing new, and must not put off the writing.
  if (pack->first > repository.newest) repository.idle_since = pack->added_at;
  repository.newest = std::max(repository.newest, pack->last);
  claimed_->bytes.fetch_add(BytesOnDisk(*pack));
  claimed_->files.fetch_add(kFilesOfPack);
  count_.fetch_add(1);
  return true;
}

bool PackKeeper::IsOnlyInMemory(const RepositoryId& id, absl::string_view name) const {
  const std::shared_ptr<WaitingPack> pack = Find(id, name);
  if (pack == nullptr) return false;
  const storage::MutexLock lock(&mutex_);
  return !pack->has_left.load() && !pack->is_being_written && pack->wanted == 0;
}

absl::Status PackKeeper::WriteOut(absl::Span<const RepositoryId> ids) {
  return WriteWanted(ids, /*persists=*/true);
}

absl::Status PackKeeper::Settle(const RepositoryId& id) {
  return WriteWanted({id}, /*persists=*/false);
}

absl::Status PackKeeper::WriteOutWithPools(const RepositoryId& id) {
  if (empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> chain, surroundings_.chain_of(id));
  return WriteOut(chain);
}

absl::Status PackKeeper::WriteOutAll() {
  absl::Status status;
  for (const RepositoryId& id : ListByIdleness()) status.Update(WriteOutWithPools(id));
  return status;
}

absl::Status PackKeeper::WriteOutBefore(const RepositoryId& id, wal::Lsn last,
                                        absl::FunctionRef<bool(const WaitingPack&)> is_replaced) {
  if (empty() || REPOTXN_PLANT("txn.overtake_waiting_packs")) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(std::vector<RepositoryId> pools, surroundings_.chain_of(id));
  std::erase(pools, id);
  REPOTXN_RETURN_IF_ERROR(WriteOut(pools));
  // A merge may replace a pack before its turn, and the next list has the result.
  for (bool is_done = false; !is_done;) {
    is_done = true;
    Packs packs = PacksOf(id);
    SortByAge(&packs);
    for (const std::shared_ptr<WaitingPack>& pack : packs) {
      if (pack->first > last) break;
      if (is_replaced(*pack)) continue;
      is_done = false;
      last = std::max(last, pack->last);
      REPOTXN_RETURN_IF_ERROR(WritePersistently(pack));
    }
  }
  return absl::OkStatus();
}

absl::Status PackKeeper::WriteOutBeforeChanges(const EntryEffects& effects) {
  if (empty() || REPOTXN_PLANT("waiting.change_before_packs")) return absl::OkStatus();
  std::set<RepositoryId> ids;
  for (const wal::ReplaceDerived& derived : effects.derived) ids.insert(derived.id);
  for (const ChangedAlternates& changed : effects.alternates) {
    ids.insert(changed.id);
    ids.insert(changed.alternates.begin(), changed.alternates.end());
  }
  for (const RepositoryId& id : ids) REPOTXN_RETURN_IF_ERROR(WriteOutWithPools(id));
  return absl::OkStatus();
}

absl::Status PackKeeper::WriteOutBeforeDeletion(const RepositoryId& id, wal::Lsn removed) {
  // A merge has put all objects into one pack, which is on the disk already.
  if (removed.value() > repacked_at_.load() || REPOTXN_PLANT("txn.delete_before_waiting_packs"))
    return absl::OkStatus();
  return WriteOutWithPools(id);
}

absl::Status PackKeeper::WriteOutWhatIsDue(absl::Duration now) {
  if (!space_->has_plenty()) {
    REPOTXN_RETURN_IF_ERROR(WriteOutAll());
    if (bytes() == 0) room_.Clear();
  }
  if (has_failure()) return WriteOutAll();
  absl::Status status;
  for (const RepositoryId& id : ListByIdleness(now - kIdleBeforeWriting))
    status.Update(WriteOutWithPools(id));
  if (bytes() <= bytes_max_ / 4 * 3) return status;
  // The packs of a busy repository are the most likely to be merged soon.
  for (const RepositoryId& id : ListByIdleness()) {
    if (bytes() <= bytes_max_ / 2) break;
    status.Update(WriteOutWithPools(id));
  }
  return status;
}

std::vector<RepositoryId> PackKeeper::ListByIdleness(absl::Duration until) const {
  std::vector<std::pair<wal::Lsn, RepositoryId>> sorted;
  {
    const storage::MutexLock lock(&mutex_);
    for (const auto& [id, repository] : repositories_) {
      if (repository.idle_since <= until) sorted.emplace_back(repository.newest, id);
    }
  }
  std::ranges::sort(sorted);
  std::vector<RepositoryId> ids(sorted.size());
  std::ranges::transform(sorted, ids.begin(), [](const auto& each) { return each.second; });
  return ids;
}

absl::Status PackKeeper::WriteWanted(absl::Span<const RepositoryId> ids, bool persists) {
  if (empty()) return absl::OkStatus();
  Packs packs;
  {
    const storage::MutexLock lock(&mutex_);
    for (const RepositoryId& id : ids) {
      const auto repository = repositories_.find(id);
      if (repository == repositories_.end()) continue;
      for (const auto& [name, pack] : repository->second.packs) ++packs.emplace_back(pack)->wanted;
    }
  }
  if (packs.empty()) return absl::OkStatus();
  SortByAge(&packs);
  absl::Status status;
  {
    const storage::DirectoryScope directories;
    for (size_t i = 0; i < packs.size() && status.ok(); ++i)
      status = persists ? WritePersistently(packs[i]) : WriteOnce(packs[i]);
  }
  const storage::MutexLock lock(&mutex_);
  for (const std::shared_ptr<WaitingPack>& pack : packs) --pack->wanted;
  changed_.SignalAll();
  return status;
}

absl::Status PackKeeper::WritePersistently(const std::shared_ptr<WaitingPack>& pack) {
  if (pack->has_left.load()) return absl::OkStatus();
  const PackRoom::Size size{BytesOnDisk(*pack), kFilesOfPack};
  // The little that is free then is for reads, deletions and the metadata store.
  const bool is_first = !pack->was_reported.load();
  if (is_first && !space_->has_plenty()) room_.GiveUp(size);
  absl::Status status = WriteOnce(pack);
  for (int attempt = 1; attempt < kWriteAttemptsMax && storage::IsOutOfSpace(status); ++attempt) {
    // A pack that fails for good must not use up the room of all others.
    if (is_first) room_.GiveUp(size);
    if (attempt + 1 == kWriteAttemptsMax) space_->NoteFailure(status);
    status = WriteOnce(pack);
  }
  if (!status.ok() && !storage::IsOutOfSpace(status) && surroundings_.make_directory(pack->id).ok())
    status = WriteOnce(pack);
  if (!status.ok() && !pack->was_reported.exchange(true)) storage::LogError(status.message());
  return status;
}

absl::Status PackKeeper::WriteOnce(const std::shared_ptr<WaitingPack>& pack) {
  bool may_have_files = false;
  {
    const storage::MutexLock lock(&mutex_);
    while (pack->is_being_written) changed_.Wait(&mutex_);
    if (pack->has_left.load()) return absl::OkStatus();
    pack->is_being_written = true;
    may_have_files = pack->may_have_files;
  }
  const absl::Status written = WriteFiles(*pack, may_have_files);
  {
    const storage::MutexLock lock(&mutex_);
    pack->is_being_written = false;
    changed_.SignalAll();
    if (!written.ok()) {
      pack->may_have_files = true;
      if (pack->failure.ok()) failures_.fetch_add(1);
      return pack->failure = AsFailureToWrite(*pack, written);
    }
    Erase(*pack);
  }
  REPOTXN_PROBE("waiting.written");
  surroundings_.on_written(pack->id, pack->name);
  return absl::OkStatus();
}

absl::Status PackKeeper::WriteFiles(const WaitingPack& pack, bool may_have_files) {
  const storage::StorePath temporary = TemporaryOf(pack);
  // A failed attempt may have been unable to remove it.
  if (may_have_files) REPOTXN_RETURN_IF_ERROR(storage::UnlessNotFound(disk_->Remove(temporary)));
  for (size_t file = 0; file < kWaitingFiles.size(); ++file) {
    const storage::StorePath target = layout::PackFile(pack.id, pack.name, kWaitingFiles[file]);
    // A rename costs as much as the file, and nobody looks at a pack before its index is there.
    if (!may_have_files && kWaitingFiles[file] != objects::PathKind::kPackIndex) {
      absl::Status created = CreateFile(pack, file, target);
      if (created.ok()) continue;
      if (!absl::IsAlreadyExists(created)) return created;
    }
    absl::Status status = CreateFile(pack, file, temporary);
    if (status.ok()) status = disk_->Rename(temporary, target);
    // Renaming one link of a file to another leaves both.
    if (!status.ok() || !pack.sources.empty())
      status.Update(storage::UnlessNotFound(disk_->Remove(temporary)));
    REPOTXN_RETURN_IF_ERROR(status);
  }
  if (!may_have_files) return absl::OkStatus();
  // The objects of a cruft pack of this name are new again.
  return storage::UnlessNotFound(
      disk_->Remove(layout::PackFile(pack.id, pack.name, objects::PathKind::kCruftTimes)));
}

absl::Status PackKeeper::CreateFile(const WaitingPack& pack, size_t file,
                                    const storage::StorePath& path) {
  if (pack.sources.empty() || !disk_->Link(pack.sources[file], path).ok()) {
    REPOTXN_ASSIGN_OR_RETURN(
        const auto opened,
        disk_->OpenForWrite(path, storage::OpenMode::kCreateNew, wal::kPayloadPermissions));
    REPOTXN_RETURN_IF_ERROR(opened->Append(pack.contents[file]));
    REPOTXN_RETURN_IF_ERROR(opened->Close());
  }
  return disk_->SetModified(path, pack.modified);
}

void PackKeeper::Drop(const RepositoryId& id, absl::string_view name) {
  const std::shared_ptr<WaitingPack> pack = Find(id, name);
  // Whoever wants it on the disk may not know of the pack that has its objects now.
  if (pack != nullptr) Forget(*pack, /*spares_wanted=*/true);
}

void PackKeeper::DropAllOf(const RepositoryId& id) {
  for (const std::shared_ptr<WaitingPack>& pack : PacksOf(id))
    Forget(*pack, /*spares_wanted=*/false);
}

void PackKeeper::DropAll() {
  for (const RepositoryId& id : ListByIdleness()) DropAllOf(id);
}

void PackKeeper::Forget(WaitingPack& pack, bool spares_wanted) {
  {
    const storage::MutexLock lock(&mutex_);
    while (!pack.has_left.load() && (pack.is_being_written || (spares_wanted && pack.wanted > 0)))
      changed_.Wait(&mutex_);
    if (pack.has_left.load()) return;
    Erase(pack);
    if (pack.failure.ok()) return;
  }
  // No further attempt will remove what the last one has left.
  RemoveTemporary(*disk_, TemporaryOf(pack), leftovers_);
}

void PackKeeper::Erase(WaitingPack& pack) {
  const auto repository = repositories_.find(pack.id);
  REPOTXN_DCHECK(repository != repositories_.end() && !pack.is_being_written);
  [[maybe_unused]] const size_t erased = repository->second.packs.erase(pack.name);
  REPOTXN_DCHECK(erased == 1);
  if (repository->second.packs.empty()) repositories_.erase(repository);
  pack.has_left.store(true);
  if (!pack.failure.ok()) failures_.fetch_sub(1);
  claimed_->bytes.fetch_sub(BytesOnDisk(pack));
  claimed_->files.fetch_sub(kFilesOfPack);
  count_.fetch_sub(1);
}

std::shared_ptr<WaitingPack> PackKeeper::Find(const RepositoryId& id,
                                              absl::string_view name) const {
  if (empty()) return nullptr;
  const storage::MutexLock lock(&mutex_);
  const auto repository = repositories_.find(id);
  if (repository == repositories_.end()) return nullptr;
  const auto pack = repository->second.packs.find(name);
  return pack == repository->second.packs.end() ? nullptr : pack->second;
}

bool PackKeeper::IsWrittenOut(const RepositoryId& id) const {
  if (empty()) return true;
  const storage::MutexLock lock(&mutex_);
  return !repositories_.contains(id);
}

wal::Lsn PackKeeper::WrittenUpTo() const {
  wal::Lsn written = wal::Lsn::Max();
  if (empty()) return written;
  const storage::MutexLock lock(&mutex_);
  for (const auto& [id, repository] : repositories_) {
    for (const auto& [name, pack] : repository.packs)
      written = std::min(written, wal::Lsn(pack->first.value() - 1));
  }
  return written;
}

std::map<RepositoryId, absl::Status> PackKeeper::Failures() const {
  std::map<RepositoryId, absl::Status> failures;
  if (!has_failure()) return failures;
  const storage::MutexLock lock(&mutex_);
  for (const auto& [id, repository] : repositories_) {
    for (const auto& [name, pack] : repository.packs) {
      if (!pack->failure.ok()) failures.emplace(id, pack->failure);
    }
  }
  return failures;
}

PackKeeper::Packs PackKeeper::PacksOf(const RepositoryId& id) const {
  Packs packs;
  const storage::MutexLock lock(&mutex_);
  if (const auto repository = repositories_.find(id); repository != repositories_.end()) {
    packs.reserve(repository->second.packs.size());
    for (const auto& [name, pack] : repository->second.packs) packs.push_back(pack);
  }
  return packs;
}

}  // namespace repotxn::txn
