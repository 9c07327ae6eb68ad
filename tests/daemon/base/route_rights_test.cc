// Rights and path prefixes as a client sees them. The expectations are written out here, not taken
// from the server's route table, so that a change of that table fails a test.
#include <fstream>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "admin/routes/route_shapes.h"
#include "daemon/base/access.h"
#include "daemon/base/routing.h"
#include "daemon/cluster/cluster_api.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "nlohmann/json.hpp"
#include "storage/log.h"
#include "tests/daemon/openapi_check.h"
#include "tests/daemon/served_store.h"
#include "tests/runner/labels.h"

REPOTXN_LABEL("*.EveryRouteWithEveryRightInsideAndOutsideThePrefix", kNoSanitizer);

namespace repotxn::daemon {
namespace rights_test {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;
using Document = nlohmann::json;

struct Holder {
  std::string name;
  std::string grant;
  Right right;
  bool has_prefix;
};

std::vector<Holder> Holders() {
  return {
      {"nobody", "", Right::kNone, false},     {"team-reader", "ro team/", Right::kRead, true},
      {"reader", "ro", Right::kRead, false},   {"team-pusher", "push team/", Right::kPush, true},
      {"pusher", "push", Right::kPush, false}, {"team-lead", "admin team/", Right::kAdmin, true},
      {"root", "admin", Right::kAdmin, false}, {"legacy", "rw", Right::kAdmin, false}};
}

std::string SecretOf(const std::string& holder) { return holder + "-0123456789abcdef"; }

struct Response {
  int status = 0;
  std::string text;

  Document json() const { return Document::parse(text, nullptr, /*allow_exceptions=*/false); }
};

class RouteRightsTest : public testing::ServedStore {
 protected:
  void SetUp() override {
    std::string tokens = SecretOf("app-lead") + " app-lead admin org/team/app\n";
    for (const Holder& holder : Holders()) {
      if (holder.grant.empty()) continue;
      absl::StrAppend(&tokens, SecretOf(holder.name), " ", holder.name, " ", holder.grant, "\n");
    }
    options_.token_file = store_.path() + "/tokens";
    std::ofstream(options_.token_file) << tokens;
    Serve();
  }

  // `request` is "METHOD TARGET [BODY]".
  Response Send(const std::string& holder, const std::string& request,
                const std::string& headers = "") const {
    std::vector<std::string> parts = absl::StrSplit(request, absl::MaxSplits(' ', 2));
    parts.resize(3);
    std::string head = absl::StrCat(parts[0], " ", parts[1], " HTTP/1.1\r\nConnection: close\r\n",
                                    "Authorization: Bearer ", SecretOf(holder), "\r\n", headers);
    if (!absl::StrContains(headers, "Host:")) head += "Host: 127.0.0.1\r\n";
    if (parts[0] != "GET") absl::StrAppend(&head, "Content-Length: ", parts[2].size(), "\r\n");
    if (absl::EndsWith(parts[1], "-pack") && parts[0] == "POST") {
      absl::StrAppend(&head, "Content-Type: application/x-",
                      parts[1].substr(parts[1].rfind('/') + 1), "-request\r\n");
    }
    const std::string answer = testing::RawExchange(port(), absl::StrCat(head, "\r\n", parts[2]));
    return {testing::StatusOfAnswer(answer), answer.substr(answer.find("\r\n\r\n") + 4)};
  }

  Document Must(const std::string& holder, const std::string& request,
                const std::string& headers = "") const {
    const Response response = Send(holder, request, headers);
    EXPECT_LT(response.status, 300) << request << "\n" << response.text;
    return response.json();
  }

  void CreateAll(const std::vector<std::string>& paths) const {
    for (const std::string& path : paths) {
      Must("root", absl::StrCat(R"(POST /api/repositories {"path":")", path, "\"}"));
    }
  }

