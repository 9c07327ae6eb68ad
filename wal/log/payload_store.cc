#include "wal/log/payload_store.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/base/checksum.h"
#include "storage/base/errno_status.h"
#include "storage/fs/file_digest.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "wal/log/payload_journal.h"

namespace repotxn::wal {
namespace {

using storage::StorePath;

// Keeps recovery from bringing back a payload that is being removed. Space must be freed even on a full disk.
void RevokeRemoved(PayloadJournal* journal, const TransactionId& id) {
  if (journal == nullptr) return;
  // What comes back is removed again, and a retry revokes it anew.
  const absl::Status revoked = journal->Revoke(id, std::nullopt);
  if (!revoked.ok()) storage::LogWarning(absl::StrCat("cannot note removed payload in the journal: ", revoked.message()));
}

StorePath DirectoryOf(const StorePath& root, const TransactionId& id) {
  const std::string hex = id.ToHex();
  return root / hex;
}

// `take` gets the bytes.
absl::StatusOr<PayloadFile> Digest(const storage::ReadableFile& file, absl::FunctionRef<void(absl::string_view)> take) {
  REPOTXN_ASSIGN_OR_RETURN(storage::FileDigest digest, storage::ReadThrough(file, [take](absl::string_view bytes) {
                             take(bytes);
                             return absl::OkStatus();
                           }));
  PayloadFile result;
  result.size = digest.size;
  result.sha256 = std::move(digest.sha256);
  return result;
}

// `keep` gets the bytes when it is not null, all of them only of a file that has at most `keep_max`.
absl::StatusOr<PayloadFile> Digest(storage::FileSystem& file_system, const StorePath& path, std::string* keep,
                                   int64_t keep_max = INT64_MAX) {
  REPOTXN_ASSIGN_OR_RETURN(const std::unique_ptr<storage::ReadableFile> file,
                           file_system.OpenForRead(path));
  return Digest(*file, [keep, keep_max](absl::string_view bytes) {
    const bool is_kept = keep != nullptr && static_cast<int64_t>(keep->size() + bytes.size()) <= keep_max;
    if (is_kept) keep->append(bytes.data(), bytes.size());
  });
}

absl::Status Compare(const PayloadFile& found, const PayloadFile& expected) {
  if (found.size == expected.size && found.sha256 == expected.sha256) return absl::OkStatus();
  return absl::DataLossError("payload file does not match the size or digest in its log entry");
}

}  // namespace

StorePath PayloadPath(const StorePath& root, const TransactionId& id, uint32_t index) {
  const std::string name = absl::StrCat(index);
  return DirectoryOf(root, id) / name;
}

StorePath StagedPayload::Directory() const { return DirectoryOf(root_, id_); }

StorePath StagedPayload::path(const PayloadFile& file) const {
  return PayloadPath(root_, id_, file.index);
}

int64_t StagedPayload::JournalRoom() const {
  return journal_ == nullptr ? 0 : kJournaledPayloadBytesMax - std::ssize(unsealed_content_);
}

absl::Status StagedPayload::Reopen() {
  if (state_ == State::kSealed) state_ = State::kOpen;
  return state_ == State::kOpen ? absl::OkStatus()
                                : absl::FailedPreconditionError("payload is not open");
}

absl::Status StagedPayload::MakeDirectory() {
  REPOTXN_RETURN_IF_ERROR(Reopen());
  REPOTXN_RETURN_IF_ERROR(file_system_->MakeDirectory(Directory()));
  has_directory_ = true;
  return absl::OkStatus();
}

absl::StatusOr<PayloadFile> StagedPayload::AddInline(absl::string_view content) {
  REPOTXN_DCHECK(FitsInline(std::ssize(content)) && journal_ == nullptr);
  REPOTXN_RETURN_IF_ERROR(Reopen());
  inline_bytes_left_ -= std::ssize(content);
  files_.push_back({static_cast<uint32_t>(files_.size()), std::ssize(content), storage::Sha256(content), std::string(content)});
  return files_.back();
}

absl::StatusOr<PayloadFile> StagedPayload::AddBytes(absl::string_view content) {
  REPOTXN_RETURN_IF_ERROR(Reopen());
  PayloadFile file;
  file.index = static_cast<uint32_t>(files_.size());
  file.size = static_cast<int64_t>(content.size());
  file.sha256 = storage::Sha256(content);
  REPOTXN_ASSIGN_OR_RETURN(
      const std::unique_ptr<storage::WritableFile> out,
      file_system_->OpenForWrite(path(file), storage::OpenMode::kCreateTruncate,
                                 kPayloadPermissions));
  absl::Status written = out->Append(content);
  written.Update(out->Close());
  if (!written.ok()) {
    // The file is read-only, so the next one could not take its name.
    written.Update(file_system_->Remove(path(file)));
    return written;
  }
  if (file.size <= JournalRoom()) absl::StrAppend(&unsealed_content_, content);
  files_.push_back(file);
  return file;
}

absl::StatusOr<PayloadFile> StagedPayload::AddLinked(const StorePath& source) {
  REPOTXN_RETURN_IF_ERROR(Reopen());
  PayloadFile file;
  file.index = static_cast<uint32_t>(files_.size());
  const StorePath target = PayloadPath(root_, id_, file.index);
  REPOTXN_RETURN_IF_ERROR(file_system_->Link(source, target));
  std::string content;
  absl::StatusOr<PayloadFile> digest = Digest(*file_system_, target, &content, std::max(inline_bytes_left_, JournalRoom()));
  if (!digest.ok()) {
    // The name must be free again for the next file.
    IgnoreBecause(file_system_->Remove(target), "the error of reading is the one to report");
    return digest.status();
  }
  file.size = digest->size;
  file.sha256 = std::move(digest->sha256);
  if (file.size <= JournalRoom()) unsealed_content_ += content;
  if (file.size <= inline_bytes_left_) {
    file.inline_bytes = std::move(content);
    inline_bytes_left_ -= file.size;
  }
  files_.push_back(file);
  return file;
}

absl::Status StagedPayload::SealFiles() {
  const auto added = absl::MakeConstSpan(files_).subspan(synced_files_);
  const std::string content = std::exchange(unsealed_content_, {});
  int64_t bytes = 0;
  for (const PayloadFile& file : added) bytes += file.size;
  if (journal_ != nullptr && !added.empty() && bytes == std::ssize(content) && journal_->is_open()) {
    groups_.push_back(journal_->Add(id_, added, content));
    synced_files_ = files_.size();
    return absl::OkStatus();
  }
  std::vector<StorePath> unsynced;
  for (const PayloadFile& file : added) {
    if (!file.is_inline()) unsynced.push_back(path(file));
  }
  if (unsynced.empty()) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(file_system_->SyncFiles(unsynced));
  synced_files_ = files_.size();
  REPOTXN_RETURN_IF_ERROR(file_system_->SyncDirectory(Directory()));
  REPOTXN_RETURN_IF_ERROR(file_system_->SyncDirectory(root_));
  return journal_ == nullptr ? absl::OkStatus() : journal_->Revoke(id_, added);
}

absl::Status StagedPayload::AwaitJournal() {
  for (const auto& group : groups_) REPOTXN_RETURN_IF_ERROR(journal_->Await(*group));
  return absl::OkStatus();
}

absl::Status StagedPayload::Seal() {
  if (state_ == State::kSealed) return absl::OkStatus();
  if (state_ != State::kOpen) return absl::FailedPreconditionError("payload is not open");
  const absl::Status sealed = files_.empty() ? absl::OkStatus() : SealFiles();
  state_ = sealed.ok() ? State::kSealed : State::kFailed;
  return sealed;
}

absl::Status StagedPayload::Discard() {
  if (state_ == State::kDiscarded) return absl::OkStatus();
  state_ = State::kDiscarded;
  if (!has_directory_) return absl::OkStatus();
  RevokeRemoved(journal_, id_);
  // After a commit the small files have gone to their places, and the directory is empty.
  absl::Status removed = file_system_->RemoveDirectory(Directory());
  return storage::HasVanished(removed) ? storage::RemoveTree(*file_system_, Directory()) : removed;
}

absl::Status PayloadStore::Initialize() {
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*file_system_, root_));
  return file_system_->SyncDirectory(root_.Parent());
}

