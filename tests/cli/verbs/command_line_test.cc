// Goal: every command line is either what its writer meant or a usage error that names the
// argument; never a guess.
#include "server/cli/verbs/command_line.h"

#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/cli/verbs/store_verbs.h"
#include "tests/runner/labels.h"
#include "tests/support/status_matchers.h"

REPOTXN_LABEL("*.TakesEveryVerbOfTheAdministrationOnStoreAndServer", kNoSanitizer);

namespace repotxn::cli {
namespace {

using repotxn::testing::StatusIs;
using ::testing::HasSubstr;
using ::testing::Not;

std::string MessageFor(const std::vector<std::string>& arguments) {
  const auto command = ParseCommandLine(arguments);
  EXPECT_THAT(command, StatusIs(absl::StatusCode::kInvalidArgument));
  return std::string(command.status().message());
}

TEST(CommandLineTest, TakesEachCommand) {
  const std::vector<std::pair<std::vector<std::string>, std::string>> cases = {
      {{"init"}, "init"},
      {{"log", "verify"}, "log verify"},
      {{"log", "list", "--from", "7", "--limit", "2"}, "log list"},
      {{"log", "show", "7"}, "log show"},
      {{"recover"}, "recover"},
      {{"verify"}, "verify"},
      {{"verify", "a"}, "verify"},
  };
  for (const auto& [words, verb] : cases) {
    std::vector<std::string> arguments = {"--store", "some/dir"};
    arguments.insert(arguments.end(), words.begin(), words.end());
    ASSERT_OK_AND_ASSIGN(const CommandLine command, ParseCommandLine(arguments));
    ASSERT_EQ(command.verb, Verb::kStore);
    EXPECT_EQ(command.store_verb->name(), verb);
    EXPECT_EQ(command.store, "some/dir");
    EXPECT_FALSE(command.json);
  }
}

TEST(CommandLineTest, TakesOptionsAnywhereAndInBothForms) {
  ASSERT_OK_AND_ASSIGN(const CommandLine command,
                       ParseCommandLine({"repo", "--json", "create", "a/b.git",
                                         "--object-format=sha256", "--store=d"}));

  EXPECT_EQ(command.verb, Verb::kAdmin);
  EXPECT_TRUE(command.json);
  EXPECT_EQ(command.store, "d");
  EXPECT_EQ(command.arguments.Option("object-format"), "sha256");
  EXPECT_EQ(command.arguments.Operand(0), "a/b");
}

TEST(CommandLineTest, HelpAndVersionNeedNoStoreAndWinOverTheRest) {
  ASSERT_OK_AND_ASSIGN(const CommandLine help, ParseCommandLine({"verify", "--help"}));
  EXPECT_EQ(help.verb, Verb::kHelp);
  ASSERT_OK_AND_ASSIGN(const CommandLine version, ParseCommandLine({"--version"}));
  EXPECT_EQ(version.verb, Verb::kVersion);
}

TEST(CommandLineTest, NamesWhatIsWrong) {
  EXPECT_THAT(MessageFor({}), HasSubstr("no command"));
  EXPECT_THAT(MessageFor({"--store", "d"}), HasSubstr("no command"));
  EXPECT_THAT(MessageFor({"verify"}), HasSubstr("--store is missing"));
  EXPECT_THAT(MessageFor({"--store"}), HasSubstr("--store needs a value"));
  EXPECT_THAT(MessageFor({"--store=", "verify"}), HasSubstr("--store needs a value"));
  EXPECT_THAT(MessageFor({"--store", "a", "--store", "b", "verify"}),
              HasSubstr("--store is given twice"));
  EXPECT_THAT(MessageFor({"--store", "d", "--frobnicate", "verify"}), HasSubstr("--frobnicate"));
  EXPECT_THAT(MessageFor({"--store", "d", "--json=yes", "verify"}),
              HasSubstr("--json takes no value"));
  EXPECT_THAT(MessageFor({"--store", "d", "repo", "destroy", "a"}), HasSubstr("repo destroy a"));
  EXPECT_THAT(MessageFor({"--store", "d", "repo", "create"}), HasSubstr("needs a repository path"));
  EXPECT_THAT(MessageFor({"--store", "d", "repo", "create", "a", "b"}),
              HasSubstr("unexpected argument b"));
  EXPECT_THAT(MessageFor({"--store", "d", "repo", "create", "a", "--object-format", "md5"}),
              HasSubstr("sha1 or sha256"));
  EXPECT_THAT(MessageFor({"--store", "d", "repo", "list", "--object-format", "sha1"}),
              HasSubstr("is not valid for repo list"));
  EXPECT_THAT(MessageFor({"--store", "d", "verify", "--prefix", "x"}),
              HasSubstr("--prefix is not valid for verify"));
  EXPECT_THAT(MessageFor({"--server", "http://h:1", "recover"}), HasSubstr("--store is missing"));
  EXPECT_THAT(MessageFor({"--server", "http://h:1", "--store", "d", "repo", "list"}),
              HasSubstr("mutually exclusive"));
  EXPECT_THAT(MessageFor({"--store", "d", "--token-file", "t", "repo", "list"}),
              HasSubstr("requires --server"));
  EXPECT_THAT(MessageFor({"--store", "d", "refs", "set", "a", "main", "absent"}),
              HasSubstr("full name"));
  EXPECT_THAT(MessageFor({"--store", "d", "refs", "set", "a", "refs/heads/x"}),
              HasSubstr("refs set needs VALUE"));
  EXPECT_THAT(MessageFor({"--store", "d", "outcome"}), HasSubstr("takes a transaction id"));
  EXPECT_THAT(MessageFor({"--store", "d", "key", "get", "k", "--partition=1", "--repository=a"}),
              HasSubstr("mutually exclusive"));
  EXPECT_THAT(MessageFor({"--store", "d", "repo", "list", "--limit", "0"}), HasSubstr("--limit"));
  EXPECT_THAT(MessageFor({"--store", "d", "log", "show", "0"}), HasSubstr("invalid LSN 0"));
  EXPECT_THAT(MessageFor({"--store", "d", "log", "show"}), HasSubstr("needs an LSN"));
}

// A verb that parses is one that a call can be made of, with every operand it names.
TEST(CommandLineTest, TakesEveryVerbOfTheAdministrationOnStoreAndServer) {
  for (const AdminVerb& verb : AdminVerbs()) {
    std::vector<std::string> arguments = verb.words;
    for (const std::string& operand : verb.operands) {
      arguments.push_back(operand == "NAME" || operand == "REF" ? "refs/heads/x" : "operand");
    }
    if (verb.name() == "objects expunge") arguments.back() = std::string(40, 'a');
    if (verb.name() == "repo quota") arguments.back() = "1G";
    if (verb.name() == "refs restore") arguments.emplace_back("--before=1");
    if (verb.name() == "repo migrate") arguments.emplace_back("--ref-format=files");
    if (verb.name() == "cluster init")
      arguments = {"cluster", "init", "d", "a=h", "--etcd=https://h:1"};
    for (const char* where : {"--store=d", "--server=http://localhost:1"}) {
      std::vector<std::string> all = arguments;
      all.emplace_back(where);
      if (verb.target == VerbTarget::kLocal) {
        EXPECT_THAT(MessageFor(all), HasSubstr("takes neither --store nor --server"));
        all.pop_back();
      }
      ASSERT_OK_AND_ASSIGN(const CommandLine command, ParseCommandLine(all));
      EXPECT_EQ(command.verb, Verb::kAdmin);
      EXPECT_EQ(command.admin, &verb);
      for (const std::string& option : verb.options) {
        std::vector<std::string> with_option = all;
        with_option.push_back("--" + option);
        with_option.emplace_back("1");
        EXPECT_THAT(std::string(ParseCommandLine(with_option).status().message()), Not(HasSubstr("is not valid for")));
      }
    }
  }
}

// C043, C041: what looks like a path out of the store or like an option is refused before anything
// is opened.
TEST(CommandLineTest, RefusesRepositoryPathsThatLeaveTheRule) {
  for (const std::string path :
       {"../x", "a/../b", "/", "a//b", "a/.", "a.lock", "@id/x", "-x/..", "a\nb", ""}) {
    const auto command = ParseCommandLine({"--store", "d", "repo", "create", "--", path});
    EXPECT_THAT(command, StatusIs(absl::StatusCode::kInvalidArgument)) << path;
  }
}

TEST(CommandLineTest, UsageNamesEveryCommandAndExitCode) {
  const std::string usage = UsageText();
  for (const char* word :
       {"init", "repo create", "repo list", "repo show", "housekeeping plan", "housekeeping run", "log verify", "recover", "verify",
        "--json", "0 success", "1 problems", "2 usage", "3 the store", "4 refused", "5 outcome unknown"}) {
    EXPECT_THAT(usage, HasSubstr(word));
  }
}

TEST(CommandLineTest, TakesDirectoriesAndPathsOfAdoptions) {
  ASSERT_OK_AND_ASSIGN(CommandLine one,
                       ParseCommandLine({"--store", "d", "adopt", "--dry-run", "in/x.git", "g/x"}));
  ASSERT_EQ(one.verb, Verb::kStore);
  EXPECT_EQ(one.store_verb->run, &RunAdopt);
  EXPECT_EQ(one.directory, "in/x.git");
  EXPECT_EQ(one.repository.text(), "g/x");
  EXPECT_TRUE(one.dry_run);
  EXPECT_FALSE(one.tree);
  ASSERT_OK_AND_ASSIGN(CommandLine tree, ParseCommandLine({"--store", "d", "adopt", "--tree", "in"}));
  EXPECT_TRUE(tree.tree);
  EXPECT_EQ(tree.directory, "in");
  EXPECT_FALSE(tree.has_repository);
  ASSERT_OK_AND_ASSIGN(CommandLine back, ParseCommandLine({"--store", "d", "unadopt", "out/x.git", "g/x"}));
  ASSERT_EQ(back.verb, Verb::kStore);
  EXPECT_EQ(back.store_verb->run, &RunUnadopt);
  EXPECT_EQ(back.directory, "out/x.git");

  for (const std::vector<std::string>& words : std::vector<std::vector<std::string>>{
           {"adopt", "in/x.git"}, {"adopt"}, {"unadopt", "out"}, {"recover", "--dry-run"}, {"repo", "list", "--dry-run"},
           {"reconcile", "--tree"}, {"unadopt", "--dry-run", "out", "g/x"}}) {
    std::vector<std::string> all = {"--store", "d"};
    all.insert(all.end(), words.begin(), words.end());
    EXPECT_THAT(ParseCommandLine(all), StatusIs(absl::StatusCode::kInvalidArgument)) << words[0];
  }
}

}  // namespace
}  // namespace repotxn::cli
