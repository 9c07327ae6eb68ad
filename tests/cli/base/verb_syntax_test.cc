// The grammar of release 0.1.0, where it differs from CLI11's own, and the help pages.
#include "server/cli/base/verb_syntax.h"

#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/cli/verbs/command_line.h"
#include "server/cli/verbs/commands.h"
#include "server/cli/verbs/store_verbs.h"

namespace repotxn::cli {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

// Returns the verb, operands and options separated by '|', or the error.
std::string MeaningOfLine(const std::string& line) {
  const auto command = ParseCommandLine(absl::StrSplit("--store=d " + line, ' '));
  if (!command.ok()) return std::string(command.status().message());
  if (command->admin == nullptr) return absl::StrCat(command->from_lsn, "|", command->limit);
  return absl::StrCat(command->admin->name(), "|", absl::StrJoin(command->arguments.operands, "|"),
                      "|",
                      absl::StrJoin(command->arguments.options, "|", absl::PairFormatter("=")));
}

TEST(VerbSyntaxTest, CommandLinesOfTheReleaseKeepTheirMeaning) {
  const std::pair<const char*, const char*> cases[] = {
      {"--limit 2 repo --prefix=a=b list", "repo list||limit=2|prefix=a=b"},
      {"repo list --prefix --json", "repo list||prefix=--json"},
      {"repo list --prefix -- --limit 1", "repo list||limit=1|prefix=--"},
      {"repo list --prefix --after=", "repo list||prefix=--after="},
      {"repo create list", "repo create|list|"},
      {"repo create help", "repo create|help|"},
      {"-- key put --json --", "key put|--json|--|"},
      {"key put -- --a= -5", "key put|--a=|-5|"},
      {"key put ++ [a,b]", "key put|++|[a,b]|"},
      {"key put - ", "key put|-||"},
      {"housekeeping run --all --all a", "housekeeping run|a|all="},
      {"log list", "1|0"},
      {"log list --from=7 --limit 2", "7|2"},
      {"log list --dry-run", "--dry-run is not valid for log list"},
      {"key put k -5", "unknown option -5"},
      {"key put k ---", "unknown option ---"},
      {"repo list --pre=a", "unknown option --pre"},
      {"repo list --prefix= a", "--prefix needs a value that is not empty"},
      {"repo list --prefix", "--prefix needs a value"},
      {"repo list --json=true", "--json takes no value"},
      {"repo list --json=", "--json takes no value"},
      {"repo list --tls-ca f", "--tls-ca requires --server"},
      {"recover --accept-files", "--accept-files is not valid for recover"},
      {"help nothing", "unknown command nothing"},
  };
  for (const auto& [line, meaning] : cases) EXPECT_EQ(MeaningOfLine(line), meaning) << line;
}

std::string HelpOutput(const std::string& line) {
  std::ostringstream out;
  std::ostringstream err;
  EXPECT_EQ(Main(absl::StrSplit(line, ' '), out, err), ExitCode::kOk) << line;
  return out.str();
}

TEST(VerbSyntaxTest, EveryVerbHasAPageWithItsOptions) {
  std::vector<VerbSyntax> verbs(AdminVerbs().begin(), AdminVerbs().end());
  verbs.insert(verbs.end(), StoreVerbs().begin(), StoreVerbs().end());
  const std::string overview = UsageText();
  for (const VerbSyntax& verb : verbs) {
    EXPECT_THAT(overview, HasSubstr("\n  " + verb.name()));
    const std::string page = HelpOutput(verb.name() + " --help");
    EXPECT_THAT(page, HasSubstr(" " + verb.name() + " "));
    for (const std::string& option : verb.options) EXPECT_THAT(page, HasSubstr("  --" + option));
  }
}

TEST(VerbSyntaxTest, HelpShowsOnlyItsTopic) {
  EXPECT_EQ(HelpOutput("help repo create"), HelpOutput("repo create a -h"));
  EXPECT_THAT(HelpOutput("help repo create"), Not(HasSubstr("--prefix")));
  EXPECT_EQ(HelpOutput("help repo"), HelpOutput("repo --help"));
  EXPECT_THAT(HelpOutput("help repo"), HasSubstr("repo fork PATH NEW-PATH"));
  EXPECT_THAT(HelpOutput("help repo"), Not(HasSubstr("refs list")));
  EXPECT_EQ(HelpOutput("help"), UsageText());
  EXPECT_EQ(HelpOutput("nothing --help"), UsageText());
}

TEST(VerbSyntaxTest, RefusesAGitProgramThatDoesNotExist) {
  std::ostringstream out;
  std::ostringstream err;
  EXPECT_EQ(Main({"--store=d", "--git-program=/no/such/git", "verify"}, out, err),
            ExitCode::kUsage);
  EXPECT_THAT(err.str(), HasSubstr("/no/such/git"));
}

}  // namespace
}  // namespace repotxn::cli
