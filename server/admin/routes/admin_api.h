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

#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "server/admin/base/call.h"
#include "server/admin/routes/routes.h"
#include "txn/store.h"

namespace repotxn::admin {

// The route that a method and path name.
struct RouteMatch {
  const RouteRule* rule = nullptr;  // Null if there is none.
  bool is_known_path = false;       // Some method has a route there.
  std::string owner;                // As in Matched. Neither is validated.
  std::string item;
};

// Every route. The rows live until the process exits.
const std::vector<RouteRule>& AdminRoutes();
// `method` and `path` as in a Call.
RouteMatch MatchRoute(absl::string_view method, absl::string_view path);
// Whether the caller's prefix allows the route, and the route takes the call's body and parameters. The match has a rule.
absl::Status CheckCall(const RouteMatch& match, const Call& call);

class AdminApi {
 public:
  // The arguments must outlive it. `git` is as in Matched.
  explicit AdminApi(txn::Store* store, protocol::Server* git = nullptr) : store_(store), git_(git) {}

  // Enforces call.prefix. The caller has checked the right.
  Reply Handle(const Call& call) const;
  // The same for a server, which has matched the call to check its right, and whose backup routes may have a directory.
  Reply Handle(const RouteMatch& match, const Call& call, const BackupHost& backup_host) const;

 private:
  txn::Store* const store_;
  protocol::Server* const git_;
};

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_ADMIN_API_H_
