// A live repository as the materializer hands it to a ref backend for one batch.
// The caller holds the repository's latch. The arguments must outlive the object.
#ifndef REPOTXN_TXN_APPLY_LIVE_REF_DIRECTORY_H_
#define REPOTXN_TXN_APPLY_LIVE_REF_DIRECTORY_H_

#include <string>
#include <vector>

#include "refs/ref_directory.h"
#include "txn/apply/directory_writer.h"
#include "txn/apply/file_checksums.h"
#include "txn/state/repository_state.h"

namespace repotxn::txn {

class LiveRefDirectory final : public refs::RefDirectory {
 public:
  // `checksums` may be null.
  LiveRefDirectory(DirectoryWriter* writer, FileChecksums* checksums,
                   const RepositoryState* repository)
      : writer_(writer), checksums_(checksums), repository_(repository) {}

  // Lets Put() overwrite a loose ref's file, which costs far less than a new inode. Every reader
  // must then either hold the latch, or have made a hard link under it. A torn write is repaired
  // from the log, like a lost rename.
  void AllowOverwrites() { may_overwrite_ = true; }

  storage::FileSystem& fs() override { return writer_->fs(); }
  const storage::StorePath& path() const override { return repository_->directory(); }

  absl::Status Put(absl::string_view name, absl::string_view content) override;
  absl::Status PutSynced(absl::string_view name, absl::string_view content) override;
  absl::Status Remove(absl::string_view name, absl::string_view kept) override;
  absl::Status MakeDirectory(absl::string_view name) override;
  absl::Status SetAside(absl::string_view name) override;
  absl::Status SyncDirectory(absl::string_view name) override;
  absl::Status SyncAll() override;

  Replayed replayed() const override;
  absl::StatusOr<bool> MatchesChecksum(absl::string_view name, absl::string_view content) override;
  void RecordChecksum(absl::string_view name, absl::string_view content) override;
  absl::Status ForgetChecksums(const std::vector<std::string>& names) override;
  absl::Status ForgetChecksumsBelow(absl::string_view directory) override;

 private:
  storage::StorePath PathOf(absl::string_view name) const;

  DirectoryWriter* const writer_;
  FileChecksums* const checksums_;
  const RepositoryState* const repository_;
  bool may_overwrite_ = false;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_APPLY_LIVE_REF_DIRECTORY_H_
