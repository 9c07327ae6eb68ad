// Serves `git push`: the advertisement of refs, and a push as one transaction.
//
// Steps of a push
//   1. The commands are parsed from the body. Begin; names, policy and old values are judged at S.
//      A refused command gets its reason and the others go on; with `atomic` all are refused. When
//      none is left, the pack is not even read. With hooks, judging waits until step 3.
//   2. The pack is taken from the connection as it comes, and the links of what it holds are proved:
//      here when it is small and plain, else by one `git index-pack` in a staging directory. Under a quota it reserves
//      its bytes as they come; if they do not fit, the pack is dropped and only deletions go on.
//   3. Only if there are hooks: `pre-receive`, `proc-receive` and `update` run in a copy of the
//      repository, once, whatever step 5 has to repeat. What they write commits with the push.
//   4. The pack becomes payload: a small one travels in the log entry, any other is synced.
//   5. Store::Run commits. On a conflict its body judges everything again at a new S: a ref whose old
//      value no longer holds is refused, with what it raced with; the others commit.
//      `reference-transaction` is asked last.
//   6. `post-receive` and `post-update` run in a new copy; their writes are another transaction.
// If we die before the commit is durable nothing has happened; after it everything has, and the
// client, which sees a broken connection, finds its refs changed.
//
// The advertisement ends with `.have` lines for the tips of the repositories that this one borrows from
// (borrowed_tips.h).
//
// An absent repository shows as empty under create-on-push, and the first push creates it; of two
// first pushes the loser replays into the winner's repository.
//
// Thread-safe.
#ifndef REPOTXN_PROTOCOL_RECEIVE_PACK_H_
#define REPOTXN_PROTOCOL_RECEIVE_PACK_H_

#include <utility>

#include "absl/status/status.h"
#include "protocol/hooks/hook_jobs.h"
#include "protocol/hooks/hook_turns.h"
#include "protocol/options.h"
#include "protocol/push/borrowed_tips.h"
#include "protocol/push/recent_changes.h"
#include "protocol/request.h"
#include "protocol/result.h"
#include "protocol/session/push_guards.h"
#include "protocol/stream.h"
#include "txn/store.h"

namespace repotxn::protocol {

class ReceivePack {
 public:
  // `store` must outlive it.
  ReceivePack(txn::Store* store, ReceivePackOptions options)
      : store_(store), options_(std::move(options)) {}

  // As the methods of Server, after authorization.
  Result Serve(const Request& request, Stream& stream);
  Result Advertise(const Request& request, Stream& stream);
  Result ServeStateless(const Request& request, Stream& stream);
  // As Server::Shutdown().
  void Shutdown() { hook_jobs_.Shutdown(); }

  // What all pushes of this server share, for a push of `client`.
  PushContext ContextOf(const Request& client, bool is_stateless) {
    return {store_, &options_, &recent_changes_, &hook_turns_, &hook_jobs_, &client, is_stateless};
  }

 private:
  txn::Store* const store_;
  const ReceivePackOptions options_;
  RecentChanges recent_changes_;
  SharingMembers sharing_members_;
  HookTurns hook_turns_;
  HookJobs hook_jobs_{&options_};
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_RECEIVE_PACK_H_
