// Records which history of a backup directory is the current one, once a restored store has written
// there. The time of the last write cannot tell: a restore drill may write while the store that it
// was restored from is alive but idle.
//
// A claim is an empty file claims/<number>-<incarnation>, and the highest number counts. A restored
// store may be a trial, so it only enters itself below the current history until it is told to back
// up. If the earlier store is running at that moment, it claims the directory back. The lowest
// number of each history gives that order. A store that was never restored has number 0.
//
// Thread-compatible. Stores that claim at the same moment may pick the same number; all readers
// then agree on one of them, and the next Take() puts the order right.
#ifndef REPOTXN_TXN_BACKUP_HISTORY_CLAIMS_H_
#define REPOTXN_TXN_BACKUP_HISTORY_CLAIMS_H_

#include <cstdint>
#include <optional>
#include <set>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "services/backup_directory/directory.h"
#include "storage/id128.h"

namespace repotxn::txn::backup {

using HistoryClaim = std::pair<uint32_t, StoreId>;

// Returns nothing for a name that is not that of a claim.
std::optional<HistoryClaim> ParseClaimName(absl::string_view name);

class HistoryClaims {
 public:
  struct Claimant {
    StoreId incarnation;
    bool is_restored = false;
  };

  // Errors: those of the directory.
  static absl::StatusOr<HistoryClaims> Load(Directory* directory);

  // Unset if no restored store and no cluster has written.
  std::optional<StoreId> current() const;
  // False for the history of a release that made no claims.
  bool Includes(const StoreId& incarnation) const { return FirstOf(incarnation).has_value(); }

  // Whether the claimant's history is older than the current one, of which there must be one.
  bool IsEarlier(const Claimant& claimant) const;

  // Makes the claimant's history the current one, durably. Errors: those of the directory.
  absl::Status Take(Directory* directory, const Claimant& claimant);
  // Enters the claimant's history, unless it is included, and leaves `holder` current. A restore
  // would take a history without any claim if it was the last to write. Errors: as above.
  absl::Status Yield(Directory* directory, const Claimant& claimant, const StoreId& holder);

 private:
  std::optional<HistoryClaim> FirstOf(const StoreId& incarnation) const;
  uint32_t NextNumber() const { return claims_.empty() ? 1 : claims_.rbegin()->first + 1; }
  absl::Status Add(Directory* directory, const HistoryClaim& claim);

  std::set<HistoryClaim> claims_;
};

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_TXN_BACKUP_HISTORY_CLAIMS_H_
