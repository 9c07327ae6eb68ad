// One repository of a store copy on its way from the source (services/replica/copy_repositories.h):
// private to txn/. It is built in a directory of staging/, and checked against its inventory.
//
// Errors are those of this node's disk, and kDataLoss for a malformed stream. Single-threaded.
#ifndef REPOTXN_SERVICES_REPLICA_ARRIVING_REPOSITORY_H_
#define REPOTXN_SERVICES_REPLICA_ARRIVING_REPOSITORY_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "services/scan/copy_stream.h"
#include "storage/base/checksum.h"
#include "storage/file_system.h"
#include "txn/format/bundle.h"
#include "txn/format/inventory.h"

namespace repotxn::txn {

// What the source's rows say of a repository.
struct ExpectedRepository {
  RepositoryId id;
  ObjectFormat format = ObjectFormat::kSha1;
  RepositoryInventory inventory;
  std::vector<RepositoryId> pools = {};
  // The files of packs that this node has already, and that are not sent.
  std::set<std::string> present = {};
  // Bundles that stay in the bucket, and those of their files that are not `present`.
  std::vector<Bundle> uploaded = {};
  std::set<std::string> evicted = {};
  wal::PartitionId partition = 0;
};

class ArrivingRepository {
 public:
  // `fs` and `expected` must outlive it. `directory` must not exist.
  ArrivingRepository(storage::FileSystem* fs, const ExpectedRepository* expected,
                     storage::StorePath directory);

  absl::Status Begin();
  // The rows of the stream (services/scan/copy_stream.h).
  absl::Status TakeItem(const CopiedItem& item);
  absl::Status TakeData(absl::string_view bytes);
  absl::Status DropItem();

  // `newest` is the LSN of the source's inventory after the last file was read. Returns whether the
  // repository is sound. If so, it has replaced this node's directory.
  absl::StatusOr<bool> Install(wal::Lsn newest);
  // Otherwise call this. It moves the packs that arrived intact to this node's directory, so that
  // they are not sent twice, and removes the rest.
  absl::Status Salvage();

  int64_t files() const { return files_; }

 private:
  absl::Status CloseFile();
  absl::StatusOr<bool> IsSound(wal::Lsn newest);

  storage::FileSystem* const fs_;
  const ExpectedRepository& expected_;
  const storage::StorePath directory_;

  // The file that is being written.
  std::unique_ptr<storage::WritableFile> file_;
  std::string name_;
  uint32_t mode_ = 0;
  const InventoryItem* item_ = nullptr;
  std::optional<storage::Sha256Stream> digest_;

  std::vector<std::string> intact_;     // The items of the inventory that have arrived.
  std::vector<std::string> unchecked_;  // Object files that the inventory does not list.
  std::set<std::string> directories_;
  bool has_doubt_ = false;
  int64_t files_ = 0;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_REPLICA_ARRIVING_REPOSITORY_H_
