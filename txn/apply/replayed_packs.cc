#include "txn/apply/replayed_packs.h"

#include <optional>

#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "wal/log/payload_store.h"

namespace repotxn::txn {
namespace {

constexpr size_t kPlacedFilesMax = 20'000;

}  // namespace

absl::Status ReplayedPacks::Place(const wal::PayloadFile& file, const storage::StorePath& target) {
  REPOTXN_DCHECK(file.is_inline());
  std::optional<Placed> twin;
  {
    const storage::MutexLock lock(&mutex_);
    if (const auto found = placed_.find(file.sha256); found != placed_.end()) twin = found->second;
  }
  const auto there = fs_->Stat(target);
  // Replacing a file that has only this name takes no more room.
  const bool is_shared =
      there.ok() && there->kind == storage::FileKind::kRegular && there->link_count > 1;
  if (twin && (is_shared || !there.ok()) && LinkToTwin(file, *twin, target))
    return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const bool stays, is_shared && there->size == file.size
                                                 ? IsDurablyIntact(file, target)
                                                 : false);
  if (!stays)
    REPOTXN_RETURN_IF_ERROR(
        writer_->ReplaceFile(target.Parent(), target, file.inline_bytes, wal::kPayloadPermissions));
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo placed, fs_->Stat(target));
  const storage::MutexLock lock(&mutex_);
  if (placed_.size() == kPlacedFilesMax) placed_.clear();
  placed_[file.sha256] = {target, placed.inode};
  return absl::OkStatus();
}

absl::StatusOr<bool> ReplayedPacks::IsDurablyIntact(const wal::PayloadFile& file,
                                                    const storage::StorePath& path) {
  // After a writeback that failed in an earlier process, a sync succeeds and the cache looks right.
  REPOTXN_RETURN_IF_ERROR(writer_->NoteSync(fs_->SyncFile(path)));
  const auto opened = fs_->OpenPastCache(path);
  std::string content(file.inline_bytes.size(), '\0');
  return opened.ok() &&
         (*opened)->ReadAt(0, absl::MakeSpan(content)).value_or(0) == content.size() &&
         content == file.inline_bytes;
}

bool ReplayedPacks::LinkToTwin(const wal::PayloadFile& file, const Placed& twin,
                               const storage::StorePath& target) {
  const auto is_twin = [&](const storage::StorePath& path) {
    const auto info = fs_->Stat(path);
    return info.ok() && info->inode == twin.inode &&
           storage::ReadFile(*fs_, path, file.size).value_or("") == file.inline_bytes;
  };
  if (is_twin(target)) return true;
  const storage::StorePath temporary = writer_->TemporaryPath();
  return is_twin(twin.path) && fs_->Link(twin.path, temporary).ok() &&
         writer_->MoveTemporaryInto(target.Parent(), temporary, target).ok();
}

}  // namespace repotxn::txn
