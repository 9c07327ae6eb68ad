#include "wal/log/payload_journal.h"

#include <algorithm>
#include <deque>
#include <set>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "wal/format/journaled_file.h"
#include "wal/log/payload_store.h"

namespace repotxn::wal {
namespace {

constexpr absl::string_view kJournalPrefix = "journal-";

storage::StorePath JournalPath(const storage::StorePath& root, uint64_t number) {
  return root / absl::StrCat(kJournalPrefix, number);
}

std::optional<uint64_t> JournalNumberOf(absl::string_view name) {
  uint64_t number = 0;
  if (!absl::ConsumePrefix(&name, kJournalPrefix) || !absl::SimpleAtoi(name, &number))
    return std::nullopt;
  return name == absl::StrCat(number) ? std::optional(number) : std::nullopt;
}

absl::StatusOr<std::set<uint64_t>> ListJournal(storage::FileSystem& fs,
                                               const storage::StorePath& root) {
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, storage::ListOrEmpty(fs, root));
  std::set<uint64_t> numbers;
  for (const storage::DirectoryEntry& entry : entries) {
    if (const auto number = JournalNumberOf(entry.name)) numbers.insert(*number);
  }
  return numbers;
}

// Whether a power cut can have left `found` of a file with `content`.
bool IsTornCopy(absl::string_view found, absl::string_view content) {
  return found.size() <= content.size() &&
         std::equal(found.begin(), found.end(), content.begin(),
                    [](char left, char written) { return left == written || left == '\0'; });
}

absl::Status RestoreJournaledFile(storage::FileSystem& fs, const storage::StorePath& path,
                                  absl::string_view content) {
  // After a failed writeback, the page cache has what the disk lacks.
  if (const auto file = fs.OpenPastCache(path); !absl::IsNotFound(file.status())) {
    REPOTXN_RETURN_IF_ERROR(file.status());
    std::string found(content.size() + 1, '\0');
    REPOTXN_ASSIGN_OR_RETURN(const size_t size, (*file)->ReadAt(0, absl::MakeSpan(found)));
    found.resize(size);
    if (found == content) return fs.SetPermissions(path, kPayloadPermissions);
    // Repairing it in place also repairs its link in a repository, whose entry the local log may
    // lack. Any other file is from an earlier attempt, and may be a link to a live pack.
    if (IsTornCopy(found, content)) {
      REPOTXN_RETURN_IF_ERROR(fs.SetPermissions(path, kPayloadPermissions | 0200));
      REPOTXN_RETURN_IF_ERROR(storage::WriteFile(fs, path, content));
      return fs.SetPermissions(path, kPayloadPermissions);
    }
    REPOTXN_RETURN_IF_ERROR(fs.Remove(path));
  }
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs, path.Parent()));
  return storage::WriteFile(fs, path, content, kPayloadPermissions);
}

}  // namespace

int64_t PayloadJournal::bytes() const {
  const storage::MutexLock lock(&mutex_);
  return written_ - deleted_;
}

absl::Status PayloadJournal::poison() const {
  const storage::MutexLock lock(&mutex_);
  return poison_;
}

std::shared_ptr<JournalGroup> PayloadJournal::Add(const TransactionId& id,
                                                  absl::Span<const PayloadFile> files,
                                                  absl::string_view content) {
  std::string records;
  for (const PayloadFile& file : files) {
    REPOTXN_DCHECK(file.size <= std::ssize(content));
    const auto size = static_cast<size_t>(file.size);
    AppendJournaledFile({id, file.index, content.substr(0, size)}, &records);
    content.remove_prefix(size);
  }
  REPOTXN_DCHECK(content.empty());
  const storage::MutexLock lock(&mutex_);
  waiting_->records += records;
  for (const PayloadFile& file : files)
    live_[{id, file.index}] = written_ + std::ssize(waiting_->records);
  return waiting_;
}

absl::Status PayloadJournal::Await(const JournalGroup& group) {
  std::shared_ptr<JournalGroup> led;
  std::string records;
  absl::Status status;
  {
    const storage::MutexLock lock(&mutex_);
    while (!group.outcome && (is_writing_ || is_checkpoint_waiting_)) changed_.Wait(&mutex_);
    if (group.outcome) return *group.outcome;
    REPOTXN_DCHECK(&group == waiting_.get());
    is_writing_ = true;
    led = std::exchange(waiting_, std::make_shared<JournalGroup>());
    records.swap(led->records);
    written_ += std::ssize(records);
    status = poison_;
  }
  if (status.ok()) status = Write(records);
  // Recovery would not read past what the failure has left.
  if (!status.ok()) file_ = nullptr;
  const storage::MutexLock lock(&mutex_);
  led->outcome = status;
  is_writing_ = false;
  changed_.SignalAll();
  return status;
}

