// Git operations inside a transaction: any Git command, diffs, merges, rebases, copies between
// repositories, and blobs of any size. See docs/library/objects.md.
//
//   REPOTXN_ASSIGN_OR_RETURN(const MergeResult merge,
//                            Merge(t, id, tip, topic, {.message = "Merge\n", .author = me}));
//   if (!merge.succeeded()) return Report(merge.conflicts);
//   return t.UpdateRef(id, {.name = branch, .value = refs::RefValue::Object(merge.commit)});
//
// Every call sees the transaction's snapshot together with all that the transaction has staged, so
// the calls can follow each other and work in the callbacks of a push. None moves the snapshot. A
// call that fails stages nothing. What it stages is durable once the transaction has committed.
//
// Errors, in addition to those of txn/transaction.h and txn/repository_objects.h
//   kDeadlineExceeded, kCancelled  as set in BeginOptions. Git has been killed.
//   kUnavailable                   somebody else killed Git.
//   kUnimplemented                 the call needs Git, and the store is on no disk.
//
// One caller at a time may use a transaction. Callbacks run on the calling thread, before the call
// returns. They may read through the transaction but must not change, extend or end it. An error or
// an exception from a callback ends the call and reaches its caller.
#ifndef REPOTXN_TXN_GIT_OPERATIONS_H_
#define REPOTXN_TXN_GIT_OPERATIONS_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "../objects/git_child.h"
#include "../objects/git_objects.h"
#include "../storage/id128.h"
#include "../storage/object_id.h"
#include "../txn/capture.h"
#include "../txn/object_staging.h"
#include "../txn/transaction.h"
#include "../txn/write_snapshot.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace repotxn::txn {

// Takes the next bytes, which are valid only during the call.
using ByteSink = std::function<absl::Status(absl::string_view)>;

struct GitOptions {
  // Stages the refs, files and objects that the command changed, if it exits with 0. Without this
  // or `discards_changes`, a command that changes the repository is an error. So is one that fails
  // after it has changed a ref or file.
  bool stages_changes = false;
  // Runs the command in a temporary work tree, which has this checked out: a branch by its full
  // name, or any other revision with a detached HEAD. Empty: the repository is bare and the index
  // is empty. The work tree, its HEAD and the index are never staged, so a new commit that no ref
  // names is an error, unless this is a full commit id.
  std::string checkout = {};
  // The store cannot see what Git reads, so the whole repository counts as read. With kCommand only
  // what the command changes does; read the refs and files that it uses through the transaction.
  ReadTracking tracking = ReadTracking::kWholeRepository;

  // Standard input, such as objects::TextSource(text). It is read to its end before Git starts.
  ByteSource input = nullptr;
  // Gets standard output as it arrives. Without it, the output is returned.
  ByteSink output = nullptr;
  // The most output that is returned. It does not limit a sink.
  int64_t output_bytes_max = 16 << 20;
  // For this command. The transaction's deadline applies too.
  absl::Duration timeout = absl::Minutes(10);

  // As in objects::GitCommand. Git gets no identity, hooks or network protocols unless they are
  // given here, as in {"GIT_ALLOW_PROTOCOL", "https"}.
  std::vector<std::pair<std::string, std::string>> environment = {};
  std::vector<std::string> settings = {};
  // Returns any exit code as a result. Otherwise a code other than 0 is an error.
  bool allows_failure = false;
  // Lets the command change its copy of the repository, and drops those changes.
  bool discards_changes = false;
};

struct GitRun {
  int exit_code = 0;
  std::string output = {};       // empty with GitOptions::output
  std::string errors = {};       // the first 16 KiB of standard error
  CapturedChanges changes = {};  // what was staged
};

