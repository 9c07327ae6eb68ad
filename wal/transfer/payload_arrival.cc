#include "wal/transfer/payload_arrival.h"

#include <algorithm>
#include <cerrno>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/clock.h"
#include "storage/status_macros.h"
#include "wal/log/payload_journal.h"

namespace repotxn::wal {
namespace {

using storage::StorePath;

constexpr uint32_t kPartPermissions = 0644;
// Bytes of a part after which it is synced: nobody waits longer for the last sync than for that much, and a crash does
// not take all of a large file.
constexpr int64_t kUnsyncedBytesMax = 32 << 20;
constexpr size_t kKnownFilesMax = 16'384;

// Planted: tells the sender that its files are durable when they are not.
bool SkipsSyncs() { return REPOTXN_PLANT("wal.acknowledge_payload_before_sync"); }

}  // namespace

PayloadArrival::~PayloadArrival() { arrivals_->End(this); }

StorePath PayloadArrival::Part(const PayloadFile& file) const {
  return StorePath::Literal(absl::StrCat(arrivals_->store_->path(id_, file.index).text(), ".part", slot_));
}

absl::Status PayloadArrival::Change(absl::FunctionRef<absl::Status()> change) {
  const storage::MutexLock lock(&mutex_);
  return is_called_off_ ? absl::AbortedError("payload transfer was cancelled") : change();
}

void PayloadArrival::CallOff() {
  const storage::MutexLock lock(&mutex_);
  is_called_off_ = true;
}

absl::StatusOr<std::vector<int64_t>> PayloadArrival::Held(absl::Span<const PayloadFile> files) {
  storage::FileSystem& file_system = *arrivals_->file_system_;
  std::vector<int64_t> held;
  std::vector<PayloadFile> found;
  for (const PayloadFile& file : files) {
    held.push_back(kHeldWhole);
    if (arrivals_->IsKnownWhole(id_, file)) continue;
    const StorePath path = arrivals_->store_->path(id_, file.index);
    const absl::StatusOr<storage::FileInfo> whole = file_system.Stat(path);
    absl::Status verified = whole.status();
    if (whole.ok()) {
      verified = whole->size == file.size ? arrivals_->store_->SyncAndVerify(path, file, on_read_)
                                          : absl::DataLossError("payload file has the wrong size");
    }
    if (verified.ok()) {
      found.push_back(file);
      continue;
    }
    if (!absl::IsNotFound(verified) && !absl::IsDataLoss(verified)) return verified;
    const absl::StatusOr<storage::FileInfo> part = file_system.Stat(Part(file));
    if (!part.ok() && !absl::IsNotFound(part.status())) return part.status();
    held.back() = part.ok() && part->size <= file.size ? part->size : 0;
  }
  if (found.empty()) return held;
  REPOTXN_RETURN_IF_ERROR(MakeNamesDurable(found));
  arrivals_->NoteWhole(id_, found);
  return held;
}

absl::Status PayloadArrival::Expect(std::vector<PayloadRest> rests) {
  REPOTXN_DCHECK(rests_.empty());
  REPOTXN_ASSIGN_OR_RETURN(int64_t free_bytes, arrivals_->file_system_->FreeBytes());
  for (const PayloadRest& rest : rests) {
    if (rest.bytes() > free_bytes) {
      return storage::ErrnoStatus(ENOSPC, "not enough disk space for payload from another node");
    }
    free_bytes -= rest.bytes();
  }
  rests_.assign(std::make_move_iterator(rests.begin()), std::make_move_iterator(rests.end()));
  return absl::OkStatus();
}

absl::Status PayloadArrival::Take(absl::string_view bytes) {
  while (!bytes.empty()) {
    REPOTXN_RETURN_IF_ERROR(Advance());
    if (rests_.empty()) return absl::DataLossError("more payload arrived than was announced");
    const size_t taken = static_cast<size_t>(
        std::min<int64_t>(rests_.front().bytes(), static_cast<int64_t>(bytes.size())));
    const absl::Status appended = Append(bytes.substr(0, taken));
    if (!appended.ok()) return BeginAnew(appended);
    bytes.remove_prefix(taken);
  }
  return absl::OkStatus();
}

absl::Status PayloadArrival::TakeWhole(std::vector<PayloadRest> rests, absl::string_view content) {
  REPOTXN_DCHECK(rests_.empty() && completed_.empty());
  std::vector<PayloadFile> files;
  absl::string_view unchecked = content;
  for (const PayloadRest& rest : rests) {
    REPOTXN_DCHECK(rest.offset == 0);
    const absl::string_view bytes = unchecked.substr(0, static_cast<size_t>(rest.file.size));
    if (std::ssize(bytes) != rest.file.size || storage::Sha256(bytes) != rest.file.sha256) {
      return absl::DataLossError("received payload file does not match its digest");
    }
    unchecked.remove_prefix(bytes.size());
    files.push_back(rest.file);
  }
  if (!unchecked.empty()) return absl::DataLossError("more payload arrived than was announced");
  if (std::ranges::all_of(files, [&](const auto& file) { return arrivals_->IsKnownWhole(id_, file); })) return absl::OkStatus();
  if (const PayloadJournal* const journal = arrivals_->store_->journal(); journal != nullptr && journal->is_open()) {
    arrivals_->ForgetWhole(id_, files);
    absl::Status written = Change([&] { return WriteJournaled(files, content); });
    if (!absl::IsAlreadyExists(written)) return written;
  }
  REPOTXN_RETURN_IF_ERROR(Expect(std::move(rests)));
  return Take(content);
}

absl::Status PayloadArrival::WriteJournaled(absl::Span<const PayloadFile> files, absl::string_view content) {
  storage::FileSystem& file_system = *arrivals_->file_system_;
  const PayloadStore& store = *arrivals_->store_;
  REPOTXN_RETURN_IF_ERROR(file_system.MakeDirectory(store.path(id_, 0).Parent()));
  absl::string_view unwritten = content;
  for (const PayloadFile& file : files) {
    REPOTXN_ASSIGN_OR_RETURN(
        const auto out, file_system.OpenForWrite(store.path(id_, file.index), storage::OpenMode::kCreateNew, kPayloadPermissions));
    REPOTXN_RETURN_IF_ERROR(out->Append(unwritten.substr(0, static_cast<size_t>(file.size))));
    REPOTXN_RETURN_IF_ERROR(out->Close());
    unwritten.remove_prefix(static_cast<size_t>(file.size));
  }
  // This is part of the same change, so the records of whoever calls this arrival off come later.
  group_ = store.journal()->Add(id_, files, content);
  completed_.assign(files.begin(), files.end());
  return absl::OkStatus();
}

absl::Status PayloadArrival::Finish() {
  REPOTXN_RETURN_IF_ERROR(Advance());
  if (!rests_.empty()) return absl::DataLossError("less payload arrived than was announced");
  if (completed_.empty()) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(group_ != nullptr ? arrivals_->store_->journal()->Await(*group_) : MakeNamesDurable(completed_));
  group_ = nullptr;
  arrivals_->NoteWhole(id_, completed_);
  completed_.clear();
  return absl::OkStatus();
}

absl::Status PayloadArrival::MakeNamesDurable(absl::Span<const PayloadFile> files) {
  REPOTXN_RETURN_IF_ERROR(arrivals_->SyncNames(id_));
  PayloadJournal* const journal = arrivals_->store_->journal();
  // Once this arrival is called off, the records may be those of a later one.
  return journal == nullptr ? absl::OkStatus() : Change([&] { return journal->Revoke(id_, files); });
}

absl::Status PayloadArrival::Advance() {
  while (!rests_.empty()) {
    if (part_ == nullptr) {
      const absl::Status opened = OpenPart();
      if (!opened.ok()) return BeginAnew(opened);
    }
    if (rests_.front().bytes() > 0) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(CompleteFile());
  }
  return absl::OkStatus();
}

absl::Status PayloadArrival::OpenPart() {
  storage::FileSystem& file_system = *arrivals_->file_system_;
  const PayloadRest& rest = rests_.front();
  const StorePath part = Part(rest.file);
  unsynced_bytes_ = 0;
  digest_.reset();
  if (rest.offset == 0) {
    digest_.emplace();
    return Change([&]() -> absl::Status {
      REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(file_system, part.Parent()));
      // Never the same inode: it may have permissions of a whole file, or a failed sync behind it.
      REPOTXN_RETURN_IF_ERROR(storage::UnlessNotFound(file_system.Remove(part)));
      REPOTXN_ASSIGN_OR_RETURN(part_,
                               file_system.OpenForWrite(part, storage::OpenMode::kCreateNew, kPartPermissions));
      return absl::OkStatus();
    });
  }
  return Change([&]() -> absl::Status {
    const absl::Status writable = file_system.SetPermissions(part, kPartPermissions);
    if (absl::IsNotFound(writable)) {
      return absl::DataLossError("cannot resume the transfer: the partial file is missing");
    }
    REPOTXN_RETURN_IF_ERROR(writable);
    REPOTXN_ASSIGN_OR_RETURN(part_, file_system.OpenForWrite(part, storage::OpenMode::kExisting));
    REPOTXN_ASSIGN_OR_RETURN(const int64_t size, part_->Size());
    if (size < rest.offset) {
      return absl::DataLossError(
          "cannot resume the transfer: the partial file ends before the resume offset");
    }
    return size == rest.offset ? absl::OkStatus() : part_->Truncate(rest.offset);
  });
}

