#include "services/intake/scratch_directory.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "storage/id128.h"
#include "storage/log.h"
#include "storage/posix_file_system.h"
#include "storage/random.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kScratchDirectoryPrefix = "repotxn-restore-";

void RemoveScratchDirectory(storage::FileSystem& parent, const storage::StorePath& name) {
  const absl::Status removed = storage::RemoveTree(parent, name);
  if (!removed.ok())
    storage::LogWarning(absl::StrCat("cannot remove scratch data: ", removed.message()));
}

absl::Status RemoveAbandonedScratchDirectory(storage::FileSystem& parent) {
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, parent.List({}));
  for (const storage::DirectoryEntry& entry : entries) {
    if (!absl::StartsWith(entry.name, kScratchDirectoryPrefix)) continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto name, storage::StorePath::Parse(entry.name));
    // In a shared parent, anybody could have planted a directory that others can write.
    const auto info = parent.Stat(name);
    if (!info.ok() || (info->mode & 0077) != 0) continue;
    if (const auto lock = parent.Lock(name / "lock", ""); lock.ok()) {
      RemoveScratchDirectory(parent, name);
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::unique_ptr<ScratchDirectory>> ScratchDirectory::Create(
    const std::string& parent) {
  std::unique_ptr<ScratchDirectory> scratch(new ScratchDirectory);
  REPOTXN_ASSIGN_OR_RETURN(scratch->parent_, storage::OpenPosixFileSystem(parent));
  storage::FileSystem& fs = *scratch->parent_;
  REPOTXN_RETURN_IF_ERROR(RemoveAbandonedScratchDirectory(fs));
  // Until it is locked, another process can take the new directory for an abandoned one.
  absl::Status failure;
  for (int attempt = 0; attempt < 10; ++attempt) {
    const auto id = storage::NewId<TransactionId>(*storage::SystemRandom());
    scratch->name_ = storage::StorePath() / absl::StrCat(kScratchDirectoryPrefix, id.ToHex());
    REPOTXN_RETURN_IF_ERROR(fs.MakeDirectory(scratch->name_, 0700));
    auto lock = fs.Lock(scratch->name_ / "lock", "");
    failure = lock.ok() ? fs.Stat(scratch->name_ / "lock").status() : lock.status();
    if (!failure.ok()) {
      RemoveScratchDirectory(fs, scratch->name_);
      continue;
    }
    scratch->lock_ = *std::move(lock);
    REPOTXN_ASSIGN_OR_RETURN(scratch->path_, fs.AbsolutePath(scratch->name_ / "store"));
    return scratch;
  }
  return failure;
}

ScratchDirectory::~ScratchDirectory() {
  if (lock_ != nullptr) RemoveScratchDirectory(*parent_, name_);
}

}  // namespace repotxn::txn