  // The distinct values of `field` in a list.
  static std::set<std::string> Column(const Document& list, const std::string& field) {
    std::set<std::string> values;
    for (const Document& item : list) values.insert(item[field].get<std::string>());
    return values;
  }

  // Follows the pages of a listing, one repository each.
  std::vector<std::string> ListByPages(const std::string& holder, const std::string& filter) const {
    std::vector<std::string> paths;
    for (std::string after; true;) {
      const Document page = Must(
          holder, absl::StrCat("GET /api/repositories?limit=1&prefix=", filter, "&after=", after));
      for (const Document& row : page["repositories"]) paths.push_back(row["path"]);
      if (!page.contains("next")) return paths;
      after = page["next"];
    }
  }
};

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

std::vector<RouteCase> RouteCases() {
  using enum Right;
  using enum Limit;
  const std::string r = " /api/repositories/$/a";
  const std::string remove = "DELETE" + r;
  const std::string put_ref = "PUT" + r + R"(/-/refs/heads/s {"value":"ref: refs/heads/main"})";
  const std::string put_file = "PUT" + r + R"(/-/files/hooks/update {"content":"#!/bin/sh\n"})";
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
       batch + R"(],"preconditions":[{"repository":"$/a","key":"k","absent":true}]})"},
      {"batch", kPush, kRefused, batch + R"(],"preconditions":[{"key":"k","absent":true}]})"},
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
      {"repositories/-/ref-log", kRead, kInside, "GET" + r + "/-/ref-log"},
      {"repositories/-/restore-refs", kAdmin, kInside,
       "POST" + r + R"(/-/restore-refs {"at":"now"})"},
      {"repositories/-/files", kRead, kInside, "GET" + r + "/-/files"},
      {"repositories/-/files/*", kRead, kInside, "GET" + r + "/-/files/config"},
      {"repositories/-/files/*", kAdmin, kInside, put_file},
      {"repositories/-/files/*", kAdmin, kInside, remove + "/-/files/hooks/update", 200, put_file},
      {"repositories/-/keys", kRead, kInside, "GET" + r + "/-/keys"},
      {"repositories/-/keys", kAdmin, kInside, "PUT" + r + R"(/-/keys?key=k {"value":"v"})"},
      {"repositories/-/keys", kAdmin, kInside, remove + "/-/keys?key=k"},
      {"keys", kRead, kRefused, "GET /api/keys"},
      {"keys", kAdmin, kRefused, R"(PUT /api/keys?key=k {"value":"v"})"},
      {"keys", kAdmin, kRefused, "DELETE /api/keys?key=k"},
      {"partitions/-/keys", kRead, kRefused, "GET /api/partitions/7/-/keys"},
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

TEST(RouteTableTest, EveryRouteHasACase) {
  std::set<std::string> covered;
  for (const RouteCase& test : RouteCases()) {
    covered.insert(absl::StrCat(test.request.substr(0, test.request.find(' ')), " ",
                                test.route[0] == '/' ? "" : "/api/", test.route));
  }
  EXPECT_THAT(covered, ::testing::UnorderedElementsAreArray(RouteNames(ClusterApi::Routes())));
}

TEST(RouteTableTest, EveryRouteOfTheApiHasAShapeAndANameOfItsOwn) {
  std::vector<std::string> routes = RouteNames(ClusterApi::Routes());
  std::erase_if(routes, [](const std::string& name) { return !absl::StrContains(name, " /api/"); });
  std::set<std::string> shaped;
  std::set<std::string> operations;
  for (const auto& [name, shape] : admin::RouteShapes()) {
    shaped.insert(absl::StrReplaceAll(name, {{" ", " /api/"}}));
    EXPECT_TRUE(operations.insert(shape.operation).second) << shape.operation;
  }
  EXPECT_THAT(shaped, ::testing::UnorderedElementsAreArray(routes));
}

TEST(RouteTableTest, OnlyWritesToTheLogAreForwarded) {
  for (const RouteCase& test : RouteCases()) {
    const std::vector<std::string> parts = absl::StrSplit(test.request, absl::ByAnyChar(" ?="));
    HttpRequest request;
    request.method = parts[0];
    request.path = parts[1];
    if (parts.size() > 3) request.query[parts[2]] = parts[3];
    const Route route = RouteOf(request, ClusterApi::Routes());
    EXPECT_EQ(route.cluster != nullptr, absl::StartsWith(test.route, "cluster")) << test.request;
    if (absl::StartsWith(test.route, "backups")) {
      EXPECT_EQ(route.runs_on_owner, test.route == "backups/receive") << test.request;
      continue;
    }
    const std::set<std::string> local = {"scrub", "verify", "consumers/*", "repositories/-/export",
                                         "bucket/evict"};
    EXPECT_EQ(route.runs_on_owner,
              test.needs > Right::kRead && route.cluster == nullptr && !local.contains(test.route))
        << test.request;
  }
}

TEST_F(RouteRightsTest, EveryRouteWithEveryRightInsideAndOutsideThePrefix) {
  int groups = 0;
  const testing::OpenApiCheck described(Must("root", "GET /api/openapi.json"));
  for (const RouteCase& test : RouteCases()) {
    for (const std::string top : {"team", "team2"}) {
      std::string request;
      for (const Holder& holder : Holders()) {
        if (request.empty()) {
          const std::string group = absl::StrCat(top, "/g", ++groups);
          const std::string create = R"(POST /api/repositories {"path":")" + group + "/a\"}";
          const std::string id =
              test.limit == Limit::kInside ? Must("root", create).value("id", "") : "";
          if (!test.setup.empty()) Must("root", absl::StrReplaceAll(test.setup, {{"$", group}}));
          request = absl::StrReplaceAll(test.request, {{"$", group}, {"%", id}});
        }
        SCOPED_TRACE(holder.name + ": " + request);
        const Response response = Send(holder.name, request);
        if (test.route[0] != '/' && !absl::StartsWith(test.route, "cluster")) {
          described.Expect(request, response.status, response.text);
        }
        const bool is_covered = !holder.has_prefix || test.limit == Limit::kAllowed ||
                                (test.limit == Limit::kInside && top == "team");
        if (holder.right >= test.needs && is_covered) {
          EXPECT_EQ(response.status, test.status) << response.text;
          EXPECT_THAT(response.text, Not(HasSubstr("the token")));
          if (holder.has_prefix) {
            EXPECT_THAT(response.text, Not(HasSubstr("team2")));
          }
          // Only now: a refused request must leave the state in which this one succeeds.
          if (test.needs == Right::kAdmin) request.clear();
        } else if (holder.right == Right::kNone) {
          EXPECT_EQ(response.status, 401);
        } else if (holder.right >= test.needs && test.route == "purge") {
          EXPECT_EQ(response.status, 404);  // As for an id that does not exist.
        } else {
          EXPECT_EQ(response.status, 403);
          EXPECT_THAT(response.text, HasSubstr("the token"));
        }
      }
    }
  }
}

