// The administration of a store: every verb that operators have, by method and path.
//
// The addresses, what they take and what they give stand in docs/reference/http-api.md. A path behind
// "/-/" belongs to the repository in front of it: no component of a repository path begins with '-',
// so the two cannot be mixed up. Query parameters and fields that a route does not know are refused.
//
// Errors are answers too (error_json.h); writes are described in commit_reply.h. Asking for an
// outcome that is neither known nor alive fences it, as Store::OutcomeOf() says, and counts as write.
//
// Thread-safe.
#ifndef REPOTXN_ADMIN_ADMIN_API_H_
#define REPOTXN_ADMIN_ADMIN_API_H_

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/string_view.h"
#include "admin/base/call.h"
#include "admin/base/permission.h"
#include "txn/store.h"

namespace repotxn::admin {

// How a call travels. All but kShort can report progress and be cancelled, and have no time limit.
enum class CallKind : uint8_t {
  kShort,
  kLong,
  kUpload,    // It reads Call::input instead of Call::body.
  kDownload,  // It writes Call::output.
};

// What a server must know of a route before it reads the body. The defaults are the strictest.
struct RouteFacts {
  Right needs = Right::kAdmin;
  bool is_store_wide = true;   // Refused to a caller with a path prefix.
  bool is_cluster = false;     // Served by a cluster node; AdminApi::Handle() answers 404.
  bool runs_on_owner = false;  // In a cluster it is forwarded to the node that owns the log.
  std::string repository;      // The one that the path names, or empty. Not validated.
  bool prefers_owner = false;  // A read of what only the owner has in memory.
  CallKind kind = CallKind::kShort;
  bool is_local = false;  // No other node may answer it.
};

struct BackupHost;

class AdminApi {
 public:
  // `store` must outlive it.
  explicit AdminApi(txn::Store* store) : store_(store) {}

  // Enforces call.prefix. The caller has checked the right.
  Reply Handle(const Call& call) const;
  // The same, for a server whose backup routes have a directory (admin/routes/backup_calls.h).
  Reply Handle(const Call& call, const BackupHost& backup_host) const;
  // Whether it needs more than the right to read. Looks at method and path only.
  static bool NeedsWrite(const Call& call);
  // `method` and `path` as in a Call.
  static RouteFacts Describe(absl::string_view method, absl::string_view path);
  // The method and resource of every route, such as {"GET", "repositories/-/refs/*"}.
  static std::vector<std::pair<std::string, std::string>> Routes();

 private:
  txn::Store* const store_;
};

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_ADMIN_API_H_
