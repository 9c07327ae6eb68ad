// Puts the small files of packs in place from their log entries. Forks share such a file by hard
// links, though each of their entries has its content. Written once for each, it could need far
// more room than the store ever did. Private to txn/. Thread-safe.
#ifndef REPOTXN_TXN_APPLY_REPLAYED_PACKS_H_
#define REPOTXN_TXN_APPLY_REPLAYED_PACKS_H_

#include <cstdint>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "storage/base/sync.h"
#include "storage/file_system.h"
#include "txn/apply/directory_writer.h"
#include "wal/operation.h"

namespace repotxn::txn {

class ReplayedPacks {
 public:
  // Both must outlive it.
  ReplayedPacks(storage::FileSystem* fs, DirectoryWriter* writer) : fs_(fs), writer_(writer) {}

  // Gives `target` the content of `file`, whatever a crash has left there. A file that it keeps
  // has been synced and compared. One that it writes is durable with the next checkpoint.
  absl::Status Place(const wal::PayloadFile& file, const storage::StorePath& target);

 private:
  struct Placed {
    storage::StorePath path;
    uint64_t inode = 0;
  };

  absl::StatusOr<bool> IsDurablyIntact(const wal::PayloadFile& file,
                                       const storage::StorePath& path);
  // False if `twin` has changed or gone, or cannot be linked.
  bool LinkToTwin(const wal::PayloadFile& file, const Placed& twin,
                  const storage::StorePath& target);

  storage::FileSystem* const fs_;
  DirectoryWriter* const writer_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  absl::flat_hash_map<std::string, Placed> placed_ ABSL_GUARDED_BY(mutex_);  // By digest.
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_APPLY_REPLAYED_PACKS_H_