TEST_F(RouteRightsTest, UnknownAndDisguisedPathsAreRefused) {
  CreateAll({"team/a", "other"});
  Must("team-lead", "GET /api/repositories/team%2Fa");
  for (const char* request : {"GET /nothing", "POST /api/nothing", "PATCH /api/repositories/team/a",
                              "POST /api/cluster/nothing", "PUT /team/a.git/hooks/update"}) {
    EXPECT_EQ(Send("pusher", request).status, 403) << request;
    EXPECT_EQ(Send("team-lead", request).status, 403) << request;
  }
  for (const char* request :
       {"GET /api/repositories/team/../other", "GET /api/repositories/team%2f..%2fother",
        "GET /api/repositories/team2%2Fa", "GET /api/repositories/team%2Fa%2F-%2Frefs",
        "GET /api/repositories/team%2Fa%2F-%2Ffiles%2Fx/-/files/y",
        "GET /api%2Frepositories/team/a", "GET /api/repositories//-/refs",
        "GET /api/groups/team/..", "GET /api/repositories/team/a/-/files/../../other.git/config",
        "GET /team/../other.git/info/refs?service=git-upload-pack",
        "GET //other.git/info/refs?service=git-upload-pack", "POST /api/scrub"}) {
    EXPECT_THAT(Send("team-lead", request).status, ::testing::AnyOf(400, 403)) << request;
  }
}

