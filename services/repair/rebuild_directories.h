// Brings the repository directories to the end of the retained log. Private to txn/.
//
// Every step can be repeated, and nothing is synced. Errors are those of the file system. Damage to
// a repository is added to the notes, so that it does not keep the others shut. Thread-compatible.
#ifndef REPOTXN_TXN_REBUILD_DIRECTORIES_H_
#define REPOTXN_TXN_REBUILD_DIRECTORIES_H_

#include <atomic>
#include <optional>
#include <string>
#include <vector>

#include "refs/ref_backend.h"
#include "services/repair/retained_log.h"
#include "txn/apply/materializer.h"
#include "wal/log/payload_store.h"

namespace repotxn::txn {

class DirectoryRebuilder {
 public:
  // The arguments must outlive it.
  DirectoryRebuilder(storage::FileSystem* fs, RetainedLog* log, std::vector<std::string>* notes)
      : fs_(fs), log_(log), notes_(notes) {}

  // Changes that cannot be written are added to `set_aside` (txn/apply/set_aside.h) under `stamp`.
  absl::Status WriteRepositories(const TransactionId& stamp, storage::MetadataBatch* set_aside);
  // Makes each `config` declare the ref format of its directory. They differ if a repository was
  // set aside in the middle of a migration that the log no longer has. The rows must be complete.
  absl::Status AlignConfigs();
  // Makes the symlinks and group directories match the "p/" rows.
  absl::Status WritePaths();

 private:
  // Returns whether the repository has a directory.
  absl::StatusOr<bool> Create(const RepositoryId& id, const LoggedRepository& repository);
  absl::Status WriteObjects(const RepositoryId& id, const LoggedRepository& repository);
  // Returns false if neither the repository nor the payload has an intact copy.
  absl::StatusOr<bool> WritePack(const LoggedOperation<wal::AddPack>& logged);
  absl::StatusOr<bool> RestorePayload(const TransactionId& id, const wal::PayloadFile& file);
  absl::StatusOr<bool> Matches(const storage::StorePath& path, const wal::PayloadFile& file);
  // The ref format that `config` declares, if the directory has another and a lost migration can
  // be the reason.
  absl::StatusOr<std::optional<RefFormat>> ContradictedFormat(const RepositoryId& id,
                                                              const refs::RefBackend& backend,
                                                              const std::string& config);
  // Returns what a damaged file kept from being written.
  absl::StatusOr<RepositoryState::Changes> WriteRefsAndFiles(const RepositoryId& id,
                                                             const LoggedRepository& repository);

  storage::FileSystem* const fs_;
  RetainedLog* const log_;
  std::vector<std::string>* const notes_;
  wal::PayloadStore payloads_{fs_};
  const std::atomic<uint64_t> end_lsn_{log_->end.lsn.value()};
  SnapshotRegistry registry_{&end_lsn_};
  StorePacks packs_{fs_};
  RepositoryTable states_{fs_, &packs_};
  Materializer materializer_{fs_, &states_, /*rows=*/nullptr, &registry_};
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REBUILD_DIRECTORIES_H_
