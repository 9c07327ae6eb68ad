// The step `expunge`.
#ifndef REPOTXN_FUZZ_SCENARIO_STORE_EXPUNGE_H_
#define REPOTXN_FUZZ_SCENARIO_STORE_EXPUNGE_H_

#include <string>

#include "fuzz/scenario/bucket/stored_packs.h"
#include "fuzz/scenario/run/recorder.h"
#include "txn/store.h"

namespace repotxn::scenario {

// Expunges the blob of a sample commit, or the sample tag, from the repository at `path`.
std::string PerformExpunge(txn::Store& store, Recorder& recorder, const std::string& path,
                           Call call);
// Searches every file and object for the id and the packed bytes of what PerformExpunge() names.
absl::Status CheckNoFileHolds(storage::FileSystem& fs, const BucketObjects& bucket,
                              const std::string& sample);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_STORE_EXPUNGE_H_