// Runs `git <arguments>` in the repository. Put names that users chose behind `--end-of-options`.
// The cost does not grow with the packed refs, unless the transaction has deleted one of them.
// Each call has its own empty index; to keep one between calls, set GIT_INDEX_FILE to a file
// outside the store.
//
// This is txn::RunGit(). The objects::RunGit() of objects/git_child.h runs Git outside any
// transaction, in a directory that you name.
//
// Errors
//   kFailedPrecondition  Git failed, and the message has the start of what it printed; the
//                        command has changed the repository without `stages_changes` or
//                        `discards_changes` (new objects do not count in a read-only transaction);
//                        it is maintenance, such as `repack`, and the message names the call to
//                        use; the repository's configuration includes other files.
//   kResourceExhausted   the output exceeds `output_bytes_max`.
//   kInvalidArgument     an argument, variable or setting breaks a rule of objects::GitCommand.
// With `stages_changes`, also those of Transaction::Capture() in txn/write_snapshot.h.
absl::StatusOr<GitRun> RunGit(Transaction& transaction, const RepositoryId& id,
                              std::vector<std::string> arguments, const GitOptions& options = {});

struct DiffOptions {
  // Compares only this file or directory. It is no pattern.
  std::string path = {};
  // Starts Git if one file was added and another deleted. Otherwise a rename is those two.
  bool finds_renames = true;
  // Each of these starts Git, unless nothing differs. A patch implies the counts.
  bool counts_lines = false;
  bool makes_patch = false;
  // The most files and directories that may differ, and the longest patch.
  int64_t entries_max = 1'000'000;
  int64_t patch_bytes_max = 16 << 20;
};

struct DiffResult {
  std::vector<objects::ChangedFile> files = {};  // Sorted by path.
  std::string patch = {};
};

// Compares two trees, or those of commits or tags, as `git diff-tree -r --find-renames` does. An
// empty or zero `from` is the empty tree. For a pull request, `from` is the MergeBase(). It ignores
// replace refs and .gitattributes files, runs no diff driver, and takes a file above 8 MiB for
// binary.
//
// Errors: kOutOfRange beyond a limit of `options`, or if the trees that differ, together with the
// files if Git has to run, exceed 1 GiB; those of RunGit().
absl::StatusOr<DiffResult> Diff(Transaction& transaction, const RepositoryId& id,
                                const ObjectId& from, const ObjectId& to,
                                const DiffOptions& options = {});

enum class MergeMethod : uint8_t {
  kMergeCommit,      // git merge --no-ff
  kSquash,           // git merge --squash, then git commit
  kFastForwardOnly,  // git merge --ff-only
};

enum class MergeOutcome : uint8_t {
  kMerged,          // `commit` is the new tip of the branch.
  kUpToDate,        // The branch has everything already, and `commit` is its old tip.
  kConflict,        // See `conflicts`.
  kNotFastForward,  // Only with MergeMethod::kFastForwardOnly.
  kUnrelated,       // The two commits have no common ancestor.
};

struct MergeResult {
  MergeOutcome outcome = MergeOutcome::kMerged;
  // Empty unless succeeded(). Also empty after `only_checks` if it would be a new commit.
  ObjectId commit = {};
  // The paths with conflicts, sorted.
  std::vector<std::string> conflicts = {};
  // After a conflict in Rebase() or CherryPick(): the commit that did not apply.
  ObjectId stopped_at = {};

  bool succeeded() const {
    return outcome == MergeOutcome::kMerged || outcome == MergeOutcome::kUpToDate;
  }
};

// Gets each new commit before it is written, to sign it or to change its message or identities. It
// must leave the tree and the parents alone.
using CommitEditor = std::function<absl::Status(objects::Commit&)>;

struct MergeOptions {
  MergeMethod method = MergeMethod::kMergeCommit;
  // Of the new commit, if one is made. The message is stored as given.
  std::string message = {};
  objects::Identity author = {};
  std::optional<objects::Identity> committer = {};  // unset: the author
  CommitEditor edit_commit = nullptr;
  bool allows_unrelated_histories = false;
  // Reports the outcome and stages nothing. It works in a read-only transaction.
  bool only_checks = false;
};

