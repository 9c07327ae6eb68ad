#include "services/housekeeping/round_lists.h"

#include <limits>
#include <string>

#include "locks/derivation.h"
#include "storage/status_macros.h"
#include "txn/state/file_hold.h"

namespace repotxn::txn {

absl::StatusOr<std::vector<RepositoryId>> ListWholeRound(CommittedState& state) {
  constexpr int kRoundRowsAtOnce = 1000;
  std::vector<RepositoryId> all;
  for (const absl::string_view prefix : {absl::string_view(), locks::kNetworkPathPrefix}) {
    for (std::string after;;) {
      REPOTXN_ASSIGN_OR_RETURN(const auto rows,
                               state.ListRepositories(prefix, after, kRoundRowsAtOnce));
      for (const RepositoryInfo& row : rows) all.push_back(row.id);
      if (std::ssize(rows) < kRoundRowsAtOnce) break;
      after = rows.back().path;
    }
  }
  return all;
}

absl::StatusOr<std::vector<RepositoryId>> ListSlice(CommittedState& state, uint8_t* byte) {
  constexpr size_t kSliceRepositoriesMin = 4096;
  std::vector<RepositoryId> slice;
  const ScopedSnapshot snapshot(state.registry());
  for (int n = 0; n < 256 && (n < kSliceBytesMin || slice.size() < kSliceRepositoriesMin);
       ++n, ++*byte) {
    const std::string prefix = {'r', '/', static_cast<char>(*byte)};
    REPOTXN_ASSIGN_OR_RETURN(const auto rows, state.rows()->Scan(prefix, "", snapshot.lsn(),
                                                                 std::numeric_limits<int>::max()));
    for (const Row& row : rows) {
      REPOTXN_ASSIGN_OR_RETURN(slice.emplace_back(), RepositoryId::FromBytes(row.key.substr(2)));
    }
  }
  return slice;
}

}  // namespace repotxn::txn
