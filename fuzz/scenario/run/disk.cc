#include "fuzz/scenario/run/disk.h"

#include <filesystem>

#include "absl/strings/numbers.h"
#include "storage/posix_file_system.h"
#include "storage/status_macros.h"
#include "tests/support/memory_file_system.h"

namespace repotxn::scenario {

absl::StatusOr<Disk> Disk::Make(bool for_git) {
  Disk disk;
  disk.metadata_ = std::make_unique<testing::MemoryMetadata>();
  if (for_git) {
    disk.directory_ = std::make_unique<testing::TempDirectory>();
    REPOTXN_ASSIGN_OR_RETURN(disk.files_, storage::OpenPosixFileSystem(disk.directory_->path()));
  } else {
    disk.files_ = std::make_unique<testing::MemoryFileSystem>();
  }
  return disk;
}

absl::StatusOr<Disk> Disk::AfterCrash(const std::string& kind) const {
  testing::CrashOptions crash;
  size_t kept = 0;
  if (kind == "keep") {
    crash.survival = testing::CrashSurvival::kEverything;
    kept = metadata_->unsynced_batches();
  } else if (absl::SimpleAtoi(kind, &crash.seed)) {
    crash.survival = testing::CrashSurvival::kRandom;
    kept = crash.seed % (metadata_->unsynced_batches() + 1);
  }
  REPOTXN_ASSIGN_OR_RETURN(Disk disk, Make(has_git()));
  disk.metadata_ = metadata_->CrashClone(kept);
  REPOTXN_RETURN_IF_ERROR(bucket_->CopyTo(disk.bucket_.get()));
  if (!has_git()) {
    disk.files_ = static_cast<testing::MemoryFileSystem&>(*files_).CrashClone(crash);
    return disk;
  }
  namespace fs = std::filesystem;
  for (const fs::directory_entry& entry : fs::directory_iterator(directory_->path())) {
    // The Git process of a paused step may still be writing there; recovery wipes both.
    const fs::path name = entry.path().filename();
    if (name == "staging" || name == "snapshots") continue;
    std::error_code error;
    fs::copy(entry.path(), disk.directory_->path() / name,
             fs::copy_options::recursive | fs::copy_options::copy_symlinks, error);
    if (error) return absl::UnavailableError("cannot copy the store: " + error.message());
  }
  return disk;
}

}  // namespace repotxn::scenario
