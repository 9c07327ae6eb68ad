#include "txn/disk/disk_space.h"

#include <algorithm>
#include <cerrno>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "storage/base/errno_status.h"
#include "storage/fs/tree_walk.h"
#include "storage/log.h"
#include "storage/random.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn {
namespace {

// The disk is full below this. Leaving that state takes twice as much, so that it does not flap.
constexpr int64_t kFreeBytesMin = 512 << 10;
constexpr int64_t kFreeInodesMin = 48;
// Half of them are enough to open the store and prune a repository.
constexpr int64_t kReservedInodes = 192;
// What the metadata store and a small repack need.
constexpr int64_t kWorkingBytes = 4 << 20;
// Twice as many as PackKeeper can hold back with the default bound.
constexpr int64_t kPlentyInodes = 32 << 10;
// About what a request with a Git process needs.
constexpr size_t kProbeDescriptors = 16;

absl::Status DiskFullError() {
  return storage::ErrnoStatus(
      ENOSPC, "the disk is full; only reads and deletions are accepted until space is freed");
}

void WarnOfInodes(const absl::Status& kept) {
  if (!kept.ok())
    storage::LogWarning(absl::StrCat("cannot change the reserve of inodes: ", kept.message()));
}

}  // namespace

void DiskSpace::Update() {
  if (reserve_bytes_max_ == 0) return;
  const storage::MutexLock lock(&mutex_);
  const absl::StatusOr<int64_t> free_bytes = fs_->FreeBytes();
  if (!free_bytes.ok()) return;
  const int64_t free_inodes = fs_->FreeInodes().value_or(INT64_MAX);
  has_plenty_.store(*free_bytes >= 4 * reserve_bytes_max_ && free_inodes >= kPlentyInodes);
  if (*free_bytes < kFreeBytesMin || free_inodes < kFreeInodesMin) {
    Release();
    return;
  }
  if (clock_->Monotonic() < retry_at_ || *free_bytes < awaited_bytes_ || freers_.use_count() > 1)
    return;
  // A small disk gets a small reserve, which grows in large steps when space is freed.
  const int64_t bytes = std::max(reserve_bytes_, std::min(reserve_bytes_max_, *free_bytes / 4));
  if (has_reserve_ && (bytes == reserve_bytes_ || *free_bytes / 8 < reserve_bytes_)) return;
  if (!has_reserve_ && free_inodes < INT64_MAX && KeepInodes(0, kReservedInodes).ok() &&
      free_inodes + kept_inodes_ < kReservedInodes + 2 * kFreeInodesMin) {
    Release();
    return;
  }
  if (const auto found = fs_->Stat(layout::ReserveFile()); found.ok() && found->size >= bytes) {
    reserve_bytes_ = found->size;
  } else if (*free_bytes < bytes + 2 * kFreeBytesMin) {
    // Without a reserve, further writes would leave no way out.
    if (!has_reserve_) Release();
    return;
  } else if (const absl::Status written = WriteReserve(bytes); written.ok()) {
    reserve_bytes_ = bytes;
  } else {
    // The free space does not reflect a quota or a lack of inodes.
    if (storage::IsOutOfSpace(written)) Release();
    retry_at_ = clock_->Monotonic() + absl::Seconds(1);
    return;
  }
  if (free_inodes < INT64_MAX) WarnOfInodes(KeepInodes(kReservedInodes, kReservedInodes));
  has_reserve_ = true;
  if (is_full_.exchange(false)) storage::LogInfo("the disk has space again; writes resume");
}

absl::Status DiskSpace::WriteReserve(int64_t bytes) {
  // The one inode that the reserve gave back is not enough to resume.
  if (is_full()) REPOTXN_RETURN_IF_ERROR(Probe());
  REPOTXN_ASSIGN_OR_RETURN(const auto file, fs_->OpenForWrite(layout::ReserveFile(),
                                                              storage::OpenMode::kCreateTruncate));
  // Zeros would take no space on a file system that compresses.
  std::string block(static_cast<size_t>(std::min<int64_t>(bytes, 256 << 10)), '\0');
  storage::SystemRandom()->Fill(block.data(), block.size());
  // One block too many shows that something is left under a quota.
  for (int64_t written = 0; written <= bytes; written += std::ssize(block)) {
    REPOTXN_RETURN_IF_ERROR(file->Append(block));
  }
  REPOTXN_RETURN_IF_ERROR(file->Truncate(bytes));
  return file->Close();
}