absl::Status PayloadJournal::Write(absl::string_view records) {
  if (file_ == nullptr) {
    const storage::StorePath path = JournalPath(root_, ++last_number_);
    REPOTXN_ASSIGN_OR_RETURN(file_, fs_->OpenForWrite(path, storage::OpenMode::kCreateNew));
    REPOTXN_RETURN_IF_ERROR(SyncNames());
  }
  REPOTXN_RETURN_IF_ERROR(file_->Append(records));
  return REPOTXN_PLANT("wal.acknowledge_payload_before_sync") ? absl::OkStatus() : file_->Sync();
}

absl::Status PayloadJournal::SyncNames() {
  absl::Status synced = fs_->SyncDirectory(root_);
  const storage::MutexLock lock(&mutex_);
  if (storage::IsFailedSync(synced)) poison_.Update(synced);
  synced.Update(poison_);
  return synced;
}

absl::Status PayloadJournal::Revoke(const TransactionId& id,
                                    std::optional<absl::Span<const PayloadFile>> files) {
  std::vector<std::pair<FileKey, int64_t>> revoked;
  std::shared_ptr<JournalGroup> group;
  {
    const storage::MutexLock lock(&mutex_);
    for (auto it = live_.lower_bound({id, 0}); it != live_.end() && it->first.first == id; ++it) {
      const uint32_t index = it->first.second;
      if (files && std::ranges::count(*files, index, &PayloadFile::index) == 0) continue;
      AppendJournaledFile({id, index, std::nullopt}, &waiting_->records);
      revoked.emplace_back(*it);
      group = waiting_;
    }
  }
  if (group == nullptr) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(Await(*group));
  const storage::MutexLock lock(&mutex_);
  for (const auto& [key, position] : revoked) {
    // It may have been added again meanwhile.
    if (const auto it = live_.find(key); it != live_.end() && it->second == position)
      live_.erase(it);
  }
  return absl::OkStatus();
}

absl::Status PayloadJournal::Checkpoint(absl::FunctionRef<absl::Status()> sync_all) {
  std::unique_ptr<storage::WritableFile> ended;
  uint64_t last_number = 0;
  int64_t end = 0;
  bool is_empty = false;
  {
    const storage::MutexLock lock(&mutex_);
    is_checkpoint_waiting_ = true;
    while (is_writing_) changed_.Wait(&mutex_);
    is_checkpoint_waiting_ = false;
    changed_.SignalAll();
    ended = std::move(file_);
    last_number = last_number_;
    end = written_;
    is_empty = written_ == deleted_;
  }
  REPOTXN_RETURN_IF_ERROR(sync_all());
  if (is_empty) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const std::set<uint64_t> numbers, ListJournal(*fs_, root_));
  for (const uint64_t number : numbers) {
    if (number > last_number) break;
    REPOTXN_RETURN_IF_ERROR(fs_->Remove(JournalPath(root_, number)));
    // A file must not come back without the later ones, which may revoke its records.
    REPOTXN_RETURN_IF_ERROR(SyncNames());
  }
  const storage::MutexLock lock(&mutex_);
  REPOTXN_RETURN_IF_ERROR(poison_);
  deleted_ = end;
  std::erase_if(live_, [end](const auto& file) { return file.second <= end; });
  return absl::OkStatus();
}

bool IsJournalFileName(absl::string_view name) { return JournalNumberOf(name).has_value(); }

absl::Status ReplayPayloadJournal(storage::FileSystem& fs, const storage::StorePath& root) {
  REPOTXN_ASSIGN_OR_RETURN(const std::set<uint64_t> numbers, ListJournal(fs, root));
  if (numbers.empty()) return absl::OkStatus();
  // Reading past the cache would otherwise write out what a killed process left, file by file.
  REPOTXN_RETURN_IF_ERROR(fs.SyncAll());
  std::deque<std::string> journals;
  std::map<std::pair<TransactionId, uint32_t>, std::optional<absl::string_view>> files;
  for (const uint64_t number : numbers) {
    REPOTXN_ASSIGN_OR_RETURN(std::string bytes, storage::ReadFile(fs, JournalPath(root, number)));
    absl::string_view rest = journals.emplace_back(std::move(bytes));
    while (const auto record = ConsumeJournaledFile(&rest))
      files[{record->id, record->index}] = record->content;
  }
  for (const auto& [key, content] : files) {
    if (!content) continue;
    REPOTXN_RETURN_IF_ERROR(
        RestoreJournaledFile(fs, PayloadPath(root, key.first, key.second), *content));
  }
  REPOTXN_RETURN_IF_ERROR(fs.SyncAll());
  for (const uint64_t number : numbers) {
    REPOTXN_RETURN_IF_ERROR(fs.Remove(JournalPath(root, number)));
    REPOTXN_RETURN_IF_ERROR(fs.SyncDirectory(root));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::wal
