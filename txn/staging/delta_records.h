// Reads and stages the records of how packs were made (txn/pack_deltas.h). Private to txn/.
//
// A record is a hint that only steers the effort of repacks and fetches. A pack is named after its
// content, so its record cannot become wrong. Records therefore take no locks, are read outside the
// snapshot, and count as absent if they cannot be read. A small push writes none.
#ifndef REPOTXN_TXN_STAGING_DELTA_RECORDS_H_
#define REPOTXN_TXN_STAGING_DELTA_RECORDS_H_

#include <optional>
#include <string>
#include <vector>

#include "txn/pack_deltas.h"
#include "txn/staging/staged_changes.h"
#include "txn/state/committed_state.h"
#include "wal/operation.h"

namespace repotxn::txn {

// Returns kSearched, kJoined or nothing.
std::optional<PackOrigin> RecordedOrigin(CommittedState& committed, const RepositoryState& live,
                                         const std::string& pack);
PackDeltas DeltasOf(CommittedState& committed, const RepositoryState& live,
                    const std::string& pack);
// The same for the present packs of a repository, and for those of its whole chain at `at`.
absl::StatusOr<std::vector<PackDeltas>> DeltasOfAll(CommittedState& committed,
                                                    const RepositoryState& live);
absl::StatusOr<std::vector<PackDeltas>> DeltasOfChain(CommittedState& committed,
                                                      const RepositoryId& id, wal::Lsn at);

// Stages a pack with the record of its origin. All packs but that of a push are staged here.
void StagePack(wal::AddPack pack, PackOrigin origin, StagedRepository* repository);
// Stages the removal of a committed pack, and of its record if it has one.
void StagePackRemoval(CommittedState& committed, const std::string& pack,
                      StagedRepository* repository);

// Whether a new pack would count as kSmall without a record.
bool IsSmallPack(const wal::AddPack& pack, ObjectFormat format);
// The operation that records kSearched or kJoined, and the one that removes the record.
wal::PutKey OriginRecord(const StagedRepository& repository, const std::string& pack,
                         PackOrigin origin);
wal::DeleteKey OriginRemoval(const StagedRepository& repository, const std::string& pack);

// Removes all records that the repository has at the snapshot.
absl::Status StageRemovalOfOrigins(CommittedState& committed, wal::Lsn snapshot,
                                   StagedRepository* repository);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_DELTA_RECORDS_H_
