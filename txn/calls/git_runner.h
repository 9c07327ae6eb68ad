// Starts the Git children of txn/git_operations.h. Private to txn/.
//
// Everything here is used inside an ActiveCall, by the thread that makes the call.
#ifndef REPOTXN_TXN_CALLS_GIT_RUNNER_H_
#define REPOTXN_TXN_CALLS_GIT_RUNNER_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "objects/git_child.h"
#include "txn/git_operations.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

// For commands that the library composes. Their caller bounds them with a deadline.
inline constexpr absl::Duration kOwnCommandTimeout = absl::Hours(1);

// Runs `command` within the limits of the transaction and gives its output to `sink`. Any exit code
// is a result. `input` is called on another thread, so it must not be the embedder's.
absl::StatusOr<objects::GitResult> StreamGit(ActiveTransaction& txn, objects::GitCommand command,
                                             objects::InputSource input, absl::Duration timeout,
                                             const ByteSink& sink);
// Appends to `*output`. kResourceExhausted beyond `bytes_max`.
ByteSink StringSink(std::string* output, int64_t bytes_max);
// OK for the exit code 0, and otherwise an error that quotes Git.
absl::Status CheckGitSucceeded(const objects::GitCommand& command,
                               const objects::GitResult& result);

// Fails if an object directory that Git would read for repository `id` cannot be trusted. Otherwise
// returns the settings that keep Git away from damaged derived files.
absl::StatusOr<std::vector<std::string>> SettingsForObjects(ActiveTransaction& txn,
                                                            const RepositoryId& id);

// A temporary repository in which Git sees the objects that the transaction sees in another. It has
// no refs and the default configuration, so its cost does not depend on the repository. What Git
// writes there is not staged.
class ObjectScratch {
 public:
  // With `reads_history`, it has the repository's `shallow` file, which is declared as read.
  static absl::StatusOr<ObjectScratch> Make(ActiveTransaction& txn, const RepositoryId& id,
                                            bool reads_history);

  const storage::StorePath& directory() const { return staging_->directory(); }
  const std::string& absolute_path() const { return staging_->absolute_path(); }
  objects::GitCommand Command(std::vector<std::string> arguments) const;
  // Runs a command and returns its output. The exit codes up to `exit_code_max` are results.
  absl::StatusOr<objects::GitResult> Run(const objects::GitCommand& command,
                                         int exit_code_max = 0) const;

  // Shows Git one more object.
  absl::StatusOr<ObjectId> Write(objects::ObjectType type, absl::string_view content) const;
  // All that Git sees, including what it has written and what removed packs still hold.
  std::shared_ptr<objects::ObjectLookup> Lookup() const;

 private:
  explicit ObjectScratch(ActiveTransaction& txn) : txn_(&txn) {}

  ActiveTransaction* txn_;
  std::shared_ptr<StagedObjects> staging_;
  std::vector<std::string> settings_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CALLS_GIT_RUNNER_H_