absl::Status PayloadArrival::Append(absl::string_view bytes) {
  REPOTXN_RETURN_IF_ERROR(Change([&] { return part_->Append(bytes); }));
  if (digest_.has_value()) digest_->Update(bytes);
  const int64_t count = static_cast<int64_t>(bytes.size());
  rests_.front().offset += count;
  unsynced_bytes_ += count;
  bytes_taken_ += count;
  if (unsynced_bytes_ < kUnsyncedBytesMax || SkipsSyncs()) return absl::OkStatus();
  unsynced_bytes_ = 0;
  return part_->Sync();
}

absl::Status PayloadArrival::CompleteFile() {
  const PayloadFile file = rests_.front().file;
  const StorePath part = Part(file);
  absl::Status proved = part_->Close();
  if (proved.ok()) proved = Prove(part, file);
  if (!proved.ok()) return BeginAnew(proved);
  part_ = nullptr;
  REPOTXN_RETURN_IF_ERROR(Change([&] {
    return arrivals_->file_system_->Rename(part, arrivals_->store_->path(id_, file.index));
  }));
  completed_.push_back(file);
  rests_.pop_front();
  return absl::OkStatus();
}

absl::Status PayloadArrival::Prove(const StorePath& part, const PayloadFile& file) {
  if (digest_.has_value() && digest_->Finish() != file.sha256) {
    return absl::DataLossError("received payload file does not match its digest");
  }
  REPOTXN_RETURN_IF_ERROR(
      Change([&] { return arrivals_->file_system_->SetPermissions(part, kPayloadPermissions); }));
  if (SkipsSyncs()) return absl::OkStatus();
  return digest_.has_value() ? arrivals_->file_system_->SyncFile(part)
                             : arrivals_->store_->SyncAndVerify(part, file, on_read_);
}