absl::Status DiskSpace::KeepInodes(int64_t least, int64_t most) {
  if (kept_inodes_ >= least && kept_inodes_ <= most) return absl::OkStatus();
  const storage::StorePath directory = layout::InodeReserve();
  kept_inodes_ = -1;
  REPOTXN_ASSIGN_OR_RETURN(
      auto files, storage::ListOrEmpty(*fs_, directory, storage::Vanished::kMissingOrReplaced));
  std::erase_if(files,
                [&](const auto& file) { return directory / file.name == layout::PackReserve(); });
  for (; std::ssize(files) > most; files.pop_back())
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, directory / files.back().name));
  if (std::ssize(files) < least) {
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, directory));
    for (int64_t i = 0; i < least; ++i)
      REPOTXN_RETURN_IF_ERROR(storage::WriteFile(*fs_, directory / absl::StrCat(i), ""));
  }
  kept_inodes_ = std::max<int64_t>(least, std::ssize(files));
  return absl::OkStatus();
}

std::shared_ptr<const void> DiskSpace::PrepareToFree() {
  if (reserve_bytes_max_ == 0) return nullptr;
  std::shared_ptr<const void> freer = freers_;
  bool lacks_bytes = false;
  {
    const storage::MutexLock lock(&mutex_);
    const auto has_bytes = [this] {
      return fs_->FreeBytes().value_or(INT64_MAX) >= std::min(kWorkingBytes, reserve_bytes_max_);
    };
    const auto has_inodes = [this] {
      return fs_->FreeInodes().value_or(INT64_MAX) >= kFreeInodesMin;
    };
    if (has_bytes() && has_inodes()) return freer;
    Release();
    if (!has_inodes()) WarnOfInodes(KeepInodes(0, 0));
    lacks_bytes = !has_bytes();
  }
  if (last_resort_) last_resort_(lacks_bytes);
  return freer;
}

int64_t DiskSpace::released_bytes() const {
  const storage::MutexLock lock(&mutex_);
  return is_full() ? reserve_bytes_ : 0;
}

bool DiskSpace::Release() {
  if (!is_full_.exchange(true)) storage::LogError(DiskFullError().message());
  has_reserve_ = false;
  WarnOfInodes(KeepInodes(0, kReservedInodes / 2));
  const auto found = fs_->Stat(layout::ReserveFile());
  if (found.ok())
    reserve_bytes_ =
        std::clamp(found->size, std::min(reserve_bytes_, reserve_bytes_max_), reserve_bytes_max_);
  return fs_->Remove(layout::ReserveFile()).ok();
}

bool DiskSpace::NoteFailure(const absl::Status& failure, int64_t needed_bytes) {
  if (reserve_bytes_max_ == 0 || !storage::IsOutOfSpace(failure)) return false;
  const storage::MutexLock lock(&mutex_);
  const bool has_freed = Release();
  if (needed_bytes > 0) awaited_bytes_ = fs_->FreeBytes().value_or(0) + needed_bytes;
  return has_freed;
}

void DiskSpace::NoteSuccess() {
  const storage::MutexLock lock(&mutex_);
  awaited_bytes_ = 0;
}

absl::Status DiskSpace::CheckNotFull() {
  if (is_full()) Update();
  return is_full() ? DiskFullError() : absl::OkStatus();
}

absl::Status DiskSpace::CheckRoomFor(int64_t bytes) {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_ASSIGN_OR_RETURN(const int64_t free_bytes, fs_->FreeBytes());
  const int64_t owed = std::max(reserve_bytes_, std::min(kWorkingBytes, reserve_bytes_max_));
  return free_bytes < bytes + (has_reserve_ ? 0 : owed) ? DiskFullError() : absl::OkStatus();
}

absl::Status DiskSpace::ProbeWrite() {
  const storage::MutexLock lock(&mutex_);
  return Probe();
}

absl::Status DiskSpace::Probe() {
  const storage::StorePath directory = layout::Staging() / "probe";
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, directory));
  absl::Status status = storage::WriteFile(*fs_, directory / "file", "probe");
  std::vector<absl::StatusOr<std::unique_ptr<storage::ReadableFile>>> descriptors;
  while (status.ok() && descriptors.size() < kProbeDescriptors) {
    status = descriptors.emplace_back(fs_->OpenForRead(directory / "file")).status();
  }
  descriptors.clear();
  status.Update(storage::RemoveTree(*fs_, directory));
  return status;
}

}  // namespace repotxn::txn
