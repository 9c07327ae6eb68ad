// The private copies of one write snapshot, which show what a transaction sees. Private to txn/. Not thread-safe.
//
// Made under the latches of all repositories, in id order [hard case A26]
//   1  latches. Nobody materializes these repositories now.
//   2  F = the newest committed LSN, registered as in use; at or above what any of the disks shows.
//   3  everything the transaction has declared to have read is checked against (S, F]. A conflict: S stays.
//   4  each repository is materialized to F and linked: the directories show exactly F, all of them.
//   5  S = F for the whole transaction, then the latches are released.
//   6  what the transaction has staged is written over them (txn/staging/staged_view.h).
//   7  the links are replaced with copies; then the baseline that Capture() compares with.
// The view of a single command skips 3 and 5. Its step 6 first takes the directory back to S. If the command only reads and step 6 has
// nothing to do, it gets a directory that others have read before instead (txn/apply/exclusive_snapshot.h).
// If we die at any step: snapshots/ is wiped at open; materializing ahead of time is what the materializer does anyway.
#ifndef REPOTXN_TXN_WRITE_DIRECTORIES_H_
#define REPOTXN_TXN_WRITE_DIRECTORIES_H_

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "txn/apply/exclusive_snapshot.h"
#include "txn/staging/private_copy.h"
#include "txn/state/file_hold.h"
#include "txn/write_snapshot.h"

namespace repotxn::txn {

class ActiveTransaction;
struct StagedRepository;

// What becomes of the changes that Git makes in a view: they are an error, are discarded, or are staged.
enum class ViewUse : uint8_t { kRead, kScratch, kCapture };

class WriteDirectories {
 public:
  // Moves the transaction's snapshot. `repositories` are its own, sorted by id. Objects that are still pending are not shown.
  static absl::StatusOr<std::unique_ptr<WriteDirectories>> Make(ActiveTransaction& txn,
                                                                const std::vector<StagedRepository*>& repositories,
                                                                const WriteSnapshotOptions& options);
  // One repository at the transaction's snapshot, which stays where it is, for Git alone: the files that hold most refs remain
  // hard links. Unless it is for a capture, all files do.
  static absl::StatusOr<std::unique_ptr<WriteDirectories>> MakeView(ActiveTransaction& txn, const StagedRepository& repository,
                                                                    ViewUse use);
  // The same for ViewUse::kRead, but it may have an exclusive() snapshot instead of a copy(), and then no Command() either.
  static absl::StatusOr<std::unique_ptr<WriteDirectories>> MakeReusedView(ActiveTransaction& txn, const StagedRepository& repository);
  const ExclusiveSnapshot* exclusive() const { return exclusive_.get(); }
  // CheckUnchanged() for a view whose command has ended. The view must not be used afterwards.
  absl::Status EndReading(absl::string_view remedy);

  // As in WriteSnapshot, for one of repositories().
  wal::Lsn lsn() const { return lsn_; }
  const std::vector<RepositoryId>& repositories() const { return ids_; }
  const std::string& absolute_path(const RepositoryId& id) const {
    return exclusive_ != nullptr ? exclusive_->directory().absolute_path() : copy(id).absolute_path();
  }
  objects::GitCommand Command(const RepositoryId& id, std::vector<std::string> arguments) const;
  absl::StatusOr<objects::GitResult> Run(const objects::GitCommand& command, std::string input, const objects::RunLimits& limits);
  const PrivateCopy& copy(const RepositoryId& id) const { return copies_.at(id); }

  // Git gets over a pack that goes while it runs, unless the command visits each pack that it has listed. For such a command this
  // keeps the replaced packs too. Doing so for all would keep a busy repository from ever deleting one.
  FileHold HoldListedPacks(const std::vector<std::string>& arguments) const;
  // A command that has failed may leave objects and temporary files behind, so only its refs and files count.
  enum class Changes : uint8_t { kAll, kRefsAndFiles, kAllInStep };
  // kFailedPrecondition, with `remedy`, if the directories have such changes that were neither captured nor discarded.
  absl::Status CheckUnchanged(absl::string_view remedy, Changes which = Changes::kAll) const;
  // Call these around a step of RunOnce(). A retry would lack what the step has changed in the directories.
  absl::Status NoteStepBegins();
  bool MayHaveChangedInStep() const { return !CheckUnchanged("", Changes::kAllInStep).ok(); }

  // Whether no capture can follow.
  bool is_settled() const { return fate_ != Fate::kOpen; }
  // `captured` is what the capture has found in each of repositories().
  void NoteCaptured(std::vector<CopyChanges> captured);
  void Discard() { fate_ = Fate::kDiscarded; }
  // What Transaction::OpenWriteSnapshot() has returned for these directories; null for a view.
  const WriteSnapshot* handle() const { return handle_; }
  void set_handle(const WriteSnapshot* handle) { handle_ = handle; }

 private:
  enum class Fate : uint8_t { kOpen, kCaptured, kDiscarded };

  WriteDirectories(ActiveTransaction& txn, bool is_view) : txn_(txn), is_view_(is_view) {}

  // A step that uses a write snapshot depends on the reads that were declared for it, perhaps before the step.
  void NoteUse() const;
  absl::Status AddCopy(const StagedRepository& repository);
  // Steps 1 to 5.
  absl::Status LinkAtOneLsn();
  // The directories outlast the call that makes them.
  absl::Status HoldFiles();
  // Step 6.
  absl::Status ShowStaged(const RepositoryId& id, ViewUse use);
  absl::Status HideLostObjects(const RepositoryId& id, ViewUse use);

  ActiveTransaction& txn_;
  const bool is_view_;
  FileHold hold_;
  std::map<RepositoryId, PrivateCopy> copies_;
  std::unique_ptr<ExclusiveSnapshot> exclusive_;  // If it is set, there are no copies.
  std::map<RepositoryId, DirectoryState> before_step_;  // empty after a capture
  std::vector<RepositoryId> ids_;
  wal::Lsn lsn_;
  Fate fate_ = Fate::kOpen;
  const WriteSnapshot* handle_ = nullptr;
};

// kFailedPrecondition, which names the call to use instead, if `git <arguments>` is maintenance. Git only borrows the objects
// in a snapshot, so it would report success without pruning or packing any.
absl::Status CheckIsNotMaintenance(const std::vector<std::string>& arguments);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_WRITE_DIRECTORIES_H_