absl::Status PayloadArrival::BeginAnew(absl::Status reason) {
  part_ = nullptr;
  rests_.front().offset = 0;
  const StorePath part = Part(rests_.front().file);
  IgnoreBecause(Change([&] { return arrivals_->file_system_->Remove(part); }),
                "what is left of a part is removed by whoever begins it anew");
  return reason;
}

std::unique_ptr<PayloadArrival> PayloadArrivals::Begin(const TransactionId& id, absl::string_view source,
                                                       std::function<void()> on_read) {
  const storage::MutexLock lock(&mutex_);
  std::vector<PayloadArrival*>& slots = under_way_[id];
  auto slot = std::find_if(slots.begin(), slots.end(), [source](const PayloadArrival* arrival) {
    return arrival != nullptr && arrival->source_ == source;
  });
  if (slot != slots.end()) (*slot)->CallOff();
  if (slot == slots.end()) slot = std::find(slots.begin(), slots.end(), nullptr);
  if (slot == slots.end()) slot = slots.insert(slots.end(), nullptr);
  *slot = new PayloadArrival(this, id, std::string(source), static_cast<size_t>(slot - slots.begin()),
                             std::move(on_read));
  return std::unique_ptr<PayloadArrival>(*slot);
}

void PayloadArrivals::End(PayloadArrival* arrival) {
  const storage::MutexLock lock(&mutex_);
  const auto of_transaction = under_way_.find(arrival->id_);
  if (of_transaction == under_way_.end()) return;
  std::vector<PayloadArrival*>& slots = of_transaction->second;
  std::replace(slots.begin(), slots.end(), arrival, static_cast<PayloadArrival*>(nullptr));
  const bool is_last = std::all_of(slots.begin(), slots.end(), [](const PayloadArrival* a) { return a == nullptr; });
  if (!is_last) return;
  under_way_.erase(of_transaction);
  ended_.SignalAll();
}

