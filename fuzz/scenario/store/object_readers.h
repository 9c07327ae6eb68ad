// The step `read-object`, which makes one of the calls that read an object.
#ifndef REPOTXN_FUZZ_SCENARIO_STORE_OBJECT_READERS_H_
#define REPOTXN_FUZZ_SCENARIO_STORE_OBJECT_READERS_H_

#include <string>

#include "fuzz/scenario/sample_objects.h"
#include "txn/transaction.h"

namespace repotxn::scenario {

// Returns "ok yes" or "ok no", or another text if the call has given the wrong content.
absl::StatusOr<std::string> ReadSample(txn::Transaction& txn, const RepositoryId& id,
                                       const SampleObject& sample, const std::string& reader);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_STORE_OBJECT_READERS_H_
