// Checks that a store with a bucket loses no pack, and leaves no garbage there.
#ifndef REPOTXN_FUZZ_SCENARIO_BUCKET_PACK_CHECK_H_
#define REPOTXN_FUZZ_SCENARIO_BUCKET_PACK_CHECK_H_

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "fuzz/scenario/run/disk.h"
#include "fuzz/scenario/run/recorder.h"
#include "txn/store.h"

namespace repotxn::scenario {

// The packs of one state of a repository. The store tells only their number, and the directory may
// still have removed ones.
struct NamedPacks {
  RepositoryId id;
  std::string path;
  int64_t count = 0;
  std::set<std::string> among = {};
  // A reader may be streaming these, so their copies must stay even after a download.
  std::set<std::string> evicted = {};
  uint64_t partition = 0;
};

// Those of each live repository and each network's pool, at the newest state.
absl::StatusOr<std::vector<NamedPacks>> ListNamedPacks(txn::Store& store, const Disk& disk);
// They must be intact on the disk or, unless `on_disk`, in the bucket.
absl::Status CheckPacksExist(const NamedPacks& named, const Disk& disk, bool on_disk);
// The same for all that the store names, except those that wait in memory.
absl::Status CheckPacksOfState(txn::Store& store, const Disk& disk);
// Leaves out what a detachment has left behind.
BucketObjects AttachedObjects(txn::Store& store, const Disk& disk);

// These two need a store that is otherwise at rest. Background work must leave one intact copy of
// each pack in the bucket, one claim, and nothing else.
absl::Status CheckBucketComesToRest(txn::Store& store, const Disk& disk, Recorder& clock);
// Has the store download all that is evicted.
absl::Status CheckPacksReturn(txn::Store& store, const Disk& disk);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_BUCKET_PACK_CHECK_H_
