// Rights and path prefixes as a client sees them. The expectations are written out here, not taken
// from the server's route table, so that a change of that table fails a test.
#include <filesystem>
#include <fstream>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "nlohmann/json.hpp"
#include "server/admin/routes/route_shapes.h"
#include "server/daemon/base/access.h"
#include "server/daemon/base/routing.h"
#include "server/daemon/cluster/cluster_api.h"
#include "tests/daemon/openapi_check.h"
#include "tests/daemon/route_cases.h"
#include "tests/daemon/served_store.h"
#include "tests/runner/labels.h"
#include "txn/format/layout.h"
#include "txn/store.h"

REPOTXN_LABEL("*.EveryRouteWithEveryRightInsideAndOutsideThePrefix", kNoSanitizer);
REPOTXN_LABEL("*.NoRouteRevealsOneBelowAdmin", kNoSanitizer);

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
      {"root", "admin", Right::kAdmin, false}};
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
    const std::string answer =
        testing::RawExchange(port(), RequestBytes(request, SecretOf(holder), headers));
    return {testing::StatusOfAnswer(answer), answer.substr(answer.find("\r\n\r\n") + 4)};
  }

  Document Must(const std::string& holder, const std::string& request,
                const std::string& headers = "") const {
    const Response response = Send(holder, request, headers);
    EXPECT_LT(response.status, 300) << request << "\n" << response.text;
    return response.json();
  }

  std::string UrlFor(const std::string& holder, const std::string& path) const {
    return absl::StrReplaceAll(Url(path), {{"://", "://git:" + SecretOf(holder) + "@"}});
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
    // A lookup of an outcome fences it, and a push lists the refs where it will commit.
    const bool writes =
        test.needs > Right::kRead &&
        (request.method != "GET" || test.needs == Right::kPush || test.route == "requests");
    EXPECT_EQ(route.runs_on_owner,
              writes && route.cluster == nullptr && !local.contains(test.route))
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
  Must("root", R"(POST /api/repositories/team2/x/-/fork {"path":"team/fork","network":false})");
  Must("root", R"(POST /api/repositories/team/a/-/fork {"path":"team2/fork","network":false})");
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
  git_.Init("one");
  git_.Commit("one", "a", "x");
  git_.Must("one", {"push", "-q", UrlFor("team-pusher", "team/app"), "main"});
  EXPECT_FALSE(git_.Run("one", {"push", UrlFor("team-pusher", "team2/app"), "main"}).ok());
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
  EXPECT_THAT(server_->Reload().ToString(), HasSubstr("line 2: rw"));
  EXPECT_EQ(Send("old", "GET /metrics").status, 401);

  std::ofstream(options_.token_file) << SecretOf("new") << " ro\n";
  EXPECT_OK(server_->Reload());
  EXPECT_EQ(Send("root", "GET /metrics").status, 401);
  EXPECT_EQ(Send("new", "GET /metrics").status, 200);
}