std::unique_ptr<StagedPayload> PayloadStore::Begin(const TransactionId& id) {
  return std::unique_ptr<StagedPayload>(new StagedPayload(file_system_, root_, id, inline_bytes_max_, journal()));
}

absl::StatusOr<std::vector<TransactionId>> PayloadStore::List() {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<storage::DirectoryEntry> entries,
                           file_system_->List(root_));
  std::vector<TransactionId> ids;
  for (const storage::DirectoryEntry& entry : entries) {
    if (entry.kind != storage::FileKind::kDirectory) continue;
    const absl::StatusOr<TransactionId> id = TransactionId::FromHex(entry.name);
    if (id.ok() && id->ToHex() == entry.name) ids.push_back(*id);
  }
  std::sort(ids.begin(), ids.end());
  return ids;
}

absl::Status PayloadStore::Remove(const TransactionId& id) {
  RevokeRemoved(journal(), id);
  return storage::RemoveTree(*file_system_, DirectoryOf(root_, id));
}

absl::Status PayloadStore::Restore(const TransactionId& id, const PayloadFile& file) {
  REPOTXN_DCHECK(file.is_inline());
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*file_system_, DirectoryOf(root_, id)));
  const StorePath restored = PayloadPath(root_, id, file.index);
  if (absl::Status removed = file_system_->Remove(restored); !removed.ok() && !absl::IsNotFound(removed)) return removed;
  return storage::WriteFile(*file_system_, restored, file.inline_bytes, kPayloadPermissions);
}

