// The first attempt of Store::Run() for callers whose tasks share threads. It needs no thread while
// its body runs or its commit is synced. Thread-safe.
#ifndef REPOTXN_TXN_CALLS_FIRST_ATTEMPT_H_
#define REPOTXN_TXN_CALLS_FIRST_ATTEMPT_H_

#include <memory>

#include "absl/status/statusor.h"
#include "txn/store.h"

namespace repotxn::txn {

// Like Store::Begin(), but the commit never overtakes writers that stand in line for one of its
// keys. If this call, the body or the commit gives kAborted, go on with Store::Run().
absl::StatusOr<std::unique_ptr<Transaction>> BeginFirstAttempt(Store& store,
                                                               const RunOptions& options);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CALLS_FIRST_ATTEMPT_H_
