// Records which history of a backup directory is the current one, once a restored store has written
// there. The time of the last write cannot tell: a restore drill may write while the store that it
// was restored from is alive but idle.
//
// A claim is an empty file claims/<number>-<incarnation>, and the highest number counts. A restored
// store claims when it first writes, since it usually replaces a lost one. If the earlier store is
// still alive, it claims the directory back, and the later one yields until it is told to back up.
// The lowest number of each history gives that order. A store that was never restored has number 0.
//
// Thread-compatible. Stores that claim at the same moment may pick the same number; all readers
// then agree on one of them, and the next Renew() puts the order right.
#ifndef REPOTXN_TXN_BACKUP_HISTORY_CLAIMS_H_
#define REPOTXN_TXN_BACKUP_HISTORY_CLAIMS_H_

#include <cstdint>
#include <optional>
#include <set>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "services/backup/directory.h"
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
    bool insists = false;  // It also takes the directory from an earlier store.
  };

  // Errors: those of the directory.
  static absl::StatusOr<HistoryClaims> Load(Directory* directory);

  // Unset if no restored store and no cluster has written.
  std::optional<StoreId> current() const;
  // False for the history of a release that made no claims.
  bool Includes(const StoreId& incarnation) const { return FirstOf(incarnation).has_value(); }

  // Makes the claimant's history the current one, durably, unless it has to yield.
  // Errors: those of the directory.
  absl::Status Renew(Directory* directory, const Claimant& claimant);

 private:
  std::optional<HistoryClaim> FirstOf(const StoreId& incarnation) const;
  absl::Status Add(Directory* directory, const HistoryClaim& claim);

  std::set<HistoryClaim> claims_;
};

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_TXN_BACKUP_HISTORY_CLAIMS_H_
