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
#include "tests/daemon/route_cases.h"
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
