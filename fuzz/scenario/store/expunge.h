// The step `expunge`.
#ifndef REPOTXN_FUZZ_SCENARIO_STORE_EXPUNGE_H_
#define REPOTXN_FUZZ_SCENARIO_STORE_EXPUNGE_H_

#include <string>

#include "fuzz/scenario/recorder.h"
#include "txn/store.h"

namespace repotxn::scenario {

// Expunges the blob of a sample commit, or the sample tag, from the repository at `path`.
std::string PerformExpunge(txn::Store& store, Recorder& recorder, const std::string& path,
                           Call call);
// Searches every file for the id of what PerformExpunge() names. The index of a pack has it.
absl::Status CheckNoFileNames(storage::FileSystem& fs, const std::string& sample);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_STORE_EXPUNGE_H_