TEST_F(RouteRightsTest, WithoutTokensWebPagesAndProxiesAreRefused) {
  EXPECT_EQ(Send("root", "GET /api/keys", "Host: site.example\r\nVia: 1.1 p\r\n").status, 200);
  EXPECT_EQ(Send("root", "GET /api/keys", "Origin: https://site.example\r\n").status, 200);
  options_.token_file.clear();
  Restart();
  const std::string write = R"(PUT /api/keys?key=k {"value":"v"})";
  for (const char* headers :
       {"Origin: https://site.example\r\n", "Origin: null\r\n", "Origin: http://127.0.0.1:3000\r\n",
        "Host: site.example\r\nOrigin: http://site.example\r\n",
        "Host: localhost.site.example:1\r\nOrigin: http://localhost.site.example:1\r\n",
        "Host: site.example\r\nUser-Agent: Mozilla/5.0\r\n", "Sec-Fetch-Site: cross-site\r\n",
        "Host: proxy.example\r\n", "Host: 10.0.0.1:8470\r\n", "Host: 127.0.0.1.site.example\r\n",
        "Host: localhost:1@site.example\r\n", "Host: [::1].site.example\r\n", "Host: \r\n",
        "Forwarded: for=127.0.0.1\r\n", "X-Forwarded-For: 10.0.0.1\r\n",
        "x-forwarded-proto: https\r\n", "X-Forwarded-Host: localhost\r\n",
        "X-Real-IP: 10.0.0.1\r\n", "Via: 1.1 proxy\r\n"}) {
    EXPECT_EQ(Send("nobody", "GET /a.git/info/refs?service=git-upload-pack", headers).status, 403)
        << headers;
    EXPECT_EQ(Send("nobody", write, headers).status, 403) << headers;
    EXPECT_EQ(Send("nobody", "GET /api/keys", headers).status, 403) << headers;
  }
  EXPECT_EQ(Send("nobody", "GET /api/keys?key=k").status, 404);
  EXPECT_EQ(Send("nobody", "GET /healthz", "Host: proxy.example\r\n").status, 200);
  for (const char* headers :
       {"", "Host: LocalHost\r\n", "Host: [::1]\r\n", "Host: 127.0.1.1:80\r\n",
        "Host: [::1]:8470\r\nOrigin: http://[::1]:8470\r\n",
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
  EXPECT_EQ(mode_after(R"({"content":"#!/bin/sh\n"})"), "0755");
  EXPECT_EQ(mode_after(R"({"content":"#!/bin/sh\n","mode":"0750"})"), "0750");
  EXPECT_EQ(mode_after(R"({"content":"#!/bin/sh\nexit 1\n"})"), "0750");
  EXPECT_EQ(mode_after(R"({"content":"#!/bin/sh\n","mode":"644"})"), "0644");
}

TEST_F(RouteRightsTest, AHookWithoutAModeRunsOrIsRefused) {
  CreateAll({"a"});
  const std::string files = " /api/repositories/a/-/files/";
  const auto mode_of_new = [&](const std::string& name, const std::string& content) {
    Must("root", "PUT" + files + name + " " + Document{{"content", content}}.dump());
    return Must("root", "GET" + files + name).value("mode", "");
  };
  for (const char* name : {"hooks/pre-receive", "policy/update", "hooks/update.d/10-size"}) {
    EXPECT_EQ(mode_of_new(name, "#!/bin/sh\nexit 1\n"), "0755") << name;
  }
  EXPECT_EQ(mode_of_new("hooks/post-receive", "echo done\n"), "0755");
  EXPECT_EQ(mode_of_new("state/update", "data\n"), "0644");
  EXPECT_EQ(mode_of_new("hooks/library.sh", "#!/bin/sh\n"), "0644");
  git_.Init("one");
  git_.Commit("one", "a", "x");
  EXPECT_THAT(git_.Run("one", {"push", UrlFor("root", "a"), "main"}).out,
              HasSubstr("hook declined"));

  Must("root", "PUT" + files + R"(hooks/update {"content":"off","mode":"0644"})");
  const Response off = Send("root", "PUT" + files + R"(hooks/update {"content":"#!/bin/sh\n"})");
  EXPECT_EQ(off.status, 400);
  EXPECT_THAT(off.text, HasSubstr("0755"));
  EXPECT_EQ(Send("root", "PUT" + files + R"(hooks/pre-auto-gc {"content":"x"})").status, 400);
}

TEST_F(RouteRightsTest, AnAdminWithAPrefixBringsInNoProgram) {
  CreateAll({"team/a"});
  const std::string files = "repositories/team/a/-/files/";
  const std::string config = "[core]\nbare = true\nhooksPath = policy\n";
  const auto put = [&](const std::string& holder, const std::string& name, const Document& body) {
    return Send(holder, absl::StrCat("PUT /api/", files, name, " ", body.dump())).status;
  };
  ASSERT_EQ(put("root", "config", {{"content", config}}), 200);
  ASSERT_EQ(put("root", "bin/check", {{"content", "old"}, {"mode", "0755"}}), 200);
  const std::vector<std::pair<std::string, Document>> barred = {
      {"hooks/post-receive", {{"content", "#!/bin/sh\n"}, {"mode", "0755"}}},
      {"hooks/post-receive", {{"content", "#!/bin/sh\n"}}},
      {"hooks/library.sh", {{"content", "x"}}},
      {"policy/library.sh", {{"content", "x"}}},
      {"other/update", {{"content", "#!/bin/sh\n"}}},
      {"mirror", {{"content", "gitdir: /srv/other.git\n"}}},
      {"bin/check", {{"content", "new"}}},
      {"bin/check", {{"content", "new"}, {"mode", "0644"}}},
      {"config", {{"content", config + "hooksPath = other\n"}}},
      {"config", {{"content", config + "[merge \"x\"]\ndriver = sh\n"}}},
      {"config", {{"content", config + "[mailmap]\nfile = ../other.git/config\n"}}},
      {"config.worktree", {{"content", "[core]\nfsmonitor = sh\n"}}}};
  for (const auto& [name, body] : barred) {
    SCOPED_TRACE(name + body.dump());
    const std::string before = Send("root", absl::StrCat("GET /api/", files, name)).text;
    EXPECT_EQ(put("team-lead", name, body), 403);
    const Document operation = {{"method", "PUT"}, {"path", files + name}, {"body", body}};
    EXPECT_EQ(
        Send("team-lead", R"(POST /api/batch {"operations":[)" + operation.dump() + "]}").status,
        403);
    EXPECT_EQ(Send("root", absl::StrCat("GET /api/", files, name)).text, before);
  }
  EXPECT_EQ(put("team-lead", "config", {{"content", config + "[receive]\ndenyDeletes\n"}}), 200);
  EXPECT_EQ(put("team-lead", "description", {{"content", "ours"}}), 200);
  for (const auto& [name, body] : barred) EXPECT_EQ(put("root", name, body), 200) << name;
}

// The repository team/a has a secret in every place where an administrator can keep one.
class PlantedSecretsTest : public RouteRightsTest {
 protected:
  void SetUp() override {
    RouteRightsTest::SetUp();
    CreateAll({"team/a", "team/damaged"});
    git_.Init("one");
    const std::string shown = git_.Commit("one", "f", "shown");
    withdrawn_ = git_.Commit("one", "f", "withdrawn");
    git_.Must("one", {"push", "-q", UrlFor("root", "team/a"), "main"});
    git_.Must("one", {"reset", "-q", "--hard", shown});
    hidden_ = git_.Commit("one", "f", "s3cret-content");
    for (const char* path : {"team/a", "team/damaged"}) {
      git_.Must("one", {"push", "-qf", UrlFor("root", path), shown + ":refs/heads/main",
                        absl::StrCat(hidden_, ":", kHiddenRef), shown + ":refs/tags/last"});
      const std::string config =
          absl::StrCat("[core]\nbare = true\n[transfer]\nhideRefs = ", kHiddenRef,
                       "\nhideRefs = refs/review\n[remote \"origin\"]\nurl = "
                       "https://bot:s3cret-password@git.example.org/a\n");
      Must("root", absl::StrCat("PUT /api/repositories/", path, "/-/files/config ",
                                Document{{"content", config}}.dump()));
    }
    Must("root",
         "PUT " + r_ + R"(/-/files/hooks/post-receive {"content":"#!/bin/sh\n# s3cret-hook\n"})");
    Must("root", "PUT " + r_ + R"(/-/files/s3cret-file {"content":""})");
    for (const std::string& space :
         {r_ + "/-", std::string("/api"), std::string("/api/partitions/7/-")}) {
      Must("root", "PUT " + space + R"(/keys?key=s3cret-key {"value":"s3cret-value"})");
    }
    PlantConflicts(*ObjectId::FromHex(shown));
    PlantDamage();
  }

  // Loses one transaction on a hidden ref, one on a key and one on a ref that is shown.
  void PlantConflicts(const ObjectId& commit) {
    const auto write = [&](txn::Transaction& transaction, const std::string& name) {
      const RepositoryId id =
          transaction.OpenRepository(*txn::RepositoryPath::Parse("team/a")).value();
      const txn::KeySpace space = txn::KeySpace::OfRepository(id);
      if (!name.starts_with("refs/")) {
        EXPECT_OK(transaction.GetKey(space, name));
        return transaction.PutKey(space, name, "v");
      }
      return transaction.UpdateRef(id, {.name = *refs::RefName::Parse(name),
                                        .expected = refs::RefValue::Absent(),
                                        .value = refs::RefValue::Object(commit)});
    };
    for (const char* name : {"refs/review/s3cret-race", "s3cret-race", "refs/heads/race"}) {
      txn::BeginOptions begin;
      begin.access = txn::Access::kReadWrite;
      const auto loser = server_->store()->Begin(begin).value();
      ASSERT_OK(write(*loser, name));
      ASSERT_OK(
          server_->store()->Run({}, [&](txn::Transaction& t) { return write(t, name); }).status);
      ASSERT_FALSE(loser->Commit().committed());
    }
  }

  void PlantDamage() {
    ASSERT_OK(server_->store()->Checkpoint());
    const std::string id = Must("root", "GET /api/repositories/team/damaged")["id"];
    const std::string file = absl::StrCat(
        options_.store, "/", txn::layout::RepositoryDirectory(*RepositoryId::FromHex(id)).text(),
        "/", kHiddenRef);
    ASSERT_TRUE(std::filesystem::remove(file));
    std::ofstream(file) << withdrawn_ << "x\n";
    ASSERT_EQ(Must("root", "POST /api/scrub?repository=team/damaged")["damaged"], true);
  }

  // Requests that aim at the secrets, beside those of RouteCases().
  std::vector<std::string> Probes() const {
    const std::string get = "GET " + r_;
    const std::string precondition =
        R"(POST /api/batch {"operations":[],"preconditions":[{"repository":"team/a",)";
    const std::string commit = "POST " + r_ +
                               R"(/-/commits {"message":"m","author":{"name":"A","email":"a@b"},)"
                               R"("changes":[{"path":"g","content":""}],)";
    return {get + "/-/files/hooks/post-receive",
            get + "/-/keys?key=s3cret-key",
            get + "/-/refs?prefix=refs/heads/private/",
            get + "/-/refs?limit=1&after=refs/heads/main",
            absl::StrCat(get, "/-/", kHiddenRef),
            absl::StrCat(get, "/-/log?rev=", kHiddenRef),
            absl::StrCat(get, "/-/raw?path=f&rev=", kHiddenRef),
            get + "/-/raw?path=f&rev=" + hidden_,
            get + "/-/ref-log?ref=refs/heads/main",
            precondition + R"("key":"s3cret-key","absent":true}]})",
            absl::StrCat(precondition, R"("absent":true,"ref":")", kHiddenRef, "\"}]}"),
            absl::StrCat(commit, R"("expected":"absent","branch":")", kHiddenRef, "\"}"),
            commit + R"("start":"main","branch":"private"})",
            "GET /api/scrub?repository=team/damaged",
            "GET /api/repositories/team/damaged",
            "GET /api/repositories/team/damaged/-/refs",
            "GET /api/repositories/team/damaged/-/housekeeping",
            "GET /team/damaged.git/info/refs?service=git-upload-pack",
            "GET /team/damaged.git/info/refs?service=git-receive-pack"};
  }

  // The secrets that the reply has, and that were not in the request.
  std::set<std::string> Revealed(const std::string& holder, const std::string& request) const {
    const std::string reply = Send(holder, request).text;
    std::set<std::string> found;
    for (const std::string& secret : Secrets()) {
      if (absl::StrContains(reply, secret) && !absl::StrContains(request, secret))
        found.insert(secret);
    }
    return found;
  }

  std::vector<std::string> Secrets() const {
    return {"s3cret-password", "s3cret-hook", "s3cret-file", "s3cret-key", "s3cret-value",
            "s3cret-ref",      "s3cret-race", hidden_,       withdrawn_};
  }

  static constexpr absl::string_view kHiddenRef = "refs/heads/private/s3cret-ref";
  const std::string r_ = "/api/repositories/team/a";
  std::string hidden_;
  std::string withdrawn_;
};

// RouteTableTest.EveryRouteHasACase fails for a route that this would not ask.
TEST_F(PlantedSecretsTest, NoRouteRevealsOneBelowAdmin) {
  std::vector<std::string> requests = Probes();
  for (const RouteCase& test : RouteCases()) {
    requests.push_back(absl::StrReplaceAll(test.request, {{"$", "team"}}));
  }
  std::set<std::string> seen_by_admin;
  for (const std::string& request : requests) {
    for (const Holder& holder : Holders()) {
      if (holder.right < Right::kAdmin) {
        EXPECT_THAT(Revealed(holder.name, request), IsEmpty()) << holder.name << ": " << request;
        if (!absl::StrContains(request, "/raw?")) continue;
        EXPECT_THAT(Send(holder.name, request).text, Not(HasSubstr("s3cret-content")));
      } else if (request.starts_with("GET")) {
        seen_by_admin.merge(Revealed(holder.name, request));
      }
    }
  }
  EXPECT_THAT(seen_by_admin, ::testing::UnorderedElementsAreArray(Secrets()));
  const std::string refusal =
      git_.Run("one", {"push", UrlFor("pusher", "team/a"), "main~:refs/heads/private"}).out;
  EXPECT_THAT(refusal,
              ::testing::AllOf(HasSubstr("a hidden ref is in the way"), Not(HasSubstr("s3cret"))));
}

TEST_F(PlantedSecretsTest, APushBelowAdminLacksWhatOnlyFetchesHide) {
  Must(
      "root",
      "PUT " + r_ +
          R"(/-/files/config {"content":"[uploadpack]\nhideRefs = refs/heads/private\nhideRefs = refs/review\n"})");
  const std::string listing = "GET /team/a.git/info/refs?service=git-receive-pack";
  EXPECT_THAT(Revealed("pusher", listing), IsEmpty());
  EXPECT_THAT(Revealed("root", listing), ::testing::Contains(hidden_));
  const std::string refusal = git_.Run("one", {"push", "-f", UrlFor("pusher", "team/a"),
                                               absl::StrCat("main~:", kHiddenRef)})
                                  .out;
  EXPECT_THAT(refusal, ::testing::AllOf(HasSubstr("hidden ref"), Not(HasSubstr(hidden_))));
}

TEST_F(PlantedSecretsTest, ASymbolicRefToAHiddenOneIsHiddenFromGitToo) {
  const std::string symbolic = absl::StrCat(R"( {"value":"ref: )", kHiddenRef, "\"}");
  Must("root", "PUT " + r_ + "/-/refs/heads/alias" + symbolic);
  const auto listed = [&](const char* holder, const char* protocol) {
    return git_.Must("one", {"-c", protocol, "ls-remote", "--symref", UrlFor(holder, "team/a")});
  };
  const auto is_secret = ::testing::AnyOf(HasSubstr("s3cret"), HasSubstr(hidden_));
  for (const char* protocol : {"protocol.version=0", "protocol.version=2"}) {
    EXPECT_THAT(listed("root", protocol), HasSubstr(hidden_));
    EXPECT_THAT(listed("reader", protocol),
                ::testing::AllOf(HasSubstr("refs/heads/main"), Not(is_secret)));
  }
  EXPECT_THAT(Revealed("pusher", "GET /team/a.git/info/refs?service=git-receive-pack"), IsEmpty());
  EXPECT_THAT(
      git_.Run("one", {"push", "-f", UrlFor("pusher", "team/a"), "main~:refs/heads/alias"}).out,
      ::testing::AllOf(HasSubstr("hidden ref"), Not(is_secret)));
  EXPECT_EQ(Send("reader", "GET " + r_ + "/-/log?rev=alias").status, 404);
  EXPECT_EQ(Send("root", "GET " + r_ + "/-/log?rev=alias").status, 200);
  // Neither of these gets as far as moving the branch.
  for (const char* body : {R"({"from":"main","into":"alias"})",
                           R"({"from":"main","into":"alias","expected":"absent"})"}) {
    EXPECT_THAT(Send("pusher", "POST " + r_ + "/-/merge " + body).text,
                ::testing::AllOf(HasSubstr("hidden ref"), Not(is_secret)));
  }

  Must("root", "PUT " + r_ + "/-/head" + symbolic);
  EXPECT_THAT(listed("reader", "protocol.version=2"), Not(is_secret));
  EXPECT_THAT(Send("reader", "GET /team/a.git/info/refs?service=git-upload-pack").text,
              ::testing::AllOf(HasSubstr("use protocol version 2"), Not(is_secret)));
  EXPECT_EQ(Send("reader", "GET " + r_ + "/-/log").status, 404);
}

TEST_F(PlantedSecretsTest, NoReplyNamesARefThatLeadsToAHiddenOne) {
  const std::string symbolic = absl::StrCat(R"( {"value":"ref: )", kHiddenRef, "\"}");
  Must("root", "PUT " + r_ + "/-/refs/tags/main" + symbolic);
  Must("root", "PUT " + r_ + R"(/-/refs/heads/far {"value":"ref: refs/tags/main"})");
  EXPECT_THAT(Send("root", "GET " + r_ + "/-/refs").text, HasSubstr("refs/heads/far"));
  EXPECT_THAT(Send("reader", "GET " + r_ + "/-/refs").text,
              ::testing::AllOf(HasSubstr("refs/heads/main"), Not(HasSubstr("refs/tags/main"))));
  EXPECT_EQ(Send("reader", "GET " + r_ + "/-/refs/heads/far").status, 404);
  EXPECT_EQ(Send("reader", "GET " + r_ + "/-/log?rev=main").status, 200);
  EXPECT_EQ(Send("root", "GET " + r_ + "/-/log?rev=main").status, 400);
}

TEST_F(PlantedSecretsTest, AReaderStillSeesWhatIsNotHidden) {
  const std::string symbolic = absl::StrCat(R"( {"value":"ref: )", kHiddenRef, "\"}");
  EXPECT_EQ(Must("reader", "GET " + r_)["head"], "ref: refs/heads/main");
  Must("root", "PUT " + r_ + "/-/refs/heads/alias" + symbolic);
  Must("root", "PUT " + r_ + "/-/head" + symbolic);
  EXPECT_EQ(Must("reader", "GET " + r_)["head"], "hidden");
  EXPECT_EQ(Send("reader", "GET " + r_ + "/-/head").status, 404);
  EXPECT_EQ(Send("reader", "GET " + r_ + "/-/refs/heads/alias").text,
            Send("reader", "GET " + r_ + "/-/refs/heads/none").text);

  std::vector<std::string> names;
  for (Document page = {{"next", ""}}; page.contains("next");) {
    page = Must("reader", "GET " + r_ + "/-/refs?limit=1&after=" + page.value("next", ""));
    names.push_back(page["refs"].at(0)["name"]);
  }
  EXPECT_THAT(names, ElementsAre("refs/heads/main", "refs/heads/race", "refs/tags/last"));
  EXPECT_EQ(Must("reader", "GET /api/conflicts")["conflicts"].at(0)["key"]["name"],
            "refs/heads/race");
  EXPECT_EQ(Must("reader", "GET /api/scrub?repository=team/damaged")["damaged"], true);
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