TEST_F(RouteRightsTest, BothEndsOfAnOperationMustBeInside) {
  CreateAll({"team/a", "team/gone", "team2/x", "team2/gone"});
  Must("root", R"(POST /api/repositories/team2/x/-/fork {"path":"team/fork"})");
  Must("root", R"(POST /api/repositories/team/a/-/fork {"path":"team2/fork"})");
  const std::string mine = Must("root", "DELETE /api/repositories/team/gone")["id"];
  const std::string theirs = Must("root", "DELETE /api/repositories/team2/gone")["id"];
  const Document before = Must("root", "GET /api/repositories");

  // "$" is an outside path. The reply must not tell whether it exists.
  for (const std::string& request :
       std::vector<std::string>{R"(POST /api/repositories/team/a/-/move {"to":"$"})",
                                R"(POST /api/repositories/$/-/move {"to":"team/b"})",
                                R"(POST /api/repositories/team/a/-/fork {"path":"$"})",
                                R"(POST /api/repositories/$/-/fork {"path":"team/b"})",
                                R"(POST /api/repositories/team/a/-/pool {"path":"$"})",
                                R"(POST /api/repositories/$/-/pool {"path":"team/b"})",
                                R"(POST /api/repositories/team/a/-/alternates {"pool":"$"})",
                                R"(POST /api/repositories/$/-/alternates {"pool":"team/a"})",
                                "DELETE /api/repositories/team/fork/-/alternates?pool=$",
                                R"(POST /api/repositories {"path":"$","ensure":true})",
                                R"(POST /api/undelete {"path":"$","id":")" + mine + "\"}"}) {
    const Response existing = Send("team-lead", absl::StrReplaceAll(request, {{"$", "team2/x"}}));
    const Response absent = Send("team-lead", absl::StrReplaceAll(request, {{"$", "team2/y"}}));
    EXPECT_EQ(existing.status, 403) << request;
    EXPECT_EQ(existing.json()["error"], absent.json()["error"]) << request;
  }
  for (const char* request : {R"(POST /api/undelete {"path":"team/b","id":"%"})",
                              R"(POST /api/purge {"repository":"%"})"}) {
    const Response existing = Send("team-lead", absl::StrReplaceAll(request, {{"%", theirs}}));
    const Response absent =
        Send("team-lead", absl::StrReplaceAll(request, {{"%", std::string(32, '1')}}));
    EXPECT_EQ(existing.status, 404) << request;
    EXPECT_EQ(existing.json()["error"], absent.json()["error"]) << request;
  }
  EXPECT_EQ(Must("root", "GET /api/repositories"), before);
  EXPECT_EQ(Must("root", "GET /api/deleted")["repositories"].size(), 2u);

  EXPECT_THAT(Column(Must("team-lead", "GET /api/deleted")["repositories"], "id"),
              ElementsAre(mine));
  EXPECT_THAT(Must("team-lead", "GET /api/repositories/team/fork")["alternates"], IsEmpty());
  EXPECT_THAT(Must("team-lead", "GET /api/repositories/team/a")["members"], IsEmpty());
  const std::string borrower = Must("root", "DELETE /api/repositories/team2/fork")["id"];
  Must("team-lead", "DELETE /api/repositories/team/a");
  const Response purge = Send("team-lead", R"(POST /api/purge {"repository":"team/a"})");
  EXPECT_EQ(purge.status, 409);
  EXPECT_THAT(purge.text, Not(HasSubstr(borrower)));
}

