// The health of a store, for callers that must not wait for a write to its disk. Thread-safe.
#ifndef REPOTXN_SERVICES_VERIFY_HEALTH_H_
#define REPOTXN_SERVICES_VERIFY_HEALTH_H_

#include <vector>

#include "txn/activity.h"

namespace repotxn::txn {

// Like CheckHealth(), but writes no probe file, and so never reports `not_writable`.
std::vector<HealthReason> CheckHealthWithoutWriting(Store& store);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_VERIFY_HEALTH_H_
