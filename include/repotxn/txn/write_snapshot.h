// Directories for Git children that write: one a repository, private to a transaction, captured as its changes.
//
//   REPOTXN_ASSIGN_OR_RETURN(WriteSnapshot * snapshot, txn.OpenWriteSnapshot({id}, {}));
//   REPOTXN_ASSIGN_OR_RETURN(const objects::GitResult result,
//                            snapshot->Run(snapshot->Command(id, {"update-ref", "--stdin"}), input));
//   if (result.exit_code != 0) return absl::FailedPreconditionError("git refused");
//   return txn.Capture(snapshot).status();
//
// For a single command, txn::RunGit() in txn/git_operations.h does all of this in one call.
//
// The directory looks like the repository at lsn(), with what the transaction had staged when it was opened. Every file outside
// objects/ is a private copy and may be written in place. objects/ is new and borrows the live and the staged objects through its
// alternates file, so what a child writes there is the quarantine. After a prune or an unlink it has hard links to the live packs
// and loose objects instead, as a local clone does. You must not write to those, or change their mode or owner.
// Hooks do not run unless Command()'s hooks_path says so.
//
// Reads. The store cannot see what a child reads, so everything in the repositories counts as read. That aborts only a transaction
// that writes or moves its snapshot. With ReadTracking::kCommand, only the refs and files that the child changed count, and the
// caller declares the rest by reading it through the transaction (ReadRef, ListRefs, ReadFile).
//
// Durability: none before the transaction commits. The commit fails with kFailedPrecondition if the directories have a change
// that Capture() has not staged, unless Transaction::Discard() was called. New objects do not count in a read-only transaction.
// If we die: snapshots/ is wiped at open, a child dies with us.
//
// Single-threaded, like its transaction. Children have ended before Capture() and before the transaction ends. The
// directories go when it ends, and the object is valid until the transaction is destroyed.
#ifndef REPOTXN_TXN_WRITE_SNAPSHOT_H_
#define REPOTXN_TXN_WRITE_SNAPSHOT_H_

#include <string>
#include <vector>

#include "../objects/git_child.h"
#include "../storage/id128.h"
#include "../storage/store_path.h"
#include "../wal/lsn.h"
#include "absl/status/statusor.h"

namespace repotxn::txn {

enum class ReadTracking : uint8_t { kCommand, kWholeRepository };

struct WriteSnapshotOptions {
  // What counts as read; see "Reads" above.
  ReadTracking tracking = ReadTracking::kWholeRepository;
  // Copies of logs/ and FETCH_HEAD, which Git writes in place; without it there are none. A reflog that a child writes
  // makes the capture fail.
  bool with_copied_logs = false;
};

// Errors of Transaction::OpenWriteSnapshot
//   kAborted             something that the transaction has read was written since its snapshot (detail as at commit);
//                        the transaction stays as it was. Also in a read-only transaction: the one case in which it fails.
//   kFailedPrecondition  one of the repositories has a configuration that includes other files.
//   kInvalidArgument     no repository is named.
//   kUnimplemented       the store is on no disk.
//
// Errors of Transaction::Capture
//   kFailedPrecondition  a child left what cannot be part of a transaction: the list is in ForeignChangesOf()
//                        (txn/capture.h); an object that something names is nowhere; a new ref value that UpdateRef would
//                        refuse; the transaction has changed the same ref since it opened the snapshot; captured or
//                        discarded already.
//                        The directories stay: they may be put in order and captured again.
//   kInvalidArgument     a file that PutFile would refuse. The directories stay as well.
//   kAborted             the snapshot was extended since, and what the child changed was written meanwhile.
//   kPermissionDenied    a read-only transaction.
class WriteSnapshot {
 public:
  virtual ~WriteSnapshot() = default;

  // The LSN that the directories show.
  virtual wal::Lsn lsn() const = 0;
  // In the order of ids, each once.
  virtual const std::vector<RepositoryId>& repositories() const = 0;

  // A bare repository, for GIT_DIR. Empty unless `id` is one of repositories().
  virtual const std::string& absolute_path(const RepositoryId& id) const = 0;
  virtual const storage::StorePath& path(const RepositoryId& id) const = 0;

  // A Git command in that directory: closed environment, the store's LOCK inherited. The caller may add to it, and may
  // start it by itself; then the transaction can be ended for lying idle meanwhile, which only Run() prevents.
  virtual objects::GitCommand Command(const RepositoryId& id, std::vector<std::string> arguments) const = 0;
  // Runs such a command to its end; `input` is its standard input. Several may run, one after the other. The deadline and
  // the cancellation of the transaction end it.
  //
  // Errors: those of objects::RunGit; kFailedPrecondition when the directory's configuration includes other files (a
  // child before may have written it), the command is maintenance such as `repack`, or the transaction has ended;
  // kUnavailable when the store is closed; kInvalidArgument for a command in another directory.
  virtual absl::StatusOr<objects::GitResult> Run(const objects::GitCommand& command, std::string input = "",
                                                 const objects::RunLimits& limits = {}) = 0;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_WRITE_SNAPSHOT_H_
