// A request for each route of the server. RouteTableTest.EveryRouteHasACase compares them with the
// server's table, so a test that runs them all cannot miss a new route.
#ifndef REPOTXN_TESTS_DAEMON_ROUTE_CASES_H_
#define REPOTXN_TESTS_DAEMON_ROUTE_CASES_H_

#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "server/daemon/base/access.h"

namespace repotxn::daemon {

// What a token with a prefix may do with a route.
enum class Limit { kInside, kRefused, kAllowed };

// In `request` and `setup`, "$" is a new group that holds the repository "a", and "%" is the id of
// that repository. `setup` runs first, with every right.
struct RouteCase {
  std::string route;
  Right needs;
  Limit limit;
  std::string request;
  int status = 200;  // When it is allowed.
  std::string setup = {};
};

inline std::vector<RouteCase> RouteCases() {
  using enum Right;
  using enum Limit;
  const std::string r = " /api/repositories/$/a";
  const std::string remove = "DELETE" + r;
  const std::string put_ref = "PUT" + r + R"(/-/refs/heads/s {"value":"ref: refs/heads/main"})";
  const std::string put_file = "PUT" + r + R"(/-/files/description {"content":"text\n"})";
  const std::string make_pool = "POST" + r + R"(/-/pool {"path":"$/pool"})";
  const std::string commit =
      R"({"branch":"main","message":"m","author":{"name":"A","email":"a@b"},)"
      R"("changes":[{"path":"f","content":"text\n"}]})";
  const std::string post_commit = "POST" + r + "/-/commits " + commit;
  const std::string batch = R"(POST /api/batch {"operations":[)";
  const std::string now = absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", absl::Now(), absl::UTCTimeZone());
  std::vector<RouteCase> cases = {
      {"/healthz", kNone, kAllowed, "GET /healthz"},
      {"/readyz", kNone, kAllowed, "GET /readyz"},
      {"/readyz/read", kNone, kAllowed, "GET /readyz/read"},
      {"/metrics", kRead, kRefused, "GET /metrics"},
      {"/", kRead, kRefused, "GET /"},
      {"/-/*", kRead, kRefused, "GET /-/status.js"},
      {"/*/info/refs?service=git-upload-pack", kRead, kInside,
       "GET /$/a.git/info/refs?service=git-upload-pack"},
      {"/*/info/refs?service=git-receive-pack", kPush, kInside,
       "GET /$/a/info/refs?service=git-receive-pack"},
      {"/*/info/refs", kRead, kInside, "GET /$/a.git/info/refs", 403},
      {"/*/git-upload-pack", kRead, kInside, "POST /$/a.git/git-upload-pack 0000"},
      {"/*/git-receive-pack", kPush, kInside, "POST /$/a.git/git-receive-pack 0000"},
      {"repositories", kRead, kAllowed, "GET /api/repositories"},
      {"repositories", kAdmin, kInside, R"(POST /api/repositories {"path":"$/b"})", 201},
      {"repositories/*", kRead, kInside, "GET" + r},
      {"repositories/*", kAdmin, kInside, remove},
      {"deleted", kRead, kAllowed, "GET /api/deleted"},
      {"purge", kAdmin, kInside, R"(POST /api/purge {"repository":"%"})", 200, remove},
      {"undelete", kAdmin, kInside, R"(POST /api/undelete {"id":"%","path":"$/b"})", 200, remove},
      {"repositories/-/move", kAdmin, kInside, "POST" + r + R"(/-/move {"to":"$/b"})"},
      {"repositories/-/migrate", kAdmin, kInside,
       "POST" + r + R"(/-/migrate {"ref_format":"files"})"},
      {"repositories/-/read-only", kRead, kInside, "GET" + r + "/-/read-only"},
      {"repositories/-/read-only", kAdmin, kInside,
       "PUT" + r + R"(/-/read-only {"read_only":true})"},
      {"repositories/-/quota", kRead, kInside, "GET" + r + "/-/quota"},
      {"repositories/-/quota", kAdmin, kInside, "PUT" + r + R"(/-/quota {"quota_bytes":1})"},
      {"repositories/-/quota", kAdmin, kInside, "DELETE" + r + "/-/quota"},
      {"repositories/-/import", kAdmin, kInside, "POST /api/repositories/$/b/-/import x", 400},
      {"repositories/-/export", kAdmin, kInside, "GET" + r + "/-/export"},
      {"repositories/-/fork", kAdmin, kInside, "POST" + r + R"(/-/fork {"path":"$/b"})", 201},
      {"repositories/-/network", kAdmin, kRefused, "POST" + r + "/-/network", 200,
       R"(POST /api/repositories {"path":"$/a"})"},
      {"repositories/-/sharing", kRead, kInside, "GET" + r + "/-/sharing"},
      {"repositories/-/sharing", kAdmin, kInside, "PUT" + r + R"(/-/sharing {"sharing":true})"},
      {"repositories/-/pool", kAdmin, kInside, make_pool, 201},
      {"repositories/-/alternates", kAdmin, kInside, "POST" + r + R"(/-/alternates {"pool":"$/b"})",
       201, R"(POST /api/repositories {"path":"$/b"})"},
      {"repositories/-/alternates", kAdmin, kInside, remove + "/-/alternates?pool=$/pool", 200,
       make_pool},
      {"repositories/-/raw", kRead, kInside, "GET" + r + "/-/raw?path=f", 200, post_commit},
      {"repositories/-/tree", kRead, kInside, "GET" + r + "/-/tree", 200, post_commit},
      {"repositories/-/log", kRead, kInside, "GET" + r + "/-/log", 200, post_commit},
      {"repositories/-/compare", kRead, kInside, "GET" + r + "/-/compare", 200, post_commit},
      {"repositories/-/diff", kRead, kInside, "GET" + r + "/-/diff", 200, post_commit},
      {"repositories/-/archive", kRead, kInside, "GET" + r + "/-/archive", 200, post_commit},
      {"repositories/-/commits", kPush, kInside, post_commit, 201,
       "PUT" + r + R"(/-/files/hooks/update {"content":"#!/bin/sh\necho hi","mode":"755"})"},
      {"repositories/-/merge", kPush, kInside,
       "POST" + r + R"(/-/merge {"from":"main","into":"main"})", 200, post_commit},
      {"batch", kPush, kInside,
       batch + R"({"method":"POST","path":"repositories/$/a/-/commits","body":)" + commit + "}]}"},
      {"batch", kAdmin, kInside, batch + R"({"method":"DELETE","path":"repositories/$/a"}]})"},
      {"batch", kAdmin, kInside,
       batch + R"({"method":"POST","path":"repositories","body":{"path":"$/b"}}]})"},
      {"batch", kAdmin, kRefused,
       batch + R"({"method":"DELETE","path":"keys","query":{"key":"k"}}]})"},
      {"batch", kPush, kInside,
       batch + R"(],"preconditions":[{"repository":"$/a","ref":"refs/x/y","absent":true}]})"},
      {"batch", kAdmin, kInside,
       batch + R"(],"preconditions":[{"repository":"$/a","key":"k","absent":true}]})"},
      {"batch", kAdmin, kRefused, batch + R"(],"preconditions":[{"key":"k","absent":true}]})"},
      {"openapi.json", kRead, kAllowed, "GET /api/openapi.json"},
      {"groups", kRead, kAllowed, "GET /api/groups"},
      {"groups/*", kRead, kInside, "GET /api/groups/$"},
      {"groups/*", kAdmin, kInside, "DELETE /api/groups/$", 200, remove},
      {"repositories/-/head", kRead, kInside, "GET" + r + "/-/head"},
      {"repositories/-/head", kAdmin, kInside,
       "PUT" + r + R"(/-/head {"value":"ref: refs/heads/b"})"},
      {"repositories/-/refs", kRead, kInside, "GET" + r + "/-/refs"},
      {"repositories/-/refs", kAdmin, kInside, "POST" + r + R"(/-/refs {"updates":[]})"},
      {"repositories/-/refs/*", kRead, kInside, "GET" + r + "/-/refs/heads/s", 200, put_ref},
      {"repositories/-/refs/*", kAdmin, kInside, put_ref},
      {"repositories/-/refs/*", kAdmin, kInside, remove + "/-/refs/heads/s", 200, put_ref},
      {"repositories/-/ref-log", kAdmin, kInside, "GET" + r + "/-/ref-log"},
      {"repositories/-/restore-refs", kAdmin, kInside,
       "POST" + r + R"(/-/restore-refs {"at":"now"})"},
      {"repositories/-/files", kAdmin, kInside, "GET" + r + "/-/files"},
      {"repositories/-/files/*", kAdmin, kInside, "GET" + r + "/-/files/config"},
      {"repositories/-/files/*", kAdmin, kInside, put_file},
      {"repositories/-/files/*", kAdmin, kInside, remove + "/-/files/description", 200, put_file},
      {"repositories/-/files/*", kAdmin, kRefused,
       "PUT" + r + R"(/-/files/hooks/update {"content":"#!/bin/sh\n"})", 200,
       R"(POST /api/repositories {"path":"$/a"})"},
      {"repositories/-/keys", kAdmin, kInside, "GET" + r + "/-/keys"},
      {"repositories/-/keys", kAdmin, kInside, "PUT" + r + R"(/-/keys?key=k {"value":"v"})"},
      {"repositories/-/keys", kAdmin, kInside, remove + "/-/keys?key=k"},
      {"keys", kAdmin, kRefused, "GET /api/keys"},
      {"keys", kAdmin, kRefused, R"(PUT /api/keys?key=k {"value":"v"})"},
      {"keys", kAdmin, kRefused, "DELETE /api/keys?key=k"},
      {"partitions/-/keys", kAdmin, kRefused, "GET /api/partitions/7/-/keys"},
      {"partitions/-/keys", kAdmin, kRefused,
       R"(PUT /api/partitions/7/-/keys?key=k {"value":"v"})"},
      {"partitions/-/keys", kAdmin, kRefused, "DELETE /api/partitions/7/-/keys?key=k"},
      {"repositories/-/housekeeping", kRead, kInside, "GET" + r + "/-/housekeeping"},
      {"repositories/-/housekeeping", kAdmin, kInside, "POST" + r + "/-/housekeeping {}"},
      {"repositories/-/expunge", kAdmin, kRefused, "POST" + r + "/-/expunge {}", 400},
      {"housekeeping", kRead, kAllowed, "GET /api/housekeeping"},
      {"housekeeping", kAdmin, kRefused, R"(POST /api/housekeeping {"paused":false})"},
      {"verify", kAdmin, kRefused, "POST /api/verify?repository=none", 404},
      {"consumers", kRead, kRefused, "GET /api/consumers"},
      {"consumers/*", kAdmin, kRefused, "DELETE /api/consumers/none", 404},
      {"scrub", kRead, kInside, "GET /api/scrub?repository=$/a"},
      {"scrub", kRead, kRefused, "GET /api/scrub"},
      {"scrub", kAdmin, kInside, "POST /api/scrub?repository=$/a"},
      {"status", kRead, kRefused, "GET /api/status"},
      {"activity", kRead, kRefused, "GET /api/activity"},
      {"conflicts", kRead, kRefused, "GET /api/conflicts"},
      {"transactions", kRead, kRefused, "GET /api/transactions"},
      {"transactions/-/abort", kAdmin, kRefused,
       "POST /api/transactions/" + std::string(32, '0') + "/-/abort", 404},
      // This server has no backup directory.
      {"backups", kAdmin, kRefused, "GET /api/backups", 409},
      {"backups", kAdmin, kRefused, "POST /api/backups", 409},
      {"backups/verify", kAdmin, kRefused, "POST /api/backups/verify", 409},
      {"backups/prune", kAdmin, kRefused, "POST /api/backups/prune", 409},
      {"backups/restore", kAdmin, kRefused, "POST /api/backups/restore", 409},
      {"backups/receive", kAdmin, kRefused, "POST /api/backups/receive?path=$/b x", 400},
      // Nor has it a bucket.
      {"bucket", kRead, kRefused, "GET /api/bucket"},
      {"bucket/upload", kAdmin, kRefused, "POST /api/bucket/upload", 409},
      {"bucket/evict", kAdmin, kRefused, R"(POST /api/bucket/evict {"repository":"$/none"})", 404},
      {"bucket/attach", kAdmin, kRefused, "POST /api/bucket/attach", 409},
      {"bucket/claim", kAdmin, kRefused, "POST /api/bucket/claim", 409},
      {"bucket/detach", kAdmin, kRefused, "POST /api/bucket/detach", 409},
      {"transactions/*", kPush, kRefused, "GET /api/transactions/" + std::string(32, '0'), 410},
      {"requests", kAdmin, kAllowed, "GET /api/requests?id=r&issued_at=" + now},
      // A server that is not part of a cluster answers 404 once the token is accepted.
      {"cluster", kRead, kRefused, "GET /api/cluster", 404},
      {"cluster/status", kRead, kRefused, "GET /api/cluster/status", 404}};
  for (const std::string verb : {"transfer", "add", "remove", "replace", "drain", "undrain",
                                 "restore", "verify", "repair", "accept-loss"}) {
    cases.push_back({"cluster/" + verb, kAdmin, kRefused, "POST /api/cluster/" + verb, 404});
  }
  return cases;
}

// The bytes of `request`, which is "METHOD TARGET [BODY]", on a connection of its own.
inline std::string RequestBytes(const std::string& request, const std::string& token,
                                const std::string& headers = "") {
  std::vector<std::string> parts = absl::StrSplit(request, absl::MaxSplits(' ', 2));
  parts.resize(3);
  std::string head = absl::StrCat(parts[0], " ", parts[1], " HTTP/1.1\r\nConnection: close\r\n",
                                  "Authorization: Bearer ", token, "\r\n", headers);
  if (!absl::StrContains(headers, "Host:")) head += "Host: 127.0.0.1\r\n";
  if (parts[0] != "GET") absl::StrAppend(&head, "Content-Length: ", parts[2].size(), "\r\n");
  if (absl::EndsWith(parts[1], "-pack") && parts[0] == "POST") {
    absl::StrAppend(&head, "Content-Type: application/x-", parts[1].substr(parts[1].rfind('/') + 1),
                    "-request\r\n");
  }
  return absl::StrCat(head, "\r\n", parts[2]);
}

}  // namespace repotxn::daemon

#endif  // REPOTXN_TESTS_DAEMON_ROUTE_CASES_H_
