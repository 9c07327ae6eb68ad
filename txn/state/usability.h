// Whether a repository can be used, and if not, why. Thread-safe.
#ifndef REPOTXN_TXN_STATE_USABILITY_H_
#define REPOTXN_TXN_STATE_USABILITY_H_

#include <cstdint>
#include <optional>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "wal/lsn.h"

namespace repotxn::txn {

class CommittedState;
class RepositoryState;

enum class Unusable : uint8_t {
  kPurged,
  kSetAside,       // Its directory cannot be written.
  kDeferred,       // A committed pack or link may be missing from its directory.
  kReadsBlocked,   // It differs from its inventory, which also blocks writes.
  kWritesBlocked,  // A scan has found wrong content.
  kReadOnly,
  kEvicted,    // Comes from CommittedState::Hold(), since only a hold keeps the answer true.
  kGitTooOld,  // Comes from RequireGitFor(), when Git is about to get the refs.
};

enum class RepositoryUse : uint8_t {
  kReadObjects,     // Its own and those of its pools.
  kBorrowObjects,   // Only those of its pools.
  kListPacks,       // From its directory, which has to show all that is committed.
  kWriteDirectory,  // The only use that may be asked for under the latch.
  kChangeInventory,
  kChangeContent,
};

// `at` is a snapshot in use. A refusal has a WhyUnusable(), which may be that of a pool. Other
// errors are those of the disk.
absl::Status CheckUsable(CommittedState& committed, RepositoryState& repository, RepositoryUse use,
                         wal::Lsn at);

// The payload with the reason. The message says the same, so it is not shown to users.
inline constexpr absl::string_view kUnusablePayload = "repotxn/unusable";

// Nothing if `status` is no refusal of a repository.
std::optional<Unusable> WhyUnusable(const absl::Status& status);
// Gives an error its reason. An OK status stays so.
absl::Status MarkUnusable(Unusable reason, absl::Status status);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STATE_USABILITY_H_
