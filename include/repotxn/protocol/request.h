// What a Git client asks for, and parsers for the ways in which transports say it.
//
// The parsers are thread-safe. They return kInvalidArgument for bad syntax, an invalid repository
// path or an unknown service.
#ifndef REPOTXN_PROTOCOL_REQUEST_H_
#define REPOTXN_PROTOCOL_REQUEST_H_

#include <any>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "../protocol/stream.h"
#include "../storage/wait_limit.h"
#include "../txn/repository_path.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace repotxn::txn {
class TrackedTransaction;
}  // namespace repotxn::txn

namespace repotxn::protocol {

enum class Service : uint8_t {
  kUploadPack,   // Fetch, clone and ls-remote.
  kReceivePack,  // Push.
};

enum class Version : uint8_t { kV0 = 0, kV1 = 1, kV2 = 2 };

// Settings for one request. As with `git -c`, they come after those in the repository's `config`
// and override them. A field without a value leaves the repository's setting in force.
struct RequestSettings {
  // More values of transfer.hideRefs, for fetches and pushes: a ref such as "refs/heads/next", or a
  // directory such as "refs/pull". After '!' it is shown again, and the last match decides. At most
  // 1,000, with 64 KiB in all.
  std::vector<std::string> hidden_refs = {};
  // receive.maxInputSize. Positive. It cannot raise ReceivePackOptions::pack_bytes_max.
  std::optional<int64_t> pack_bytes_max = {};
  std::optional<bool> deny_deletes = {};            // receive.denyDeletes
  std::optional<bool> deny_delete_current = {};     // receive.denyDeleteCurrent
  std::optional<bool> deny_non_fast_forwards = {};  // receive.denyNonFastForwards
  std::optional<bool> fsck_objects = {};            // receive.fsckObjects
  // Hides more than Git does, since a client can fetch any id that it learns. A push neither lists
  // nor updates the refs that are hidden from fetches, and a symbolic ref to one is hidden too.
  bool conceals_hidden_refs = false;
};

struct Request {
  Service service = Service::kUploadPack;
  txn::RepositoryPath path = {};
  Version version = Version::kV0;
  // The authenticated user and the client's address. A push records both in its log entry.
  std::string actor = {};
  std::string origin = {};
  // The host and optional port of a git:// URL, as the client sent them.
  std::string host = {};
  // Bounds the session. It does not interrupt a blocked Stream call, a hook or a callback.
  absl::Time deadline = absl::InfiniteFuture();
  // For a push that the transport has listed already (txn/activity.h), so that it can interrupt its
  // Stream after an abort. Otherwise the session lists the push itself.
  std::shared_ptr<txn::TrackedTransaction> transaction = {};
  // Offers both object formats for a repository that the push would create. Git 2.28 and later
  // picks its own, but other clients may refuse an advertisement that repeats a capability.
  bool chooses_object_format = false;
  // Anything that the host wants to find again in its callbacks, such as a pointer to its session.
  // The server does not read or copy it.
  std::any context = {};
  // More environment variables for the hooks of a push, with at most 64 KiB in all. They cannot
  // replace those that the server sets (docs/server/hooks.md), or start with REPOTXN_.
  std::map<std::string, std::string> hook_variables = {};
  // Stateless calls share nothing, so give the same settings to each call of one client.
  RequestSettings settings = {};
  // Ends the session and kills its hooks and Git processes, but interrupts no Stream call or
  // callback. A push that has begun to commit is completed, with the hooks that follow a commit.
  storage::CancellationToken cancellation = {};
};

// Parses "git-upload-pack" or "git-receive-pack".
absl::StatusOr<Service> ParseService(absl::string_view name);

// Returns the highest known version in a Git-Protocol header or GIT_PROTOCOL variable, else kV0.
Version ParseVersion(absl::string_view git_protocol);

// Parses the command of an SSH session, such as "git-upload-pack '/team/app.git'". No shell is
// involved. `git_protocol` is the session's GIT_PROTOCOL variable.
absl::StatusOr<Request> ParseSshCommand(absl::string_view command,
                                        absl::string_view git_protocol = "");

// Reads the first packet of a git:// connection, and nothing beyond it. Also returns the stream's
// errors. Pass an error to SendError() to tell the client.
absl::StatusOr<Request> ReadGitRequest(Stream& stream);

// The inverse of ReadGitRequest(), to relay a session to another server. Only the service, path and
// version are encoded.
std::string EncodeGitRequest(const Request& request);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_REQUEST_H_
