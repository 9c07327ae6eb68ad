// Removes objects from every file of a store, for a secret that was pushed by mistake.
//
// The named objects go from the whole fork network of a repository, together with the unreachable
// objects that refer to them, in spite of the grace period and the ref history. So does all that
// only they reach, such as the files and ancestors of a commit, and the files of later commits. If
// another unreachable commit or tag has some of that too, it is a holder, and nothing is changed.
//
// Each node then deletes its other copies: replaced packs, cached responses, payload and old log
// files. Files are deleted, not overwritten, so their blocks stay on the device until they are
// reused. Backups are listed and left unchanged.
#ifndef REPOTXN_SERVICES_EXPUNGE_H_
#define REPOTXN_SERVICES_EXPUNGE_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "../storage/object_id.h"
#include "../storage/progress.h"
#include "../storage/wait_limit.h"
#include "../txn/repository_path.h"
#include "../txn/transaction.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace repotxn::txn {

inline constexpr int kExpungedObjectsMax = 10'000;

struct ExpungeOptions {
  // Changes nothing, and reports what would be removed and what would prevent that.
  bool dry_run = false;
  // How long to wait for readers, consumers, the archive and other nodes.
  absl::Duration wait = absl::Seconds(15);
  // An absolute path that is searched in addition to each node's usual backup directory.
  std::string backup_directory{};
  storage::CancellationToken cancellation{};
  storage::ProgressCallback progress{};
};

// Something that still has the objects, or may have them.
struct ExpungeHolder {
  enum class Kind : uint8_t {
    kRef,          // A ref reaches them.
    kDeletedFork,  // A deleted repository uses or holds them.
    kRepository,   // It is outside the fork network, could not be repacked, or has such a commit.
    kReader,       // A fetch, snapshot or transaction keeps a replaced pack of this repository.
    kConsumer,     // It has not acknowledged the entries of an old log file.
    kArchive,      // Those entries are not archived yet, or a running backup needs them.
    kLog,          // Log or payload that is not freed yet.
    kFile,         // Another file of the store, such as one in lost-found/.
    kNode,         // It is down, behind, or of an older release.
  };

  Kind kind = Kind::kRef;
  // The repository's path, the consumer, the file or the node.
  std::string name;
  // For kRef, the ref. Otherwise what to do about it, for people.
  std::string detail;
  // The nodes that have reported it. Empty on a single node, and if it holds for the whole store.
  std::vector<std::string> nodes{};
};

// Such as "ref" or "deleted fork".
absl::string_view ExpungeHolderKindName(ExpungeHolder::Kind kind);

struct ExpungeReport {
  struct Removal {
    std::string path;
    int64_t objects = 0;
  };

  // No fetch can return the objects, and no file of the store holds them, on any node.
  bool is_gone = false;
  // What was removed from each repository; in a dry run, what would be.
  std::vector<Removal> removals;
  // If the objects are not gone, and this is no dry run, it has at least one.
  std::vector<ExpungeHolder> holders;
  // The backups and archived entries that have the objects, as "ID in DIRECTORY" and
  // "archive 5-9 in DIRECTORY".
  std::vector<std::string> backups;
  // Such as an id that no repository has, or a backup directory that cannot be read.
  std::vector<std::string> warnings;
  // If false, `backups` may be incomplete, and a warning says why.
  bool are_backups_searched = true;
};

// See Store::expunger(). Thread-safe.
class Expunger {
 public:
  virtual ~Expunger() = default;

  // Call it on the node that owns the log. Commits and reads go on meanwhile. If a ref or a deleted
  // fork holds any of the objects, nothing is changed. Otherwise each removal is durable when it is
  // reported. The call is safe to repeat, also after an error or a crash, and finishes the job once
  // the holders are gone. Holders are no error: look at ExpungeReport::is_gone.
  //
  // Errors
  //   kInvalidArgument  no id, more than kExpungedObjectsMax, an id of the other object format, the
  //                     zero id or the empty tree.
  //   kNotFound         no repository is at `path`, or ExpungeOptions::backup_directory is missing.
  //   kUnavailable      this node does not own the log, the store is closing, or a member of
  //                     the fork network is being purged.
  //   kCancelled        the token was triggered.
  //   kDataLoss         a repository of the fork network is damaged.
  virtual absl::StatusOr<ExpungeReport> Expunge(const RepositoryPath& path,
                                                const std::vector<ObjectId>& objects,
                                                const ExpungeOptions& options) = 0;

  // For whoever keeps snapshots or copies of objects, as protocol::Server does. After a removal,
  // each node calls `listener` with the fork network, on any thread, and it should drop them before
  // it returns. It must not call this object. Calls end when the result is destroyed, which waits
  // for one that is running and may happen after the store is gone.
  using Listener = std::function<void(const std::vector<RepositoryInfo>& network)>;
  [[nodiscard]] virtual std::shared_ptr<void> Listen(Listener listener) = 0;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_EXPUNGE_H_
