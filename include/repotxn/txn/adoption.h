// Takes bare repositories that stock Git made into a store, and gives them back.
//
// The directory lies below the store's root (in a directory of the operator's own, such as `incoming/`), on the same file
// system, and nobody writes to it any more: an adoption is a rename, whatever its size. In order
//   1. Survey: the directory is listed and judged, its refs are read, each object is hashed
//      (`git fsck`) and its closure walked. Nothing is changed; a dry run ends here.
//   2. Staging: when packs hold objects with missing children, the others are copied to a new pack; a pack without a
//      reverse index gets one. They are payload files, as of any transaction.
//   3. Commit: one transaction registers path, id and links. It names the directory and what is set aside. If we die
//      before it is durable, the repository is untouched at its place.
//   4. Directory work: the rename, and the moves to lost-found/adopt-<id>/. If we die before
//      or inside, recovery does it again: the repository is adopted whole.
//   5. A checkpoint, then the answer.
// So at each moment the repository is whole, at one place or the other.
//
// Objects with missing children. Git leaves them behind, unreachable, and a later push could name them. They are set
// aside with all that stands above them; when a ref reaches one the repository is damaged and refused.
//
// Alternates. Repositories that borrow from one another are adopted by one transaction (AdoptTree()), so that no link
// dangles in between; one that borrows from an adopted repository becomes its member; any other is refused. Who borrows
// from outside the tree cannot be seen: adopt them together.
//
// Thread-safe, as Store.
#ifndef REPOTXN_TXN_ADOPTION_H_
#define REPOTXN_TXN_ADOPTION_H_

#include <cstdint>
#include <string>
#include <vector>

#include "../objects/git_objects.h"
#include "../storage/id128.h"
#include "../storage/object_id.h"
#include "../storage/progress.h"
#include "../storage/wait_limit.h"
#include "../wal/lsn.h"
#include "absl/time/time.h"

namespace repotxn::txn {

// The refusals that have a remedy of their own. Later releases may add kinds.
enum class RefusalKind : uint8_t {
  kOther,
  kSymbolicLink,
  kSpecialFile,
  kLockInUse,
  kGrafts,
  kRemoteObjects,  // A partial clone, or HTTP alternates.
  kGitTooOld,
  kUnknownExtension,
  kRedirection,
  kLinkedWorkTree,
  kNotBare,
  kWorkTree,
  kIncludedConfig,
  kNoRepository,
  kBadHead,
  kMissingObject,
  kBranchIsNoCommit,
  kFailsFsck,
  kSharesWithRefused,
  kPathTaken,
  kBadAlternates,
  kExplained,  // The reason ends with the remedy.
};

// A path in the repository ("" is the whole) and what is to be said about it.
struct AdoptionFinding {
  std::string path;
  std::string reason;
  RefusalKind kind = RefusalKind::kOther;
  // The reason already expresses the kind, so a value that was made without one is equal too.
  friend bool operator==(const AdoptionFinding& a, const AdoptionFinding& b) {
    return a.path == b.path && a.reason == b.reason;
  }
};

struct AdoptOptions {
  // Plans and reports; changes nothing.
  bool dry_run = false;
  // A lock file that is younger than this counts as in use, and the repository is refused.
  absl::Duration lock_age_min = absl::Hours(1);
  // Hashes every object with `git fsck`. Without this, damaged objects are adopted unnoticed.
  bool verify_content = true;
  // Wall-clock bound of each Git child.
  absl::Duration timeout = absl::Hours(6);
  // Gets reports of the progress.
  storage::ProgressCallback progress{};
  // Ends the call with kCancelled. Each repository is then untouched or fully adopted.
  storage::CancellationToken cancellation{};
  // AdoptTree() skips repositories whose path would be api or below it, which repotxnd cannot serve.
  bool avoids_api_paths = false;
};

// What an adoption found and did, or would do.
struct AdoptionReport {
  std::string source;  // below the store's root
  std::string path;
  RepositoryId id;     // zero: not adopted
  wal::Lsn lsn;
  ObjectFormat format = ObjectFormat::kSha1;
  int64_t objects = 0;
  int64_t refs = 0;
  // Moved to `trash`; sorted by path.
  std::vector<AdoptionFinding> set_aside;
  std::string trash;
  // Why it is not adopted; empty when it was, or could be.
  std::vector<AdoptionFinding> refusals;
  // Holes, and all objects above them, which are set aside.
  std::vector<objects::MissingLink> missing_links;
  std::vector<ObjectId> open_objects;
  // Directories that it borrows from, below the store's root, in order.
  std::vector<std::string> borrows_from;
  // Settings and hooks that are kept but will not act as they did (docs/reference/git-settings.md).
  std::vector<AdoptionFinding> notes = {};

  bool is_adopted() const { return !id.IsZero(); }
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_ADOPTION_H_
