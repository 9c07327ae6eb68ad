#include "services/backup/restore_scratch.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "services/backup/directory_session.h"
#include "storage/id128.h"
#include "storage/posix_file_system.h"
#include "storage/random.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kRestoreScratchPrefix = "repotxn-restore-";

void RemoveRestoreScratch(storage::FileSystem& parent, const storage::StorePath& name) {
  backup::WarnOnFailure("cannot remove the scratch data of a restore",
                        storage::RemoveTree(parent, name));
}

absl::Status RemoveAbandonedRestoreScratch(storage::FileSystem& parent) {
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, parent.List({}));
  for (const storage::DirectoryEntry& entry : entries) {
    if (!absl::StartsWith(entry.name, kRestoreScratchPrefix)) continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto name, storage::StorePath::Parse(entry.name));
    // In a shared parent, anybody could have planted a directory that others can write.
    const auto info = parent.Stat(name);
    if (!info.ok() || (info->mode & 0077) != 0) continue;
    if (const auto lock = parent.Lock(name / "lock", ""); lock.ok()) {
      RemoveRestoreScratch(parent, name);
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::unique_ptr<RestoreScratch>> RestoreScratch::Create(const std::string& parent) {
  std::unique_ptr<RestoreScratch> scratch(new RestoreScratch);
  REPOTXN_ASSIGN_OR_RETURN(scratch->parent_, storage::OpenPosixFileSystem(parent));
  storage::FileSystem& fs = *scratch->parent_;
  REPOTXN_RETURN_IF_ERROR(RemoveAbandonedRestoreScratch(fs));
  // Until it is locked, another restore can take the new directory for an abandoned one.
  absl::Status failure;
  for (int attempt = 0; attempt < 10; ++attempt) {
    const auto id = storage::NewId<TransactionId>(*storage::SystemRandom());
    scratch->name_ = storage::StorePath() / absl::StrCat(kRestoreScratchPrefix, id.ToHex());
    REPOTXN_RETURN_IF_ERROR(fs.MakeDirectory(scratch->name_, 0700));
    auto lock = fs.Lock(scratch->name_ / "lock", "");
    failure = lock.ok() ? fs.Stat(scratch->name_ / "lock").status() : lock.status();
    if (!failure.ok()) {
      RemoveRestoreScratch(fs, scratch->name_);
      continue;
    }
    scratch->lock_ = *std::move(lock);
    REPOTXN_ASSIGN_OR_RETURN(scratch->store_path_, fs.AbsolutePath(scratch->name_ / "store"));
    return scratch;
  }
  return failure;
}

RestoreScratch::~RestoreScratch() {
  if (lock_ != nullptr) RemoveRestoreScratch(*parent_, name_);
}

}  // namespace repotxn::txn
