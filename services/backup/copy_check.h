// Decides which repositories are damaged in a backup that is being written.
//
// The store changes during the copy, so a file that was not copied as the inventory describes it is
// only a suspect. It is cleared if one of the backup's own entries writes or removes it. Refs
// cannot be judged file by file, so they are compared in the store right after they were copied.
// Not thread-safe. The arguments must outlive the object.
#ifndef REPOTXN_SERVICES_BACKUP_COPY_CHECK_H_
#define REPOTXN_SERVICES_BACKUP_COPY_CHECK_H_

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "services/scan/repository_inspector.h"
#include "services/scan/scrub_records.h"
#include "txn/apply/copy_view.h"
#include "txn/backup.h"
#include "txn/format/inventory.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn::backup {

// Make the calls in the order of their declarations. Errors are those of the store.
class CopyCheck {
 public:
  CopyCheck(RepositoryInspector inspector, objects::ReadPacer pacer)
      : inspector_(inspector), state_(inspector.state()), pacer_(std::move(pacer)) {}

  absl::Status Begin();
  void NoteRow(absl::string_view key);

  // Call it before each item of the walk is copied.
  absl::Status Visit(CopyView& view, const RepositoryFile& file, storage::FileKind kind);
  // Whether NoteCopied() needs the digest of the current file.
  bool wants_digest() const { return expected_ != nullptr; }
  // The inventory's item for the current file, or null.
  const InventoryItem* expected() const { return expected_; }
  // That of the current file's repository. Requires expected().
  wal::PartitionId partition() const { return repository_->partition(); }
  // Returns whether the copy of the current file is intact.
  absl::StatusOr<bool> NoteCopied(int64_t size, absl::string_view sha256);
  // The previous backup has found the content intact, so only the size is compared.
  void NoteShared(int64_t size);
  absl::Status EndWalk(CopyView& view);

  void NoteEntry(const wal::Manifest& manifest);
  // Sets `damaged_source` and `damaged_repositories`. Every entry of the backup must be visible.
  absl::Status Finish(BackupInfo* info);

 private:
  absl::Status Enter(const RepositoryId& id);
  absl::Status Leave(CopyView& view);
  absl::Status ScanIfScrubbedAsDamaged();
  absl::Status NoteFailure(const absl::Status& status);

  RepositoryInspector inspector_;
  CommittedState* const state_;
  const objects::ReadPacer pacer_;
  std::set<RepositoryId> set_aside_, visited_;
  // The names of files. An empty one stands for the whole directory.
  std::map<RepositoryId, std::set<std::string>> suspects_;
  std::map<RepositoryId, std::string> damaged_;
  // What the scrubber has found and no scan has disproved. A repair may have followed.
  ScrubRecords::DamageMap scrubbed_;

  // The repository that the walk is in. It has no state if it is not in the catalogue.
  RepositoryId id_;
  std::shared_ptr<RepositoryState> repository_;
  uint64_t recoveries_ = 0;
  std::optional<RepositoryInventory> inventory_;
  std::set<std::string> uncopied_;
  bool has_linked_files_ = false;
  std::string name_;
  const InventoryItem* expected_ = nullptr;
};

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_SERVICES_BACKUP_COPY_CHECK_H_
