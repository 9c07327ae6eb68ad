// What a scenario's store persists: a file system, a metadata store and a bucket.
#ifndef REPOTXN_FUZZ_SCENARIO_DISK_H_
#define REPOTXN_FUZZ_SCENARIO_DISK_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "fuzz/scenario/bucket/scenario_bucket.h"
#include "storage/file_system.h"
#include "tests/support/memory_metadata_store.h"
#include "tests/support/temp_directory.h"

namespace repotxn::scenario {

class Disk {
 public:
  // In memory, or, for Git, in a temporary directory.
  static absl::StatusOr<Disk> Make(bool for_git);

  // What a crash at this moment leaves. `kind` is "lose" or "keep" for all that was not synced, or
  // a seed that picks a part. A directory keeps all its files, as after kill -9.
  absl::StatusOr<Disk> AfterCrash(const std::string& kind) const;

  bool has_git() const { return directory_ != nullptr; }
  storage::FileSystem& files() const { return *files_; }
  testing::MemoryMetadata& metadata() const { return *metadata_; }
  ScenarioBucket& bucket() const { return *bucket_; }

 private:
  std::unique_ptr<testing::TempDirectory> directory_;
  std::unique_ptr<storage::FileSystem> files_;
  std::unique_ptr<testing::MemoryMetadata> metadata_;
  std::unique_ptr<ScenarioBucket> bucket_ = std::make_unique<ScenarioBucket>();
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_DISK_H_
