// The disk of a store, with the waiting packs at their places. Private to the library.
//
// Listing and reading answer from memory, so code in this process cannot take a waiting pack for an
// absent one. Any other use of such a file, or of a directory above it, first writes the packs of
// that repository.
//
// Another process finds a repository only through AbsolutePath(), which writes its waiting packs
// and those of its pools, or fails. SyncAll() and SyncDirectory() do not write them.
//
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_PACKS_WAITING_FILE_SYSTEM_H_
#define REPOTXN_TXN_PACKS_WAITING_FILE_SYSTEM_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "storage/fs/forwarding_file_system.h"
#include "txn/packs/pack_keeper.h"

namespace repotxn::txn {

class WaitingFileSystem final : public storage::ForwardingFileSystem<> {
 public:
  using StorePath = storage::StorePath;

  WaitingFileSystem(storage::FileSystem* disk, PackKeeper* packs)
      : ForwardingFileSystem(disk), disk_(disk), packs_(packs) {}

  Readable OpenForRead(const StorePath& path) override;
  Readable OpenPastCache(const StorePath& path) override;
  absl::StatusOr<storage::FileInfo> Stat(const StorePath& path) override;
  bool LooksUnchanged(const StorePath& path, const storage::FileInfo& seen) override;
  Entries List(const StorePath& path) override;
  absl::StatusOr<std::string> AbsolutePath(const StorePath& path) override;

  Writable OpenForWrite(const StorePath& path, storage::OpenMode mode,
                        uint32_t permissions) override;
  absl::Status Remove(const StorePath& path) override;
  absl::Status RemoveDirectory(const StorePath& path) override;
  absl::Status Rename(const StorePath& from, const StorePath& to) override;
  absl::Status Link(const StorePath& from, const StorePath& to) override;
  absl::Status SetModified(const StorePath& path, absl::Time time) override;
  absl::Status SetPermissions(const StorePath& path, uint32_t permissions) override;
  absl::Status SyncFile(const StorePath& path) override;
  absl::Status SyncFiles(absl::Span<const StorePath> paths) override;
  bool TryOverwrite(const StorePath& path, absl::string_view content,
                    uint32_t permissions) override;

 private:
  struct File {
    std::shared_ptr<WaitingPack> pack;
    size_t index = 0;  // In WaitingPack::contents.
  };

  std::optional<File> FindFile(const StorePath& path) const;
  // The packs that wait in `directory` or below it, if that is within a repository.
  PackKeeper::Packs PacksBelow(const StorePath& directory) const;
  absl::Status SettleFile(const StorePath& path);
  absl::Status SettleDirectory(const StorePath& path);

  storage::FileSystem* const disk_;
  PackKeeper* const packs_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_PACKS_WAITING_FILE_SYSTEM_H_
