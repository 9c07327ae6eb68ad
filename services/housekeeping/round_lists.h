// Lists the repositories that a round of housekeeping visits. Thread-safe.
#ifndef REPOTXN_SERVICES_HOUSEKEEPING_ROUND_LISTS_H_
#define REPOTXN_SERVICES_HOUSEKEEPING_ROUND_LISTS_H_

#include <cstdint>
#include <vector>

#include "absl/status/statusor.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {

// A slice covers at least so many of the 256 first bytes of an id, so 24 rounds cover any store.
inline constexpr int kSliceBytesMin = 11;

// The pools of networks come last, after their members have fed them.
absl::StatusOr<std::vector<RepositoryId>> ListWholeRound(CommittedState& state);

// Begins with the ids whose first byte is `*byte`, and advances that to the next slice.
absl::StatusOr<std::vector<RepositoryId>> ListSlice(CommittedState& state, uint8_t* byte);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_HOUSEKEEPING_ROUND_LISTS_H_