bool PayloadArrivals::AwaitEnd(const TransactionId& id, absl::Duration silence_max) {
  storage::Clock& clock = *storage::Clock::System();
  const storage::MutexLock lock(&mutex_);
  int64_t seen = -1;
  absl::Duration deadline;
  while (under_way_.contains(id)) {
    int64_t taken = 0;
    for (const PayloadArrival* arrival : under_way_[id]) taken += arrival == nullptr ? 0 : arrival->bytes_taken_.load();
    if (std::exchange(seen, taken) != taken) deadline = clock.Monotonic() + silence_max;
    if (clock.Monotonic() >= deadline) return false;
    ended_.WaitFor(&mutex_, silence_max / 8);
  }
  return true;
}

absl::Status PayloadArrivals::Remove(const TransactionId& id) {
  {
    const storage::MutexLock lock(&mutex_);
    const auto of_transaction = under_way_.find(id);
    if (of_transaction != under_way_.end()) {
      for (PayloadArrival* arrival : of_transaction->second) {
        if (arrival != nullptr) arrival->CallOff();
      }
    }
  }
  return store_->Remove(id);
}

absl::Status PayloadArrivals::SyncNames(const TransactionId& id) {
  if (SkipsSyncs()) return absl::OkStatus();
  {
    const storage::MutexLock lock(&mutex_);
    REPOTXN_RETURN_IF_ERROR(poison_);
  }
  absl::Status synced = file_system_->SyncDirectory(store_->path(id, 0).Parent());
  if (synced.ok()) synced = file_system_->SyncDirectory(store_->root());
  if (absl::IsUnavailable(synced)) {
    const storage::MutexLock lock(&mutex_);
    poison_ = synced;
  }
  return synced;
}

bool PayloadArrivals::HaveArrived(const TransactionId& id, absl::Span<const PayloadFile> files) {
  const storage::MutexLock lock(&mutex_);
  return std::ranges::all_of(files, [&](const PayloadFile& file) {
    mutex_.AssertHeld();
    const auto known = whole_.find(FileKey(id, file.index));
    return known != whole_.end() && known->second == file.sha256;
  });
}

bool PayloadArrivals::IsKnownWhole(const TransactionId& id, const PayloadFile& file) {
  if (!HaveArrived(id, {&file, 1})) return false;
  const absl::StatusOr<storage::FileInfo> info = file_system_->Stat(store_->path(id, file.index));
  return info.ok() && info->size == file.size;
}

void PayloadArrivals::NoteWhole(const TransactionId& id, absl::Span<const PayloadFile> files) {
  const storage::MutexLock lock(&mutex_);
  for (const PayloadFile& file : files) {
    if (whole_.insert_or_assign(FileKey(id, file.index), file.sha256).second) whole_order_.emplace_back(id, file.index);
  }
  for (; whole_order_.size() > kKnownFilesMax; whole_order_.pop_front()) whole_.erase(whole_order_.front());
}

void PayloadArrivals::ForgetWhole(const TransactionId& id, absl::Span<const PayloadFile> files) {
  const storage::MutexLock lock(&mutex_);
  for (const PayloadFile& file : files) whole_.erase(FileKey(id, file.index));
}

}  // namespace repotxn::wal
