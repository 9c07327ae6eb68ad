// The settings and callbacks of a protocol::Server.
//
// Callbacks are optional. They run on the thread that called the server, concurrently for
// concurrent sessions. The client sees the message of an error they return. An exception counts as
// the error kInternal; its text is logged, and the client does not see it.
#ifndef REPOTXN_PROTOCOL_OPTIONS_H_
#define REPOTXN_PROTOCOL_OPTIONS_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>

#include "../storage/clock.h"
#include "../storage/object_id.h"
#include "absl/status/status.h"
#include "absl/time/time.h"

namespace repotxn::protocol {

class PendingPush;
struct Request;

// Runs inside the push's transaction, and again if that is retried; wrap side effects in
// Transaction::RunOnce(). An error refuses the whole push.
using PushCallback = std::function<absl::Status(PendingPush&)>;

// Limits on what precedes the pack.
struct PushRequestLimits {
  size_t commands_max = 100'000;
  size_t shallow_max = 100'000;
  size_t bytes_max = 64 << 20;
  size_t options_max = 1'000;
  size_t option_bytes_max = 64 << 10;
};

struct ReceivePackOptions {
  // Shows a missing repository as empty, and creates it in the transaction of its first push.
  bool create_on_push = false;
  PushRequestLimits request_limits = {};
  int64_t pack_bytes_max = int64_t{4} << 30;
  // For each run of one of the repository's hooks.
  absl::Duration hook_timeout = absl::Minutes(5);
  // How often a client gets an empty packet while it waits for hooks and the commit. Zero: never.
  absl::Duration keep_alive_interval = absl::Seconds(5);
  // Retries after a conflict with another transaction.
  int retries_max = 7;
  // The format of repositories that pushes create. The server has to name it before the client
  // sends anything. See also Request::chooses_object_format.
  ObjectFormat create_format = ObjectFormat::kSha1;
  // Decides which updates are allowed. Runs after the repository's pre-receive and update hooks,
  // while the refs still have their old values.
  PushCallback policy = nullptr;
  // Runs last, with exactly the updates that will commit, for writes that must be atomic with them.
  // Refusing a ref here refuses the whole push.
  PushCallback before_commit = nullptr;
  // An absolute directory of hooks that run for every repository, before its own. Empty: none.
  // While it cannot be read, every push is refused.
  std::string hooks_directory = {};
  // A hook's copy of the repository is kept while its background jobs run: for at most this long,
  // and at most this many copies. The jobs themselves are never killed.
  absl::Duration hook_job_timeout = absl::Hours(1);
  size_t hook_jobs_max = 128;
  // Lets everybody push. Otherwise a push needs a Request::actor or ServerOptions::authorize.
  bool allows_anonymous = false;
  // Runs before the first hook, also for the API's commits. An error refuses the push, as
  // on a node whose hooks_directory differs from that of the other nodes.
  std::function<absl::Status()> check_hooks = nullptr;
};

struct UploadPackOptions {
  // How long a snapshot that a stateless client was shown is kept for its next request, and how
  // many are kept.
  absl::Duration pin_duration = absl::Seconds(60);
  size_t pins_max = 256;
  // The most that a client may send in one request or one stateful negotiation.
  size_t request_bytes_max = 64 << 20;
  // The disk space of the pack cache, in unnamed files on the store's file system. One response may
  // use half of it. Zero: no cache.
  int64_t cache_bytes_max = int64_t{1} << 30;
  // How long a response is kept.
  absl::Duration cache_duration = absl::Minutes(10);
  // The most that all requests of more than 1 MiB may have together; at least one is always
  // admitted. Others wait for up to a minute, and then fail with kResourceExhausted.
  size_t request_bytes_total_max = 128 << 20;
  // As in txn::ReadOptions.
  bool allows_stale_reads = false;
};

struct ServerOptions {
  // Runs first in every call, before the repository is looked up. Unset, everybody may fetch, and
  // every request that names an actor may push.
  std::function<absl::Status(const Request&)> authorize = nullptr;
  ReceivePackOptions push = {};
  UploadPackOptions fetch = {};
  // Measures pin_duration and cache_duration; null is the system's clock. Must outlive the server.
  storage::Clock* clock = nullptr;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_OPTIONS_H_