absl::StatusOr<std::string> PayloadStore::Read(const TransactionId& id, const PayloadFile& file) {
  const StorePath path = PayloadPath(root_, id, file.index);
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, file_system_->Stat(path));
  if (info.size != file.size) return Compare(PayloadFile{}, file);
  std::string bytes;
  bytes.reserve(static_cast<size_t>(info.size));
  REPOTXN_ASSIGN_OR_RETURN(const PayloadFile found, Digest(*file_system_, path, &bytes));
  REPOTXN_RETURN_IF_ERROR(Compare(found, file));
  return bytes;
}

absl::StatusOr<DecodedEntry> PayloadStore::Decode(const EntryHeader& header, absl::string_view bytes) {
  const absl::string_view parts = bytes.substr(kEntryHeaderBytes);
  const absl::string_view dropped = parts.substr(header.body_bytes);
  if (!header.body_is_payload) return DecodeEntry(header, parts.substr(0, header.body_bytes), dropped);
  PayloadFile file;
  file.index = header.payload_index;
  file.size = header.payload_size;
  file.sha256 = std::string(reinterpret_cast<const char*>(header.body_sha256.data()),
                            header.body_sha256.size());
  REPOTXN_ASSIGN_OR_RETURN(const std::string body, Read(header.transaction_id, file));
  return DecodeEntry(header, body, dropped);
}

absl::Status PayloadStore::SyncAndVerify(const StorePath& path, const PayloadFile& file,
                                         absl::FunctionRef<void()> on_read) {
  REPOTXN_RETURN_IF_ERROR(file_system_->SyncFile(path));
  REPOTXN_ASSIGN_OR_RETURN(const std::unique_ptr<storage::ReadableFile> found,
                           file_system_->OpenPastCache(path));
  REPOTXN_ASSIGN_OR_RETURN(const PayloadFile digest,
                           Digest(*found, [on_read](absl::string_view) { on_read(); }));
  return Compare(digest, file);
}

}  // namespace repotxn::wal
