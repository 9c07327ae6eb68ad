// Forks have hard links to the same packs. A restore, a store copy and a follower get the packs of
// each repository separately, and use this to make equal files one again.
//
// Nothing is synced. Thread-safe. The file system must outlive it, and have staging/.
#ifndef REPOTXN_SERVICES_SCAN_TWIN_PACKS_H_
#define REPOTXN_SERVICES_SCAN_TWIN_PACKS_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "storage/base/sync.h"
#include "storage/file_system.h"
#include "wal/operation.h"

namespace repotxn::txn {

// The partition in the stored row of a repository, or zero if that is malformed.
wal::PartitionId PartitionInStoredRow(absl::string_view value);

class TwinPacks {
 public:
  // With `keeps_durable`, a twin is synced before it replaces a file.
  explicit TwinPacks(storage::FileSystem* fs, bool keeps_durable = false)
      : fs_(fs), keeps_durable_(keeps_durable) {}

  // Replaces `file` with a link to an earlier one of the partition that has the same bytes. `home`
  // is the path that it has, or will get, in its repository. Does nothing for a file that is
  // absent, belongs to no pack, or cannot be linked. Errors: those of the disk.
  absl::Status Share(wal::PartitionId partition, const storage::StorePath& file,
                     const storage::StorePath& home) ABSL_LOCKS_EXCLUDED(mutex_);
  // The same for the payload of a pack whose entry is about to be applied.
  absl::Status SharePayload(wal::PartitionId partition, const TransactionId& id,
                            const wal::AddPack& pack);

 private:
  storage::FileSystem* const fs_;
  const bool keeps_durable_;
  storage::Mutex mutex_{storage::MutexRank::kSnapshot};  // Held around calls of the file system.
  // Where files of each name have been. A pack is named after its content.
  absl::flat_hash_map<std::pair<wal::PartitionId, std::string>, std::vector<storage::StorePath>>
      paths_ ABSL_GUARDED_BY(mutex_);
  size_t files_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_SCAN_TWIN_PACKS_H_
