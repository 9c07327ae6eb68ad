// Checks that a store finishes its background work by itself.
#ifndef REPOTXN_FUZZ_SCENARIO_REST_CHECK_H_
#define REPOTXN_FUZZ_SCENARIO_REST_CHECK_H_

#include <set>

#include "absl/status/status.h"
#include "fuzz/scenario/run/recorder.h"
#include "storage/file_system.h"
#include "txn/store.h"

namespace repotxn::scenario {

// Runs the background work for a few minutes after the faults have passed. Then the store must be
// ready with nothing set aside, unless it has stopped.
absl::Status CheckRecovers(txn::Store& store, Recorder& clock);

// Runs the background work once, at this moment. Then the payload that no checkpoint has covered
// must be less than `bytes_max`. No transaction may be open.
absl::Status CheckPayloadIsBounded(txn::Store& store, storage::FileSystem& fs, int64_t bytes_max);

// Lets the undelete time pass and runs the background work. Then nothing may be left to remove,
// except in the repositories that readers use. No transaction may be open.
absl::Status CheckComesToRest(txn::Store& store, storage::FileSystem& fs, Recorder& clock,
                              const std::set<RepositoryId>& in_use);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_REST_CHECK_H_
