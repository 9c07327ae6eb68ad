// Compares the tables of docs/reference/ with those of the code, in both directions.
#include <fstream>
#include <map>
#include <regex>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "gtest/gtest.h"
#include "server/cli/verbs/command_line.h"
#include "server/cli/verbs/store_verbs.h"
#include "server/daemon/base/routing.h"
#include "server/daemon/cluster/cluster_api.h"

namespace repotxn::cli {
namespace reference_test {

using admin::Right;

std::string RightCell(Right right) {
  const std::map<Right, std::string> cells = {{Right::kNone, "none"},
                                              {Right::kRead, "`ro`"},
                                              {Right::kPush, "`push`"},
                                              {Right::kAdmin, "`admin`"}};
  return cells.at(right);
}

// The rows of the tables whose first column has this heading.
std::vector<std::string> RowsOf(const std::string& page, const std::string& heading) {
  std::ifstream file(absl::StrCat(REPOTXN_SOURCE_DIR, "/docs/reference/", page));
  std::vector<std::string> rows;
  bool is_in_table = false;
  for (std::string line; std::getline(file, line);) {
    is_in_table = is_in_table && absl::StartsWith(line, "|");
    if (is_in_table && !absl::StartsWith(line, "|---")) rows.push_back(line);
    if (absl::StartsWith(line, absl::StrCat("| ", heading, " |"))) is_in_table = true;
  }
  return rows;
}

// Both maps lead from what is compared to the row that is shown.
using Rows = std::map<std::string, std::string>;

void ExpectSameRows(const std::string& page, const Rows& written, const Rows& wanted) {
  for (const auto& [key, row] : wanted) {
    if (!written.contains(key)) ADD_FAILURE() << "add to docs/reference/" << page << ":\n" << row;
  }
  for (const auto& [key, row] : written) {
    if (!wanted.contains(key))
      ADD_FAILURE() << "remove from docs/reference/" << page << ":\n" << row;
  }
}

daemon::Route RouteFor(const std::string& method, const std::string& target) {
  const std::vector<std::string> parts = absl::StrSplit(target, absl::ByAnyChar("?="));
  daemon::HttpRequest request;
  request.method = method;
  request.path = parts[0];
  if (parts.size() == 3) request.query[parts[1]] = parts[2];
  return daemon::RouteOf(request, daemon::ClusterApi::Routes());
}

// The first two cells of a route's row, from its name in RouteNames().
std::string RouteCells(const std::string& name) {
  const std::string method = name.substr(0, name.find(' '));
  std::string target = name.substr(method.size() + 1);
  const bool is_api = absl::StartsWith(target, daemon::kRestPrefix);
  if (is_api) target = absl::StrReplaceAll(target, {{"/-/", "/*/-/"}});
  const daemon::Route route = RouteFor(method, absl::StrReplaceAll(target, {{"*", "x"}}));
  if (is_api) target = target.substr(daemon::kRestPrefix.size());
  target = absl::StrReplaceAll(target, {{"repositories/*", "R"}, {"*", "<name>"}});
  if (route.match.rule != nullptr && !route.match.rule->traits.query.empty()) {
    absl::StrAppend(&target, "?", absl::StrJoin(route.match.rule->traits.query, "=&"), "=");
  }
  return absl::StrCat("| `", method, " ", target, "` | ", RightCell(route.needs), " |");
}

TEST(ReferenceTest, ListsEveryRouteWithItsParametersAndRight) {
  Rows wanted;
  for (const std::string& name : daemon::RouteNames(daemon::ClusterApi::Routes())) {
    const std::string cells = RouteCells(name);
    EXPECT_TRUE(wanted.emplace(cells, cells + " Body | Action |").second) << "twice: " << name;
  }
  Rows written;
  const std::regex placeholder("<[a-z]+>");
  for (const std::string& row : RowsOf("http-api.md", "Route")) {
    const std::string cells = row.substr(0, row.find('|', row.find('|', 1) + 1) + 1);
    written[std::regex_replace(cells, placeholder, "<name>")] = row;
  }
  ExpectSameRows("http-api.md", written, wanted);
}

// Arguments can select the route, so this tries each number of operands with each single option.
std::string RightsCell(const AdminVerb& verb) {
  if (verb.target == VerbTarget::kLocal) return "local";
  std::vector<std::map<std::string, std::string>> choices = {{}};
  for (const std::string& option : verb.options) choices.push_back({{option, "1"}});
  std::set<Right> rights;
  for (size_t count = verb.operands_min; count <= verb.operands.size(); ++count) {
    for (const auto& options : choices) {
      std::vector<std::string> operands(count, "refs/heads/x");
      if (verb.name() == "objects expunge") operands.back() = std::string(40, 'a');
      if (verb.name() == "repo quota") operands.back() = "1G";
      const auto call = verb.call({operands, options});
      if (!call.ok()) continue;
      const daemon::Route route =
          RouteFor(call->method, absl::StrCat(daemon::kRestPrefix, call->path));
      EXPECT_TRUE(route.match.rule != nullptr || route.cluster != nullptr)
          << verb.name() << " sends " << call->method << " " << call->path << ", which is no route";
      rights.insert(route.needs);
    }
  }
  EXPECT_FALSE(rights.empty()) << verb.name() << " refuses all arguments that this test tries";
  return absl::StrJoin(rights, ", ",
                       [](std::string* out, Right right) { out->append(RightCell(right)); });
}

std::string CommandRow(const VerbSyntax& verb, const AdminVerb* on_server) {
  std::string synopsis = verb.Synopsis();
  for (const std::string& option : verb.options) absl::StrAppend(&synopsis, " [--", option, "]");
  return absl::StrCat("| `", absl::StrReplaceAll(synopsis, {{"|", "\\|"}}), "` | ",
                      on_server != nullptr ? RightsCell(*on_server) : "store", " | ", verb.summary,
                      " |");
}

TEST(ReferenceTest, ListsEveryCommandWithItsOptionsAndRight) {
  Rows wanted;
  const auto want = [&](const std::string& row) { wanted[row] = row; };
  for (const AdminVerb& verb : AdminVerbs()) want(CommandRow(verb, &verb));
  for (const StoreVerb& verb : StoreVerbs()) {
    want(CommandRow(verb, verb.on_server ? &*verb.on_server : nullptr));
  }
  Rows written;
  for (const std::string& row : RowsOf("commands.md", "Command")) written[row] = row;
  ExpectSameRows("commands.md", written, wanted);
}

}  // namespace reference_test
}  // namespace repotxn::cli