TEST_F(RouteRightsTest, ListingsShowOnlyThePrefix) {
  CreateAll({"a", "team-b", "team/a", "team/b/c", "team/c", "team2/a", "org/other", "org/team/app",
             "org/team/app2"});
  for (const char* filter : {"", "te", "team", "team/"}) {
    EXPECT_THAT(ListByPages("team-reader", filter), ElementsAre("team/a", "team/b/c", "team/c"));
  }
  EXPECT_THAT(ListByPages("team-reader", "team/b"), ElementsAre("team/b/c"));
  EXPECT_THAT(ListByPages("team-reader", "team2"), IsEmpty());
  EXPECT_THAT(ListByPages("app-lead", ""), ElementsAre("org/team/app"));
  EXPECT_THAT(ListByPages("app-lead", "org/team/app2"), IsEmpty());

  const auto names = [&](const std::string& target) {
    return Column(Must("app-lead", "GET " + target)["entries"], "name");
  };
  EXPECT_THAT(names("/api/groups"), ElementsAre("org"));
  EXPECT_THAT(names("/api/groups/org"), ElementsAre("team"));
  EXPECT_THAT(names("/api/groups/org/team"), ElementsAre("app"));
  EXPECT_EQ(Send("app-lead", "DELETE /api/groups/org/team").status, 403);

  const Document run =
      Must("team-lead", R"(POST /api/housekeeping {"run":true,"tasks":["pack-refs"]})");
  EXPECT_THAT(Column(run["tasks"], "path"), ElementsAre("team/a", "team/b/c", "team/c"));
}

TEST_F(RouteRightsTest, EachPrefixHasItsOwnIdempotencyKeys) {
  const std::string key = "Idempotency-Key: " + std::string(200, 'k') + "\r\n";
  const std::string lookup = absl::StrCat(
      "GET /api/requests?id=", std::string(200, 'k'),
      "&issued_at=", absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", absl::Now(), absl::UTCTimeZone()));
  EXPECT_EQ(Must("app-lead", lookup)["outcome"], "not committed");
  const Document outer = Must("root", R"(POST /api/repositories {"path":"team/a"})", key);
  const std::string id = Must("root", "DELETE /api/repositories/team/a")["id"];
  const std::string undelete = R"(POST /api/undelete {"path":"team/b","id":")" + id + "\"}";
  const Document inner = Must("team-lead", undelete, key);
  EXPECT_EQ(Must("team-lead", undelete, key), inner);
  EXPECT_EQ(Must("team-lead", lookup)["lsn"], inner["lsn"]);
  EXPECT_EQ(Must("root", lookup)["lsn"], outer["lsn"]);
}

TEST_F(RouteRightsTest, GitPushesOnlyInsideThePrefix) {
  const auto url = [&](const std::string& path) {
    return absl::StrReplaceAll(Url(path), {{"://", "://git:" + SecretOf("team-pusher") + "@"}});
  };
  git_.Init("one");
  git_.Commit("one", "a", "x");
  git_.Must("one", {"push", "-q", url("team/app"), "main"});
  EXPECT_FALSE(git_.Run("one", {"push", url("team2/app"), "main"}).ok());
  EXPECT_THAT(ListByPages("root", ""), ElementsAre("team/app"));
}

TEST_F(RouteRightsTest, RefusalsNameTheirCause) {
  const std::string request = "GET /team/bad%20name.git/info/refs?service=git-receive-pack";
  const Response refused = Send("team-pusher", request);
  EXPECT_EQ(refused.status, 403);
  EXPECT_EQ(refused.text, Send("pusher", request).text);

  std::ofstream(options_.token_file) << SecretOf("new") << " ann push a/ b/\n";
  EXPECT_THAT(server_->Reload().ToString(),
              ::testing::AllOf(HasSubstr("kept the previous tokens: "),
                               HasSubstr("at most one prefix"), Not(HasSubstr("certificate"))));
}

