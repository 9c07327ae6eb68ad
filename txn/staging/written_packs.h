// Turns the objects that a transaction has written into packs. Private to txn/. Not thread-safe.
//
// Objects wait in StagedRepository::pending_objects, so that a transaction normally adds one pack
// however its writes and ref updates interleave. Once packed they are among the repository's
// stagings, whose links the commit checks again after a concurrent prune.
#ifndef REPOTXN_TXN_STAGING_WRITTEN_PACKS_H_
#define REPOTXN_TXN_STAGING_WRITTEN_PACKS_H_

#include "absl/status/status.h"
#include "txn/staging/object_stager.h"
#include "txn/staging/staged_changes.h"

namespace repotxn::txn {

// Moves pending objects to disk: to free memory, or before a step that reads object directories.
// Whether it succeeds or fails, the transaction sees the same objects afterwards.
absl::Status PackPendingObjects(ObjectStager& stager, const TransactionId& id,
                                StagedRepository* repository);
absl::Status PackAllPendingObjects(ObjectStager& stager, StagedChanges* changes);

// At commit: packs the rest, and adds the packs to the payload and the staged operations.
absl::Status SealWrittenPacks(ObjectStager& stager, StagedChanges* changes);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_WRITTEN_PACKS_H_
