// Finds out whether a concurrent commit has taken an object away, and which.
//
// It runs only after a call has failed, and declares no reads. Thread-compatible. The arguments of
// the constructor must outlive it, and the snapshot must be in use.
#ifndef REPOTXN_TXN_COMMIT_LOST_OBJECTS_H_
#define REPOTXN_TXN_COMMIT_LOST_OBJECTS_H_

#include <optional>
#include <set>

#include "txn/commit/commit_pipeline.h"
#include "txn/format/lost_race.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {

// The object that an error is about, if it names one.
std::optional<ObjectId> ObjectNamedBy(const absl::Status& error);

class LostObjects {
 public:
  struct User {
    RepositoryId id;
    // The repository itself, and all others in which its objects were looked for.
    std::set<RepositoryId> lenders;
    // Those that it reaches through the links of the snapshot, as the transaction has changed them.
    std::set<RepositoryId> chain;
    // Those against which its staged packs were indexed, possibly before the snapshot.
    std::set<RepositoryId> pack_lenders = {};
    // The transaction removes one of their links, so the committed links show more than it sees.
    bool has_staged_unlink = false;
  };

  LostObjects(CommittedState* state, CommitPipeline* pipeline, wal::Lsn snapshot)
      : state_(*state), pipeline_(*pipeline), snapshot_(snapshot) {}

  // The prune or unlink after `since` through which `repository` has lost `oid`. Returns nothing
  // if it has the object, never had it, or the evidence is gone or cannot be read.
  std::optional<LostRace> Find(const User& repository, const ObjectId& oid, wal::Lsn since);
  // The same for an object that is known to have been missing.
  std::optional<LostRace> FindPrune(const User& repository, const ObjectId& oid, wal::Lsn since);

 private:
  std::optional<LostRace> FindRemoval(const User& repository, const ObjectId& oid, wal::Lsn since,
                                      bool is_in_pool);
  absl::StatusOr<bool> Sees(const RepositoryId& id, const ObjectId& oid);
  bool WasPrunedAt(wal::Lsn lsn, const ObjectId& oid);
  std::optional<LostRace> FindUnlink(const User& repository, const ObjectId& oid);

  CommittedState& state_;
  CommitPipeline& pipeline_;
  const wal::Lsn snapshot_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_COMMIT_LOST_OBJECTS_H_
