// What the files that implement Transaction share: private to txn/.
//
// Thread-compatible.
#ifndef REPOTXN_TXN_TRANSACTION_INTERNAL_H_
#define REPOTXN_TXN_TRANSACTION_INTERNAL_H_

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "objects/read/object_lookup.h"
#include "txn/commit/outcome_table.h"
#include "txn/staging/staged_changes.h"
#include "txn/state/committed_state.h"
#include "txn/transaction.h"

namespace repotxn::txn {

// A call of the owner: while it lasts nobody takes its snapshot away. May be nested.
class ActiveCall {
 public:
  ActiveCall(OutcomeTable* outcomes, StagedChanges* changes);
  ~ActiveCall();
  ActiveCall(const ActiveCall&) = delete;
  ActiveCall& operator=(const ActiveCall&) = delete;

  // kFailedPrecondition once the transaction has ended, or why it was ended.
  const absl::Status& CheckOpen() const { return entered_; }
  // The same, and kPermissionDenied for a write in a read-only one, or kFailedPrecondition in a step of RunOnce().
  absl::Status CheckWritable() const;
  // Says that a host is likely to answer its client with this call's refusal. CheckWritable() implies it.
  void MarkAsDeciding() const { is_deciding_ = true; }
  // False within another call, which may go on after the refusal.
  bool is_deciding() const { return is_deciding_ && changes_->nested_calls == 1; }

 private:
  OutcomeTable* const outcomes_;
  StagedChanges* const changes_;
  const absl::Status entered_;
  mutable bool is_deciding_ = false;
};

// The host's code runs, or sets the pace, directly inside a call. The transaction can be ended meanwhile, so the call must check
// for that before it reads its snapshot again. Unless it `needs_snapshot`, its Git processes go on.
class HostWait {
 public:
  HostWait(OutcomeTable* outcomes, StagedChanges* changes, bool needs_snapshot);
  ~HostWait();
  HostWait(const HostWait&) = delete;
  HostWait& operator=(const HostWait&) = delete;

 private:
  StagedChanges* const changes_;
  const bool needs_snapshot_;
  const int nested_calls_;
};

// Declares that the repository was found live or deleted (`has_row`), or not at all. The read conflicts with its creation,
// deletion, return and move.
void DeclareRepositoryRead(StagedChanges* changes, const RepositoryId& id, bool has_row);

// The repository as this transaction has it, opened on first use. kNotFound: absent (a declared read), or removed by the
// transaction.
absl::StatusOr<StagedRepository*> Touch(CommittedState& committed, StagedChanges* changes, const RepositoryId& id);

// Touch() for a call that changes the repository's refs, files or links, or adds objects. kPermissionDenied: the
// transaction has made it read-only.
absl::StatusOr<StagedRepository*> TouchToChange(CommittedState& committed, StagedChanges* changes, const RepositoryId& id);

// kFailedPrecondition, for an operation that needs a committed repository.
absl::Status CreatedInSameTransaction();

// Declares every key of a repository as read, those that are not there included: the lock on its subtree, which covers
// refs, files and objects, does not reach into the key space.
void DeclareAllKeysRead(StagedChanges* changes, const StagedRepository& repository, const RepositoryId& id);

// What a path names, with the transaction's own changes. Declares no read: whoever writes the path, or makes a group of
// it, holds a key on it anyway.
absl::StatusOr<std::optional<PathRow>> LookUp(CommittedState& committed, const StagedChanges& changes, const std::string& path);
// Whether a repository may get `path`: kAlreadyExists when it is taken or a repository stands at an ancestor. Declares
// what it read. Also kAlreadyExists when something that the store did not make is at that place on disk.
absl::Status CheckPathIsFree(CommittedState& committed, StagedChanges* changes, const RepositoryPath& path);
// kAlreadyExists when the place of one of `groups`, outermost first, holds something other than a directory.
absl::Status CheckGroupPlacesAreFree(storage::FileSystem& fs, const std::vector<std::string>& groups);
// A declared read of a file of any repository, a deleted one or one that is being adopted included. Empty if the file is
// absent or belongs to the skeleton of a repository that this transaction creates.
absl::StatusOr<std::string> ReadContentOrEmpty(CommittedState& committed, StagedChanges* changes,
                                               const RepositoryId& id, const std::string& path);
// Gives `path` to a repository: it, and its ancestors as groups.
void StagePath(const RepositoryPath& path, const RepositoryId& id, StagedChanges* changes);

// Who begins with the objects of `from` begins where its history is cut.
absl::Status CopyShallow(Transaction& transaction, const RepositoryId& from, const RepositoryId& to);

// The ref format as the transaction sees it, declared as read.
absl::StatusOr<RefFormat> RefFormatOf(StagedChanges* changes, const StagedRepository& repository);
// kInvalidArgument if `path` belongs to the repository's ref backend. Declares the format as read if it matters.
absl::Status CheckIsNotRefStorage(StagedChanges* changes, const StagedRepository& repository, absl::string_view path);
// Stages `format`, and `config` edited to declare it. Stages nothing after an error.
absl::Status StageRefFormat(StagedRepository* repository, const FileValue& config, RefFormat format);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_TRANSACTION_INTERNAL_H_
