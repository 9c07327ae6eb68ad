// What the store has recorded about the deltas of its packs. Private to the library.
#ifndef REPOTXN_TXN_PACK_DELTAS_H_
#define REPOTXN_TXN_PACK_DELTAS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "storage/id128.h"

namespace repotxn::txn {

class Transaction;

// A clone may search so many objects again for each that is unsearched.
inline constexpr int64_t kSearchedPerUnsearchedMax = 4;

enum class PackOrigin : uint8_t {
  // A repack has searched it, it has arrived whole in a large push or an import, or it was merged
  // from such packs.
  kSearched,
  // The store has put it together without a search. Git would wrongly assume that its objects have
  // been compared with each other.
  kJoined,
  // It has no record, and so few objects that Git would have stored them loose.
  kSmall,
  // It has no record: an older release has written it, or the record is lost.
  kUnknown,
};

struct PackDeltas {
  std::string name;
  PackOrigin origin = PackOrigin::kUnknown;
  int64_t objects = 0;
  int64_t bytes = 0;

  bool awaits_search() const {
    return origin == PackOrigin::kJoined || origin == PackOrigin::kSmall;
  }
};

// Whether a copy of these packs would be noticeably too large without a search.
inline bool NeedSearchWhenCopied(const std::vector<PackDeltas>& packs) {
  int64_t joined = 0, others = 0;
  for (const PackDeltas& pack : packs)
    (pack.origin == PackOrigin::kJoined ? joined : others) += pack.bytes;
  return joined > others / 16;
}

// Describes the present packs of a repository and its pools. The reads are not declared.
absl::StatusOr<std::vector<PackDeltas>> ListPackDeltas(Transaction& transaction,
                                                       const RepositoryId& id);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_PACK_DELTAS_H_