TEST_F(RouteRightsTest, ReloadReplacesTheTokensUnlessTheFileIsBad) {
  std::ofstream(options_.token_file) << SecretOf("new") << " ro\nshort\n";
  EXPECT_THAT(server_->Reload().ToString(), HasSubstr(options_.token_file + ", line 2: "));
  EXPECT_EQ(Send("root", "GET /metrics").status, 200);
  EXPECT_EQ(Send("new", "GET /metrics").status, 401);

  std::ofstream(options_.token_file) << SecretOf("new") << " ro\n" << SecretOf("old") << " rw\n";
  std::string log;
  storage::SetLogSink(
      [&](storage::LogLevel, absl::string_view line) { absl::StrAppend(&log, line); });
  EXPECT_OK(server_->Reload());
  storage::SetLogSink({});
  EXPECT_THAT(log, HasSubstr("line 2: rw"));
  EXPECT_THAT(log, Not(HasSubstr("0123456789")));
  EXPECT_EQ(Send("root", "GET /metrics").status, 401);
  EXPECT_EQ(Send("new", "GET /metrics").status, 200);
}

TEST_F(RouteRightsTest, WithoutTokensWebPagesAreRefused) {
  EXPECT_EQ(Send("root", "GET /api/keys", "Origin: https://site.example\r\n").status, 200);
  options_.token_file.clear();
  Restart();
  const std::string write = R"(PUT /api/keys?key=k {"value":"v"})";
  for (const char* headers :
       {"Origin: https://site.example\r\n", "Origin: null\r\n", "Origin: http://127.0.0.1:3000\r\n",
        "Host: site.example\r\nOrigin: http://site.example\r\n",
        "Host: localhost.site.example:1\r\nOrigin: http://localhost.site.example:1\r\n",
        "Host: site.example\r\nUser-Agent: Mozilla/5.0\r\n", "Sec-Fetch-Site: cross-site\r\n"}) {
    EXPECT_EQ(Send("nobody", write, headers).status, 403) << headers;
    EXPECT_EQ(Send("nobody", "GET /api/keys", headers).status, 403) << headers;
  }
  EXPECT_EQ(Send("nobody", "GET /api/keys?key=k").status, 404);
  for (const char* headers :
       {"", "Host: proxy.example\r\n", "Host: [::1]:8470\r\nOrigin: http://[::1]:8470\r\n",
        "Host: localhost:8470\r\nUser-Agent: Mozilla/5.0\r\nSec-Fetch-Site: none\r\n"}) {
    EXPECT_EQ(Send("nobody", write, headers).status, 200) << headers;
  }
}

TEST_F(RouteRightsTest, EditingAFileKeepsItsMode) {
  CreateAll({"a"});
  const auto mode_after = [&](const std::string& body) {
    Must("root", "PUT /api/repositories/a/-/files/hooks/update " + body);
    return Must("root", "GET /api/repositories/a/-/files/hooks/update").value("mode", "");
  };
  EXPECT_EQ(mode_after(R"({"content":"#!/bin/sh\n"})"), "0644");
  EXPECT_EQ(mode_after(R"({"content":"#!/bin/sh\n","mode":"0750"})"), "0750");
  EXPECT_EQ(mode_after(R"({"content":"#!/bin/sh\nexit 1\n"})"), "0750");
  EXPECT_EQ(mode_after(R"({"content":"#!/bin/sh\n","mode":"644"})"), "0644");
}

TEST_F(RouteRightsTest, TheHooksDirectoryMustExist) {
  ServerOptions options;
  options.store = store_.path() + "/second";
  for (const std::string& path : {store_.path() + "/absent", options_.token_file}) {
    options.push.hooks_directory = path;
    EXPECT_THAT(Server::Start(options).status().ToString(), HasSubstr("hooks directory " + path));
  }
}

}  // namespace rights_test
}  // namespace repotxn::daemon
