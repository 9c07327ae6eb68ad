// Tells when so many objects lack a commit-graph and a bitmap that `indexes` must not wait for its
// interval, as after an import, an adoption or a first push. Thread-safe.
#ifndef REPOTXN_SERVICES_HOUSEKEEPING_UNINDEXED_OBJECTS_H_
#define REPOTXN_SERVICES_HOUSEKEEPING_UNINDEXED_OBJECTS_H_

#include <cstdint>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "storage/id128.h"
#include "txn/state/committed_state.h"
#include "wal/operation.h"

namespace repotxn::txn {

// Fewer objects are walked in about the time that Git takes to start.
inline constexpr int64_t kManyObjects = 1000;

// It does no I/O.
bool HasManyObjects(const wal::AddPack& pack);

// Whether the packs that are younger than the indexes hold many objects, and a noticeable share of
// all. The task last ran at `considered_at`, which may have left no trace on the disk. A repository
// that cannot have a commit-graph lacks nothing. Errors: those of the file system and the
// catalogue.
absl::StatusOr<bool> DoManyObjectsLackIndexes(CommittedState& state, const RepositoryId& id,
                                              absl::Time considered_at);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_HOUSEKEEPING_UNINDEXED_OBJECTS_H_
