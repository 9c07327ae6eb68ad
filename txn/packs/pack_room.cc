#include "txn/packs/pack_room.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/fs/directory_scope.h"
#include "storage/log.h"
#include "storage/random.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn {
namespace {

constexpr int64_t kRoomStepBytes = 64 << 10;

storage::StorePath RoomForBytes() { return layout::PackReserve() / "bytes"; }
storage::StorePath RoomForFile(int64_t n) { return layout::PackReserve() / absl::StrCat(n); }

void WarnUnlessGivenUp(const absl::Status& status) {
  if (!status.ok())
    storage::LogWarning(absl::StrCat("cannot free the room of waiting packs: ", status.message()));
}

}  // namespace

absl::Status PackRoom::Cover(Size size) {
  REPOTXN_DCHECK(size.bytes >= 0 && size.files >= 0);
  if (size.bytes <= bytes_.load() && size.files <= files_.load()) return absl::OkStatus();
  const storage::MutexLock lock(&mutex_);
  may_exist_ = true;
  if (files_.load() == 0)
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*disk_, layout::PackReserve()));
  const storage::DirectoryScope directories;
  for (; files_.load() < size.files; files_.fetch_add(1))
    REPOTXN_RETURN_IF_ERROR(storage::WriteFile(*disk_, RoomForFile(files_.load()), ""));
  if (size.bytes <= bytes_.load()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto file,
                           disk_->OpenForWrite(RoomForBytes(), storage::OpenMode::kCreateOrKeep));
  // Zeros would take no space on a file system that compresses.
  std::string step(kRoomStepBytes, '\0');
  storage::SystemRandom()->Fill(step.data(), step.size());
  int64_t bytes = bytes_.load();
  for (; bytes < size.bytes; bytes += kRoomStepBytes)
    REPOTXN_RETURN_IF_ERROR(file->WriteAt(bytes, step));
  REPOTXN_RETURN_IF_ERROR(file->Close());
  bytes_.store(bytes);
  return absl::OkStatus();
}

void PackRoom::GiveUp(Size size) {
  const storage::MutexLock lock(&mutex_);
  WarnUnlessGivenUp(Shrink(size));
}

absl::Status PackRoom::Shrink(Size size) {
  for (int64_t left = std::min(size.files, files_.load()); left > 0; --left)
    REPOTXN_RETURN_IF_ERROR(disk_->Remove(RoomForFile(files_.fetch_sub(1) - 1)));
  if (bytes_.load() == 0) return absl::OkStatus();
  bytes_.store(std::max<int64_t>(0, bytes_.load() - size.bytes));
  REPOTXN_ASSIGN_OR_RETURN(const auto file,
                           disk_->OpenForWrite(RoomForBytes(), storage::OpenMode::kExisting));
  return file->Truncate(bytes_.load());
}

void PackRoom::Clear() {
  const storage::MutexLock lock(&mutex_);
  if (!std::exchange(may_exist_, false)) return;
  bytes_.store(0);
  files_.store(0);
  WarnUnlessGivenUp(storage::RemoveTree(*disk_, layout::PackReserve()));
}

}  // namespace repotxn::txn
