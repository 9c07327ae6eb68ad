// Keeps Git from seeing the objects that a repository has lost. Private to txn/.
//
// A removed pack stays in its directory for older readers. Git neither fetches nor writes an object
// that it finds there, and the store would then refuse whatever names that object. While there is
// such a pack, a copy in which Git writes therefore borrows from hard links to the other packs.
// That costs a link for each of their files, and Git has to do without derived files.
//
// Nothing here is durable. Not thread-safe.
#ifndef REPOTXN_TXN_APPLY_LENT_PACKS_H_
#define REPOTXN_TXN_APPLY_LENT_PACKS_H_

#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "txn/apply/snapshot_maker.h"
#include "txn/state/committed_state.h"
#include "txn/state/file_hold.h"
#include "txn/state/leftovers.h"

namespace repotxn::txn {

class LentPacks {
 public:
  struct Request {
    storage::StorePath copy;
    ObjectFormat format = ObjectFormat::kSha1;
    // All object directories that the copy reaches, live or staged. No alternates are followed.
    std::vector<storage::StorePath> directories;
    // Packs that were removed up to here are hidden. The caller holds the files of this LSN.
    wal::Lsn at;
  };

  // Replaces the alternates file of the copy, which then needs the result for as long as it is
  // used. Returns null and leaves the copy alone if no lost object is on the disk. Errors are those
  // of the file system, which must outlive the result, as must the leftovers of the store.
  static absl::StatusOr<std::unique_ptr<LentPacks>> MakeIfNeeded(CommittedState& committed,
                                                                 SnapshotMaker& snapshots,
                                                                 const Request& request);
  ~LentPacks();
  LentPacks(const LentPacks&) = delete;
  LentPacks& operator=(const LentPacks&) = delete;

 private:
  LentPacks(CommittedState& committed, storage::StorePath path, FileHold hold);

  absl::Status LinkDirectory(const storage::StorePath& directory, const Request& request);
  absl::Status LinkFile(const storage::StorePath& from, const storage::StorePath& to);

  CommittedState& committed_;
  storage::FileSystem& fs_;
  Leftovers* const leftovers_;
  const storage::StorePath path_;
  // An expunge must not report success while a link here still has the object.
  const FileHold hold_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_APPLY_LENT_PACKS_H_
