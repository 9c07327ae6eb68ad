// Estimates how many bytes of a pack a delta search would save. Git assumes that the objects of one
// pack have been compared, which is not true of a pack that was merged from small ones. Private to
// protocol/. Thread-safe.
//
// The answers only steer the effort of a fetch, so a pack that cannot be read counts as searched.
#ifndef REPOTXN_PROTOCOL_FETCH_MISSED_DELTAS_H_
#define REPOTXN_PROTOCOL_FETCH_MISSED_DELTAS_H_

#include <cstdint>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "objects/read/bitmapped_packs.h"
#include "storage/base/sync.h"

namespace repotxn::protocol {

class MissedDeltas {
 public:
  // Whether a search would shrink the first pack of the table by much.
  bool AreManyIn(const objects::BitmappedPacks& packs, const objects::ObjectLookup& lookup);
  // The same for an answer from all packs. An incremental one draws mostly on the smaller packs.
  bool AreManyIn(const objects::ObjectLookup& lookup, bool is_incremental);

 private:
  struct Estimate {
    int64_t bytes = 0;
    int64_t missed = 0;
  };

  // `table` is null or begins with that pack.
  Estimate EstimateOf(const objects::ObjectLookup& lookup, const storage::StorePath& pack,
                      const objects::PackTable* table) ABSL_LOCKS_EXCLUDED(mutex_);

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  // By the name of the pack, which is its checksum.
  absl::flat_hash_map<std::string, Estimate> estimates_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_MISSED_DELTAS_H_
