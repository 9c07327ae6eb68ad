#include "txn/apply/transaction_payload.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn {

TransactionPayload::~TransactionPayload() {
  if (!is_created_.load()) return;
  {
    const storage::MutexLock lock(&mutex_);
    for (const auto& [index, path] : temporaries_) RemoveTemporary(store_->file_system(), path, leftovers_);
    if (belongs_to_log_.load()) return;
    RemoveFiles();
  }
  (*discarded_)(id_);
}

absl::Status TransactionPayload::EnsureCreated() {
  if (staged_ == nullptr) staged_ = store_->Begin(id_);
  if (staged_->has_directory()) return absl::OkStatus();
  if (leftovers_ != nullptr) REPOTXN_RETURN_IF_ERROR(leftovers_->CheckFree(Directory()));
  if (absl::Status made = staged_->MakeDirectory(); !made.ok()) {
    // The failure may have come after the directory was made.
    if (leftovers_ != nullptr && !absl::IsAlreadyExists(made) && !store_->Remove(id_).ok()) leftovers_->Add(Directory());
    return made;
  }
  is_created_.store(true);
  return absl::OkStatus();
}

absl::StatusOr<wal::PayloadFile> TransactionPayload::AddBytes(absl::string_view content) {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_RETURN_IF_ERROR(EnsureCreated());
  return staged_->AddBytes(content);
}

absl::StatusOr<wal::PayloadFile> TransactionPayload::AddPackFile(absl::string_view content) {
  const storage::MutexLock lock(&mutex_);
  if (staged_ == nullptr) staged_ = store_->Begin(id_);
  if (!staged_->FitsInline(std::ssize(content))) {
    REPOTXN_RETURN_IF_ERROR(EnsureCreated());
    return staged_->AddBytes(content);
  }
  // A count is enough, because a store empties staging/ when it opens. Short names also make the directory faster.
  static std::atomic<uint64_t> count{0};
  const storage::StorePath path = layout::Staging() / absl::StrCat("payload-", count.fetch_add(1));
  const absl::Status written = storage::WriteFile(store_->file_system(), path, content, wal::kPayloadPermissions);
  absl::StatusOr<wal::PayloadFile> file = written.ok() ? staged_->AddInline(content) : written;
  if (!file.ok()) {
    RemoveTemporary(store_->file_system(), path, leftovers_);
    return file;
  }
  temporaries_[file->index] = path;
  is_created_.store(true);
  return file;
}

bool TransactionPayload::FitsInEntry(int64_t bytes) {
  const storage::MutexLock lock(&mutex_);
  if (staged_ == nullptr) staged_ = store_->Begin(id_);
  return staged_->FitsInline(bytes);
}

absl::StatusOr<wal::PayloadFile> TransactionPayload::AddClaimedFile(absl::string_view content, std::shared_ptr<const void> claim) {
  {
    const storage::MutexLock lock(&mutex_);
    if (staged_ != nullptr && staged_->FitsInline(std::ssize(content))) {
      REPOTXN_ASSIGN_OR_RETURN(wal::PayloadFile file, staged_->AddInline(content));
      claims_[file.index] = std::move(claim);
      is_created_.store(true);
      return file;
    }
  }
  // Another staging of the transaction has taken the room in the entry.
  return AddPackFile(content);
}

std::shared_ptr<const void> TransactionPayload::TakeClaim(const wal::AddPack& pack) {
  if (!is_created_.load()) return nullptr;
  const storage::MutexLock lock(&mutex_);
  std::shared_ptr<const void> taken;
  for (const wal::PayloadFile* const file : {&pack.pack, &pack.reverse_index, &pack.index}) {
    const auto claim = claims_.find(file->index);
    const bool is_own = claim != claims_.end() && staged_->files()[file->index].sha256 == file->sha256;
    taken = is_own ? std::move(claims_.extract(claim).mapped()) : nullptr;
  }
  return taken;
}

std::optional<storage::StorePath> TransactionPayload::TakeTemporary(const wal::PayloadFile& file) {
  REPOTXN_DCHECK(file.is_inline());
  if (!is_created_.load()) return std::nullopt;
  const storage::MutexLock lock(&mutex_);
  // When deferred work is repeated, this may be another attempt with the same id.
  if (file.index >= staged_->files().size() || staged_->files()[file.index].sha256 != file.sha256) return std::nullopt;
  auto temporary = temporaries_.extract(file.index);
  if (temporary) return std::move(temporary.mapped());
  return staged_->has_directory() ? std::optional(staged_->path(file)) : std::nullopt;
}

absl::StatusOr<wal::PayloadFile> TransactionPayload::AddLinked(const storage::StorePath& source) {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_RETURN_IF_ERROR(EnsureCreated());
  return staged_->AddLinked(source);
}

absl::Status TransactionPayload::Seal() {
  if (!is_created_.load() || REPOTXN_PLANT("txn.skip_payload_sync")) return absl::OkStatus();
  const storage::MutexLock lock(&mutex_);
  return staged_->Seal();
}

absl::Status TransactionPayload::AwaitJournal() {
  if (!is_created_.load()) return absl::OkStatus();
  const storage::MutexLock lock(&mutex_);
  return staged_->AwaitJournal();
}

std::vector<wal::PayloadFile> TransactionPayload::files() {
  if (!is_created_.load()) return {};
  const storage::MutexLock lock(&mutex_);
  return staged_->files();
}

void TransactionPayload::RemoveLeftovers() {
  if (!is_created_.load()) return;
  const storage::MutexLock lock(&mutex_);
  RemoveFiles();
}

void TransactionPayload::RemoveFiles() {
  if (!staged_->Discard().ok() && leftovers_ != nullptr) leftovers_->Add(Directory());
}

bool TransactionPayload::is_beside_log() {
  if (!is_created_.load()) return false;
  const storage::MutexLock lock(&mutex_);
  return !std::all_of(staged_->files().begin(), staged_->files().end(), [](const auto& file) { return file.is_inline(); });
}

bool TransactionPayloads::IsHeld(const TransactionId& id) {
  const storage::MutexLock lock(&mutex_);
  const auto known = payloads_.find(id);
  return known != payloads_.end() && !known->second.expired();
}

std::shared_ptr<TransactionPayload> TransactionPayloads::Of(const TransactionId& id) {
  const storage::MutexLock lock(&mutex_);
  if (payloads_.size() >= sweep_at_) {
    absl::erase_if(payloads_, [](const auto& entry) { return entry.second.expired(); });
    sweep_at_ = 2 * payloads_.size() + 64;
  }
  std::weak_ptr<TransactionPayload>& known = payloads_[id];
  std::shared_ptr<TransactionPayload> payload = known.lock();
  if (payload == nullptr) {
    payload = std::make_shared<TransactionPayload>(store_, id, &discarded_, leftovers_);
    known = payload;
  }
  return payload;
}

}  // namespace repotxn::txn
