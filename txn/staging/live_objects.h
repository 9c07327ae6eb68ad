// What lies in live repositories, for transactions that pack it anew: private to txn/.
//
// Thread-safe.
#ifndef REPOTXN_TXN_LIVE_OBJECTS_H_
#define REPOTXN_TXN_LIVE_OBJECTS_H_

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "objects/format/pack_index.h"
#include "objects/repack/object_packing.h"
#include "storage/id128.h"
#include "storage/object_id.h"
#include "storage/wait_limit.h"
#include "txn/pack_deltas.h"
#include "txn/staging/staged_changes.h"
#include "txn/state/committed_state.h"
#include "wal/lsn.h"

namespace repotxn::txn {

// Children end when `limit` is cancelled.
objects::ObjectPackingOptions PackingOptions(const CommittedState& committed, ObjectFormat format,
                                             const storage::WaitLimit& limit = {});
// Makes the packing in `staged` follow the repository's `info/attributes` and core.bigFileThreshold. They only steer the search
// for deltas, so the reads are not declared, and a file that cannot be read counts as absent.
absl::Status FollowDeltaSettings(RepositoryState& live, wal::Lsn at, const StagedObjects& staged, objects::ObjectPackingOptions* options);

// objects::OwnPackThreads() at `at`, a snapshot in use. These reads are not declared either.
int64_t OwnPackThreadsAt(RepositoryState& live, wal::Lsn at);

// Answers from the indexes of some packs of one repository, opened at the first question.
class PacksOf {
 public:
  PacksOf(storage::FileSystem* fs, const RepositoryState& live, std::vector<std::string> names)
      : fs_(fs), id_(live.id()), format_(live.format()), names_(std::move(names)) {}
  absl::StatusOr<bool> Contains(const ObjectId& oid);

 private:
  storage::FileSystem* const fs_;
  const RepositoryId id_;
  const ObjectFormat format_;
  const std::vector<std::string> names_;
  std::vector<std::unique_ptr<objects::PackIndex>> indexes_;
};

// Objects that the refs of a repository name at `at`, HEAD included.
absl::StatusOr<std::vector<ObjectId>> AllTips(RepositoryState* live, wal::Lsn at);

// Adds to `reads` whatever a repository may come to use objects by: its packs, its refs, and who borrows from it.
void AddReadsOfUses(const RepositoryId& id, locks::DeclaredReads* reads);

// Stages a pack that was made in the directory of `staged`; none when it has no name. `is_cruft`: it has a list of times.
absl::Status StagePacked(const objects::PackedObjects& packed, std::shared_ptr<StagedObjects> staged, PackOrigin origin,
                         StagedRepository* repository, bool is_cruft = false);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_LIVE_OBJECTS_H_
