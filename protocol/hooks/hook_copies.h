// Keeps the refs equal in all copies of a repository in which hooks or their jobs still run.
//
// With Git they all share one directory, so a slow mirror job pushes the newest refs. In a copy
// that stayed as it was made, it would undo the work of a later job.
//
// Thread-safe. The calls for one repository wait for each other, but never for a hook to end.
#ifndef REPOTXN_PROTOCOL_HOOK_COPIES_H_
#define REPOTXN_PROTOCOL_HOOK_COPIES_H_

#include <map>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "storage/base/sync.h"
#include "storage/id128.h"
#include "txn/hook_directory.h"

namespace repotxn::protocol {

class HookCopies {
 public:
  // `copy` is of an existing repository, and must be removed before it is destroyed. Until then,
  // collect its writes only inside Exclusively().
  void Add(txn::HookDirectory* copy);
  void Remove(txn::HookDirectory* copy);

  // Gives the copies of repository `id` its newest refs.
  // Errors: those of txn::HookDirectory::Refresh().
  absl::Status Refresh(const RepositoryId& id);

  using Copies = std::vector<txn::HookDirectory*>;
  // Runs `body` with the copies of repository `id`. It must not call this object.
  void Exclusively(const RepositoryId& id, absl::FunctionRef<void(Copies&)> body)
      ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  struct Group {
    Copies copies;  // They belong to whoever has set `is_taken`.
    bool is_taken = false;
  };

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar released_;
  std::map<RepositoryId, Group> groups_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_HOOK_COPIES_H_
