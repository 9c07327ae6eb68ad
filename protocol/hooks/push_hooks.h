// Runs the hooks of one push in Git's order and collects what they write. See docs/server/hooks.md.
//
// The hooks before the commit share one copy of the repository, and those after it another. A hook
// that cannot be run counts as one that refused. Not thread-safe.
#ifndef REPOTXN_PROTOCOL_PUSH_HOOKS_H_
#define REPOTXN_PROTOCOL_PUSH_HOOKS_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "protocol/hooks/git_hook.h"
#include "protocol/hooks/hook_jobs.h"
#include "protocol/hooks/hook_set.h"
#include "protocol/hooks/hook_turns.h"
#include "protocol/hooks/hook_workspace.h"
#include "protocol/options.h"
#include "protocol/push/push_report.h"
#include "protocol/push/push_request.h"
#include "protocol/push/pushed_objects.h"
#include "protocol/request.h"
#include "txn/hook_directory.h"
#include "txn/store.h"

namespace repotxn::protocol {

class PushHooks {
 public:
  // Everything that it points to must outlive the object.
  struct Context {
    txn::Store* store = nullptr;
    const ReceivePackOptions* options = nullptr;
    HookTurns* turns = nullptr;
    HookJobs* jobs = nullptr;
    const Request* client = nullptr;
    const PushRequest* request = nullptr;
    const HookSet* hooks = nullptr;
    const HookSet* server_hooks = nullptr;  // Its programs come first in `hooks`.
    // Shows text to the user.
    std::function<void(absl::string_view)> print = nullptr;
    TransactionId transaction_id = {};
    // Kills the hooks that decide about the push.
    storage::CancellationToken cancellation = {};
  };

  explicit PushHooks(const Context& context) : context_(context), hooks_(*context.hooks) {}

  // Makes the copy for the next four calls and for Prepare(). Keeps `turn`, which may be null, as
  // long as the copy. Refuses in `*report` the commands whose new object is missing.
  absl::Status Open(const PushedObjects& objects, std::shared_ptr<HookTurns::Turn> turn,
                    PushReport* report);
  void RunPreReceive(PushReport* report);
  void RunProcReceive(PushReport* report);
  void RunUpdate(PushReport* report);
  // What they wrote, to be staged with the push. Refuses every command if some of it cannot be
  // kept.
  absl::StatusOr<txn::HookWrites> Collect(PushReport* report);

  // Asks reference-transaction about the updates that `report` applies. A retry with the same
  // updates gets the same answer without a call; other updates abort the earlier ones first.
  bool Prepare(const PushReport& report);
  // What the hook has written in all accepted calls of Prepare(), to be staged with the push.
  const std::vector<txn::HookWrites>& prepared_writes() const { return prepared_writes_; }

  // Ends the push: runs the hooks that follow its `commit`, and commits what they write. `commit`
  // is null if none was attempted.
  void Finish(const txn::CommitResult* commit, const RepositoryId& repository,
              const PushReport& report);

 private:
  absl::Status MakeWorkspace(const PushedObjects& objects);
  // Both tell the user of each write that a repository cannot hold.
  bool CanKeep(const txn::HookWrites& writes) const;
  bool CollectPreparedWrites();
  // Hands the copy to HookJobs if it is still in use, and commits its writes if it may.
  void CloseWorkspace();
  absl::Status OpenAfterCommit(const RepositoryId& repository);
  void RunAfterCommit(const PushReport& report);

  HookPlace PlaceOf(Hook hook) const;
  // Whether it exited with 0. No value if it could not be run or timed out, which is reported.
  std::optional<bool> CallOne(Hook hook, const HookCall& call);
  // Whether all `programs` accept. The first refusal ends the calls.
  bool Ask(Hook hook, absl::Span<const std::string> programs,
           const std::vector<std::string>& arguments, absl::string_view input);
  // Calls all `programs`, whatever they answer.
  void Tell(Hook hook, absl::Span<const std::string> programs,
            const std::vector<std::string>& arguments, absl::string_view input);
  absl::Span<const std::string> ServerPrograms(Hook hook) const {
    return context_.server_hooks->of(hook);
  }
  absl::Span<const std::string> OwnPrograms(Hook hook) const {
    return absl::MakeConstSpan(hooks_.of(hook)).subspan(ServerPrograms(hook).size());
  }
  // Refuses command `index` unless the update hooks `programs` accept it.
  void AskUpdate(absl::Span<const std::string> programs, size_t index, PushReport* report);
  // Gives the `*open` commands to each of `programs` in turn, and leaves those that fall through.
  void Delegate(absl::Span<const std::string> programs, std::vector<size_t>* open,
                PushReport* report);
  // Tells reference-transaction the outcome of the prepared updates, if there are any.
  void Conclude(const std::string& state);
  void Warn(absl::string_view text) const;

  const Context context_;
  const HookSet& hooks_;
  std::shared_ptr<HookTurns::Turn> turn_;
  std::unique_ptr<HookWorkspace> workspace_;
  std::string path_;  // The repository's, when the copy was made.
  bool is_finishing_ = false;
  wal::Lsn lsn_;  // The push's, once it has committed.
  // Commands that the server's update hook has seen before the repository's proc-receive.
  absl::flat_hash_set<size_t> seen_by_server_;
  // The updates whose outcome reference-transaction has not heard yet.
  std::optional<std::string> prepared_;
  std::vector<txn::HookWrites> prepared_writes_;
  // Refs that hooks wrote. Git has told only the repository's reference-transaction of them.
  std::string written_refs_;
  std::optional<bool> has_written_;  // No value before the first collection.
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_PUSH_HOOKS_H_