struct RebaseOptions {
  objects::Identity committer = {};
  // The commits that this one reaches are left out. Empty: `onto`.
  ObjectId upstream = {};
  CommitEditor edit_commit = nullptr;
  // As in MergeOptions.
  bool only_checks = false;
};

struct CherryPickOptions {
  // Undoes the commit, as `git revert` does. The committer is then the author too.
  bool reverts = false;
  // The parent that the change is measured from, counted from 1. A merge needs it: 1 is the branch
  // that was merged into.
  int parent = 0;
  objects::Identity committer = {};
  // Empty: that of the commit, or for a revert the one that Git proposes.
  std::string message = {};
  CommitEditor edit_commit = nullptr;
  // As in MergeOptions.
  bool only_checks = false;
};

// Merge(), Rebase() and CherryPick() use `git merge-tree`, with Git's default settings and the
// .gitattributes files of the side that is merged into. They stage objects only if they succeed,
// and move no ref: pass the result to UpdateRef(). They and MergeBase() peel tags and ignore
// replace refs. A file that both sides have changed is a conflict if a version of it exceeds
// objects::kObjectBytesMax.
//
// Errors: kOutOfRange if a merged file exceeds objects::kObjectBytesMax, or all new objects 512
// MiB; kInvalidArgument if a new commit lacks an identity or is otherwise malformed; kInternal if
// Git crashes, as some versions do on crossing renames, and what Git printed is then logged.

// Merges `theirs` into `ours`.
absl::StatusOr<MergeResult> Merge(Transaction& transaction, const RepositoryId& id,
                                  const ObjectId& ours, const ObjectId& theirs,
                                  const MergeOptions& options);

// Replays the commits of `head` on top of `onto`, as `git rebase` does. It keeps authors and
// messages, and reuses commits that have the right parent already. It drops merges, commits whose
// patch is upstream, and commits that become empty. kUpToDate means that nothing is left.
absl::StatusOr<MergeResult> Rebase(Transaction& transaction, const RepositoryId& id,
                                   const ObjectId& onto, const ObjectId& head,
                                   const RebaseOptions& options);

// Makes a commit on top of `onto` with the change of `commit`, or with its reverse. The author and
// the message are converted to UTF-8. kUpToDate means that no file would change.
//
// Errors: kInvalidArgument if `commit` has no such parent, or is a merge and none is chosen;
// kFailedPrecondition if the repository is shallow and lacks the parent.
absl::StatusOr<MergeResult> CherryPick(Transaction& transaction, const RepositoryId& id,
                                       const ObjectId& onto, const ObjectId& commit,
                                       const CherryPickOptions& options);

// The best common ancestors, as from `git merge-base --all`. None for unrelated histories, and
// several only after criss-cross merges.
absl::StatusOr<std::vector<ObjectId>> MergeBase(Transaction& transaction, const RepositoryId& id,
                                                const ObjectId& one, const ObjectId& other);

// Stages in `to` every object that `tips` reach in `from` and that `to` lacks, so that refs of `to`
// can be set to them. Tips are commits or tags. Returns the number of commits that were copied.
//
// Errors: kInvalidArgument if the object formats differ; kFailedPrecondition if `from` is shallow
// and `to` lacks the history below its boundary.
absl::StatusOr<int64_t> CopyCommits(Transaction& transaction, const RepositoryId& from,
                                    const RepositoryId& to, const std::vector<ObjectId>& tips);

// Gives a blob of any size to `sink`, in pieces. After an error the sink may have got a part of it.
// RepositoryObjects::Info() tells the size.
absl::Status ReadBlobStream(Transaction& transaction, const RepositoryId& id, const ObjectId& blob,
                            const ByteSink& sink);

// Stages all that `source` gives as a blob of any size, and returns its id.
absl::StatusOr<ObjectId> WriteBlobStream(Transaction& transaction, const RepositoryId& id,
                                         const ByteSource& source);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_GIT_OPERATIONS_H_
