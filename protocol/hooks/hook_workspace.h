// A copy of a repository together with the processes that hooks have left running in it.
//
// Not thread-safe. Must not outlive the store.
#ifndef REPOTXN_PROTOCOL_HOOK_WORKSPACE_H_
#define REPOTXN_PROTOCOL_HOOK_WORKSPACE_H_

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "protocol/hooks/git_hook.h"
#include "protocol/hooks/hook_copies.h"
#include "protocol/request.h"
#include "storage/id128.h"
#include "storage/os/host_programs.h"
#include "txn/hook_directory.h"
#include "txn/store.h"

namespace repotxn::protocol {

// One line for the client for each write that is not kept.
std::vector<std::string> WarningsOf(const txn::HookWrites& writes);

class HookWorkspace {
 public:
  HookWorkspace(txn::Store* store, std::unique_ptr<txn::HookDirectory> directory, Request client)
      : store_(store), directory_(std::move(directory)), client_(std::move(client)) {}
  ~HookWorkspace();
  HookWorkspace(const HookWorkspace&) = delete;
  HookWorkspace& operator=(const HookWorkspace&) = delete;

  txn::Store& store() const { return *store_; }
  txn::HookDirectory& directory() { return *directory_; }
  const Request& client() const { return client_; }

  // CallHook() in this copy, whatever directory `place` names.
  absl::StatusOr<bool> Call(HookPlace place, const HookCall& call, absl::Duration timeout,
                            const HookOutput& output);

  // Whether one of `processes` is in a hook's process group or works in the copy, or something
  // still holds a hook's output. Reads and drops that output.
  bool HasJobs(const std::vector<storage::RunningProcess>& processes);

  // Lets the copy follow the repository's refs from now on, unless it was made before the
  // repository existed. Only CommitWrites() may then collect its writes. `copies` must outlive this
  // object.
  void Join(HookCopies* copies);

  // Lets CommitWrites() write to repository `id`, once the push has committed.
  void KeepWritesIn(const RepositoryId& id) { repository_ = id; }
  bool keeps_writes() const { return repository_.has_value(); }

  struct Outcome {
    bool has_written = false;
    std::vector<std::string> warnings;  // About what was not kept. They are logged too.
  };
  // Commits what was written since the last collection in a transaction of its own, in the name of
  // the pusher. Does nothing before KeepWritesIn().
  Outcome CommitWrites(int retries_max);

 private:
  void DropJobOutput();
  Outcome CollectAndCommit(int retries_max);

  txn::Store* const store_;
  const std::unique_ptr<txn::HookDirectory> directory_;
  const Request client_;
  std::optional<RepositoryId> repository_;
  HookRemains remains_;
  HookCopies* copies_ = nullptr;  // Null until it has joined them.
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_HOOK_WORKSPACE_H_
