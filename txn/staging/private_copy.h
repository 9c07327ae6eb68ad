// A private copy of one repository for other processes, and what they have changed in it. Hooks,
// write snapshots and RunGit() use it. Private to txn/.
//
// The copy is a directory below snapshots/ whose objects/ borrows from the live repository. Its
// owner fills it, takes a *baseline*, lets programs run in it, and compares it with that baseline.
// The owner also holds the packs that the copy borrows.
//
// Errors are those of the file system, unless stated, and may leave a partial copy. Nothing is
// durable: the destructor removes the directory, or else the store does when it opens.
// Not thread-safe.
#ifndef REPOTXN_TXN_STAGING_PRIVATE_COPY_H_
#define REPOTXN_TXN_STAGING_PRIVATE_COPY_H_

#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "objects/git_child.h"
#include "objects/write/repository_skeleton.h"
#include "refs/ref_copy.h"
#include "txn/apply/snapshot_maker.h"
#include "txn/directory_state.h"
#include "txn/object_staging.h"
#include "txn/state/store_root.h"
#include "txn/transaction.h"

namespace repotxn::txn {

// How a copy differs from its baseline.
struct CopyChanges {
  DirectoryDifference paths;
  std::vector<CapturedRef> refs;  // Sorted by name.
  // The copy as it was found.
  DirectoryState state;
  refs::RefCopy tables;

  // Whether the copy is no longer a sound repository. `paths.foreign` then says why.
  bool is_damaged() const;
};

class PrivateCopy {
 public:
  // `live` is null if the repository does not exist yet. `root` and `snapshots` outlive the copy.
  PrivateCopy(const StoreRoot& root, SnapshotMaker* snapshots,
              std::shared_ptr<RepositoryState> live, ObjectFormat format);
  ~PrivateCopy();
  PrivateCopy(const PrivateCopy&) = delete;
  PrivateCopy& operator=(const PrivateCopy&) = delete;

  // Makes the directory with only objects/ in it. Without a live repository it makes an empty one,
  // whose HEAD names `head`.
  absl::Status Create(absl::string_view head = objects::kDefaultBranch);
  // These add the live refs and files as hard links, which nobody may write in place
  // (txn/apply/private_files.h). LinkAt() needs the repository's latch.
  absl::Status LinkAt(wal::Lsn lsn);
  absl::StatusOr<wal::Lsn> LinkNewest();
  // Adds the refs and files of `original`, and shares no inode with it.
  absl::Status CopyFrom(const PrivateCopy& original);
  // The refs that the copy was filled with. An owner that writes others must pass their image. It
  // may set null to save memory, and must restore the image before the next comparison.
  const std::shared_ptr<const refs::RefImage>& image() const { return image_; }
  void set_image(std::shared_ptr<const refs::RefImage> image) { image_ = std::move(image); }
  // Ends the filling. kDataLoss if the copy's reftables are damaged.
  absl::Status TakeBaseline();

  RepositoryState* live() const { return live_.get(); }
  ObjectFormat format() const { return format_; }
  const storage::StorePath& path() const { return path_; }
  const std::string& absolute_path() const { return absolute_path_; }  // Set by Create().
  // These two describe the baseline.
  RefFormat ref_format() const { return tables_.format(); }
  const DirectoryState& baseline() const { return baseline_; }

  objects::GitCommand Command(std::vector<std::string> arguments = {}) const;
  // kNotFound if there is no such file.
  absl::StatusOr<FileValue> ReadFile(const std::string& path) const;

  absl::StatusOr<CopyChanges> Compare() const;
  // Makes what Compare() has found the baseline.
  void Accept(CopyChanges changes);
  // How `all` differs from the refs of the baseline, sorted by name. Refs in `damaged` are skipped.
  std::vector<CapturedRef> RefChangesTo(const RefValues& all,
                                        const std::set<std::string>& damaged) const;
  // The owner has written this ref while programs may be running, so it is no change of theirs.
  void NoteOwnWrite(const refs::RefName& name, refs::RefValue value);
  // Removes HEAD, without which Git refuses the directory. Compare() does not report that.
  absl::Status Withdraw();
  bool is_withdrawn() const { return is_withdrawn_; }

  struct Pack {
    ByteSource bytes;  // It must not outlive the copy.
    int64_t object_count = 0;
  };
  // One pack of these objects, named as in DirectoryDifference. The caller has to index it, since
  // nothing is checked here. `settings` and `limit` are for `git pack-objects`.
  //
  // Errors: kDataLoss for a damaged index; from `bytes`, kInvalidArgument if Git cannot read them.
  absl::StatusOr<Pack> PackObjects(const std::vector<std::string>& loose,
                                   const std::vector<std::string>& packs,
                                   const std::vector<std::string>& settings,
                                   const storage::WaitLimit& limit) const;

 private:
  refs::RefValue BaselineRef(const std::string& name) const;
  // Adds the refs that have to be read to be compared.
  absl::Status CompareRefValues(CopyChanges* changes) const;

  const StoreRoot& root_;
  storage::FileSystem& fs_;
  SnapshotMaker* const snapshots_;
  const std::shared_ptr<RepositoryState> live_;
  const ObjectFormat format_;
  const storage::StorePath path_;
  std::string absolute_path_;

  DirectoryState baseline_;
  refs::RefCopy tables_;
  // The refs of the baseline are those of `image_`, unless `newer_refs_` has them.
  std::shared_ptr<const refs::RefImage> image_;
  RefValues newer_refs_;
  // The files do not tell who changed these refs, so Compare() always reads their values.
  std::set<std::string> own_writes_;
  bool is_withdrawn_ = false;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_PRIVATE_COPY_H_
