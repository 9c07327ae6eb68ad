// The rows of the route table, and what their handlers share.
//
// Thread-safe.
#ifndef REPOTXN_ADMIN_ROUTES_H_
#define REPOTXN_ADMIN_ROUTES_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "server/admin/base/call.h"
#include "server/admin/routes/commit_reply.h"
#include "storage/ref_format.h"
#include "txn/repository_path.h"
#include "txn/store.h"

namespace repotxn::protocol {
class Server;
}  // namespace repotxn::protocol

namespace repotxn::admin {

struct BackupHost;
class JsonFields;

// A call with the parts of its path.
struct Matched {
  txn::Store& store;
  const Call& call;
  std::string owner;  // repository path or partition in front of "/-/"
  std::string item;   // what is named behind the resource; may be empty
  // What each path named when OpenSame() first opened it.
  mutable std::map<std::string, RepositoryId> opened = {};
  const BackupHost* backup_host = nullptr;
  // The server whose hooks commits and merges pass. Null: one with the default options.
  protocol::Server* git = nullptr;
  // The batch that the call is a part of, or null.
  JointWrite* joint = nullptr;
};

// How a call travels. All but kShort can report progress and be cancelled, and have no time limit.
enum class CallKind : uint8_t {
  kShort,
  kLong,
  kUpload,    // It reads Call::input instead of Call::body.
  kDownload,  // It writes Call::output.
};

// How a route is limited to the caller's path prefix. In every case the handler checks the paths in
// the body and the query.
enum class PrefixRule : uint8_t {
  kStore,    // It is refused.
  kOwner,    // The repository before "/-/" must be covered.
  kItem,     // The repository after the resource must be covered.
  kHandler,  // The handler checks or filters every path.
};

struct RouteTraits {
  bool takes_body = false;
  std::vector<const char*> query = {};  // Any other parameter is refused.
  CallKind kind = CallKind::kShort;
  // Set for a write that does not go through Commit().
  std::optional<OnRepeat> on_repeat = std::nullopt;
  // It concerns the node that is asked. Otherwise a cluster forwards a write to the log's owner.
  bool is_local = false;
  // It is a GET that writes to the log, so a cluster forwards it like a write.
  bool fences = false;
  // It reads what only the log's owner has in memory, so that node answers if it can.
  bool prefers_owner = false;
  // A cluster node adds the nodes and risks of the cluster to the reply.
  bool shows_cluster = false;
  // It is limited like a fetch or a push, even if it is a download.
  bool is_content = false;
  // It can be part of a batch. Its handler has no effect but one call of Commit(), and may run again.
  bool joins_batch = false;
  // With `"dry_run": true` in the body it is a read, which needs neither the owner nor etcd.
  bool dry_run_is_read = false;
};

inline RouteTraits InBatch(RouteTraits traits = {}) {
  traits.joins_batch = true;
  return traits;
}

struct RouteRule {
  const char* method;
  // The path without what stands before "/-/". It ends in "/*" if an item follows.
  const char* resource;
  absl::StatusOr<Reply> (*handler)(const Matched& matched);
  // A write needs kAdmin, unless it passes the hooks and the repository's push settings.
  Right needs;
  PrefixRule prefix_rule;
  RouteTraits traits = {};
};

// Whether a call of `rule` with this body is a read, although the route can write.
bool IsDryRunRead(const RouteRule& rule, absl::string_view body);

// The rows of each *_calls.cc. AdminRoutes() joins them.
std::vector<RouteRule> RepositoryRoutes();
std::vector<RouteRule> RefFormatRoutes();
std::vector<RouteRule> QuotaRoutes();
std::vector<RouteRule> LinkRoutes();
std::vector<RouteRule> TransferRoutes();
std::vector<RouteRule> GroupRoutes();
std::vector<RouteRule> RefRoutes();
std::vector<RouteRule> RefHistoryRoutes();
std::vector<RouteRule> FileRoutes();
std::vector<RouteRule> KeyRoutes();
std::vector<RouteRule> HousekeepingRoutes();
std::vector<RouteRule> ExpungeRoutes();
std::vector<RouteRule> ScrubRoutes();
std::vector<RouteRule> NodeRoutes();
std::vector<RouteRule> ActivityRoutes();
std::vector<RouteRule> BackupRoutes();
std::vector<RouteRule> BucketRoutes();
std::vector<RouteRule> OutcomeRoutes();
std::vector<RouteRule> ContentRoutes();
std::vector<RouteRule> BranchRoutes();
std::vector<RouteRule> MergeRoutes();
std::vector<RouteRule> BatchRoutes();
std::vector<RouteRule> OpenApiRoutes();

// A query parameter; `fallback` when absent.
std::string QueryOr(const Call& call, const std::string& name, const std::string& fallback);
// `limit`, from 1 to 1000; 100 when absent.
absl::StatusOr<int> LimitOf(const Call& call);
// "absent", "ref: <name>" or an object id in hex: as RefValue::ToString() writes it.
absl::StatusOr<refs::RefValue> ParseRefValue(const std::string& text);
// Path of a repository that is to be made: "api" and what is below it belong to this interface.
absl::StatusOr<txn::RepositoryPath> NewPath(const std::string& text);
// The same; kPermissionDenied outside the caller's prefix.
absl::StatusOr<txn::RepositoryPath> NewPath(const Matched& matched, const std::string& text);
// Store::ListRepositories() without the repositories outside the caller's prefix.
absl::StatusOr<std::vector<txn::RepositoryInfo>> ListCovered(const Matched& matched, const std::string& begins_with,
                                                             const std::string& after, int limit);
// Opens `path`. kPermissionDenied outside the caller's prefix. kFailedPrecondition if an earlier attempt of the call
// found another repository there.
absl::StatusOr<RepositoryId> OpenSame(const Matched& matched, txn::Transaction& transaction,
                                      const txn::RepositoryPath& path);
// The same for matched.owner.
absl::StatusOr<RepositoryId> OpenOwner(const Matched& matched, txn::Transaction& transaction);
// Adds the row of a repository, as the interface shows it everywhere, to `body`.
void AddRow(const txn::RepositoryInfo& row, Json& body);
// Adds the row of the repository at `path` to a committed reply; leaves it out when it is gone by now.
void AddRowAt(const Matched& matched, const txn::RepositoryPath& path, Reply& reply);
// The same for a new repository. One that does not have the skeleton's ref format is converted first.
void AddNewRowAt(const Matched& matched, const txn::RepositoryPath& path, Reply& reply);
// The field `ref_format`; nothing if it is absent.
absl::StatusOr<std::optional<RefFormat>> ReadRefFormatField(JsonFields& fields);
// Adds `ref_format` to `body` and returns it. It is null if the directory cannot be read, which must not hide the row.
std::optional<RefFormat> AddRefFormat(txn::Transaction& transaction, const RepositoryId& id, Json& body);
// For a committed reply: brings this node's directory of the repository to `format` now. A failure only adds `warning`,
// because the commit stands and the background tries again.
void ConvertDirectory(const Matched& matched, const txn::RepositoryPath& path, RefFormat format, Reply& reply);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_ROUTES_H_
