// The steps that make the calls of txn/git_operations.h and txn/quota.h.
#ifndef REPOTXN_FUZZ_SCENARIO_STORE_HOST_CALLS_H_
#define REPOTXN_FUZZ_SCENARIO_STORE_HOST_CALLS_H_

#include <string>

#include "absl/status/statusor.h"
#include "fuzz/scenario/history.h"
#include "fuzz/scenario/vocabulary.h"
#include "txn/store.h"

namespace repotxn::scenario {

// Returns the result of the step, or the error of the call.
absl::StatusOr<std::string> PerformHostCall(txn::Store& store, txn::Transaction& txn,
                                            const RepositoryNames& names, const Call& call);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_STORE_HOST_CALLS_H_
