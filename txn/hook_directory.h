// A private copy of one repository, in which hooks run and from which their writes are collected.
//
// Unlike a WriteSnapshot it belongs to no transaction. Hooks have side effects and must run once,
// so their writes are collected as values, which every retry of a transaction can stage again.
//
// Nothing here is durable; the store removes leftover directories when it opens. Not thread-safe.
#ifndef REPOTXN_TXN_HOOK_DIRECTORY_H_
#define REPOTXN_TXN_HOOK_DIRECTORY_H_

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "storage/id128.h"
#include "storage/object_id.h"
#include "txn/capture.h"
#include "txn/directory_state.h"
#include "txn/object_staging.h"
#include "txn/transaction.h"

namespace repotxn::txn {

struct HookWrites {
  struct File {
    std::string path;
    std::optional<FileValue> before, after;  // No value: absent.
  };

  std::vector<CapturedRef> refs;
  std::vector<File> files;
  std::vector<std::string> made_directories, removed_directories;  // Parents first.
  // Null if the hooks wrote no objects. Otherwise it also holds the objects of the pushed pack, if
  // this is the first collection, and takes that pack's place.
  std::shared_ptr<ObjectStaging> objects;

  // What a repository cannot hold, each as "path (reason)". Reflogs, lock files and the files that
  // Git derives from objects are left out without mention.
  std::vector<std::string> dropped;
  // The copy is no longer a sound repository, so nothing was collected.
  bool is_damaged = false;

  bool empty() const {
    return refs.empty() && files.empty() && made_directories.empty() &&
           removed_directories.empty() && objects == nullptr;
  }
};

// Keeps its staging and the repository's packs on disk while it exists. Once the store is closed or
// destroyed, its calls fail with kUnavailable.
class HookDirectory {
 public:
  // Copies the newest state of the repository that `staging` was made for, together with the
  // staged pack. If there is no repository yet, the copy has only `first_refs`. `shallow` is added
  // to the copy's shallow file.
  static absl::StatusOr<std::unique_ptr<HookDirectory>> Make(
      const std::shared_ptr<ObjectStaging>& staging, const std::vector<ObjectId>& shallow = {},
      const RefValues& first_refs = {});
  virtual ~HookDirectory() = default;

  // A bare repository whose objects/ borrows from the live one.
  virtual const std::string& absolute_path() const = 0;
  // No value if the repository does not exist yet.
  virtual std::optional<RepositoryId> repository() const = 0;
  // As SnapshotDirectory::GitSettings().
  virtual std::vector<std::string> GitSettings() const = 0;
  // Whether the staged pack or the repository has the object. Only before the first Collect().
  virtual absl::StatusOr<bool> HasObject(const ObjectId& oid) = 0;

  // Returns what was written since the last successful call, for transaction `id`. New objects are
  // hashed and checked like pushed ones, with the errors of ObjectStaging::IndexPack().
  virtual absl::StatusOr<HookWrites> Collect(const TransactionId& id) = 0;

  // Gives the refs of `copies`, which are of one existing repository, the same newest values, while
  // programs may run in them. A write to such a ref that was not collected yet is dropped. A copy
  // whose refs cannot be changed is logged and made unusable for Git; its writes can still be
  // collected. After an error no copy has changed.
  static absl::Status Refresh(absl::Span<HookDirectory* const> copies);
};

// Stages `writes` for repository `id`. If somebody else has changed one of the refs or files since
// the hooks saw it, the result is kFailedPrecondition, unless it has the new value already or both
// only appended to a file. A change of the ref format does not count as a change of `config`. After
// an error, abort the transaction.
//
// With `left_out`, a write that is refused is only described there, and the others are staged.
absl::Status StageHookWrites(Transaction& txn, const RepositoryId& id, const HookWrites& writes,
                             std::vector<std::string>* left_out = nullptr);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_HOOK_DIRECTORY_H_
