// Requests to the scrubber and its results. See docs/server/housekeeping.md.
//
// Everything here describes one node's disk. Value types; thread-compatible.
#ifndef REPOTXN_TXN_SCRUB_H_
#define REPOTXN_TXN_SCRUB_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "../storage/id128.h"
#include "../storage/progress.h"
#include "../storage/wait_limit.h"
#include "../txn/repository_path.h"
#include "absl/status/status.h"
#include "absl/time/time.h"

namespace repotxn::txn {

// What is wrong with a file. Later releases may add kinds.
enum class DamageKind : uint8_t {
  kOther,  // For example, it cannot be read or parsed.
  kMissing,
  kChanged,  // Its size or content is not what was committed.
  kNotExecutable,
  kWrongRefs,        // The refs are not those that were committed, and no file can be named.
  kBadRefStorage,    // A table, a stub or `config` does not suit the ref format.
  kMissingObject,    // The file is intact, but the object of one of its refs is lost.
  kMissingLayer,     // The commit-graph chain names a file that is lost.
  kWrongAlternates,  // It does not list the pools that the catalogue records.
  kFailsFsck,        // `git fsck` has failed, or has yet to pass after an accepted loss.
  kDiffersFromPeer,
  kCopyLost,  // The copy in the bucket is missing or has other content.
  // The bucket refuses to return the copy. It may be intact, so it can never be given up.
  kCopyUnreadable,
};

struct FileDamage {
  std::string file;     // Relative to the repository. Any bytes.
  std::string problem;  // For people. Programs use `kind`.
  DamageKind kind = DamageKind::kOther;

  // The problem already expresses the kind, so a value that was made without one is equal too.
  friend bool operator==(const FileDamage& a, const FileDamage& b) {
    return a.file == b.file && a.problem == b.problem;
  }
};

// The result of a repository's last scrub.
struct RepositoryScrub {
  RepositoryId id;
  std::string path;
  std::optional<absl::Time> verified_at;  // When it was last found free of damage.
  std::vector<FileDamage> damage;         // At most 16 files are named.
};

struct ScrubRequest {
  // Unset: the metadata store and all repositories, including those that can still be undeleted.
  std::optional<RepositoryPath> repository = std::nullopt;
  // In a cluster, also compare with the other nodes and repair from them.
  bool repair = true;
  // At the deadline the scrub returns what it has found so far.
  absl::Time deadline = absl::InfiniteFuture();
  storage::CancellationToken cancellation{};
  storage::ProgressCallback progress{};
};

struct ScrubReport {
  int64_t repositories_checked = 0;
  int64_t files_repaired = 0;
  bool is_complete = true;               // False if the deadline came first.
  std::vector<RepositoryScrub> damaged;  // What remains damaged.
  absl::Status metadata;                 // kDataLoss if meta/ is damaged.
};

struct ScrubOverview {
  // Since the store was opened.
  int64_t repositories_checked = 0;
  int64_t bytes_read = 0;
  int64_t files_repaired = 0;

  std::optional<absl::Time> pass_completed_at;  // The end of the last pass over all repositories.
  int64_t repositories_damaged = 0;
  std::vector<RepositoryScrub> damaged;  // The first 100 of them.
  absl::Status metadata;                 // kDataLoss if meta/ is damaged.

  // As of the last look (StoreOptions::inventory_interval). Deleted repositories do not count.
  int64_t repositories_without_inventory = 0;
  struct WithoutInventory {
    std::string path;
    std::string reason;  // Why this node could not log one; empty if it has not tried.
  };
  std::vector<WithoutInventory> without_inventory = {};  // The first 100 of them.
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_SCRUB_H_
