// What `repo import` brings in for an admin token with a prefix.
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/cli/verbs/commands.h"
#include "tests/daemon/served_store.h"

namespace repotxn::cli {
namespace confined_import_test {

using ::testing::HasSubstr;
using ::testing::Not;

class ConfinedImportTest : public testing::ServedStore {
 protected:
  void SetUp() override {
    const std::string root = "root-0123456789abcdef root admin\n";
    const std::string lead = "lead-0123456789abcdef lead admin team/\n";
    options_.token_file = git_.Tree("root");
    std::ofstream(options_.token_file) << root << lead;
    std::ofstream(git_.Tree("lead")) << lead;
    Serve();
    git_.Init("work");
    git_.Commit("work", "f", "text");
    git_.Must("", {"clone", "-q", "--bare", git_.Tree("work"), "a.git"});
  }

  ExitCode Run(const std::string& user, std::vector<std::string> words) {
    words.insert(words.begin(), {"--server", server_->url(), "--token-file", git_.Tree(user)});
    std::ostringstream text;
    const ExitCode code = Main(words, text, text);
    said_ = text.str();
    return code;
  }
  bool Imports(const std::string& user, std::vector<std::string> words = {}) {
    words.insert(words.begin(), {"repo", "import", git_.Tree("a.git"), "team/a"});
    return Run(user, words) == ExitCode::kOk;
  }
  std::string Stored(const std::string& name) {
    return Run("root", {"file", "get", "team/a", name}) == ExitCode::kOk ? said_ : "absent";
  }
  void WriteHook(const std::string& text) {
    const std::filesystem::path path = git_.Tree("a.git/hooks/update");
    std::filesystem::create_directories(path.parent_path());
    std::ofstream(path) << text;
    std::filesystem::permissions(path, std::filesystem::perms::owner_all);
  }

  std::string said_;
};

TEST_F(ConfinedImportTest, TakesAPlainCloneWithoutItsLocalOrigin) {
  ASSERT_TRUE(Imports("lead")) << said_;
  EXPECT_THAT(said_, HasSubstr("not copied: remote.*.url"));
  EXPECT_THAT(Stored("config"), Not(HasSubstr(git_.home())));
  EXPECT_TRUE(Imports("lead", {"--update"})) << said_;
}

TEST_F(ConfinedImportTest, RefusesOrLeavesOutHooksAndPrograms) {
  WriteHook("#!/bin/sh\n");
  git_.Must("a.git", {"config", "merge.x.driver", "program"});
  git_.Must("a.git", {"config", "receive.denyDeletes", "true"});
  EXPECT_FALSE(Imports("lead", {"--dry-run"}));
  EXPECT_FALSE(Imports("lead"));
  EXPECT_THAT(said_, ::testing::AllOf(HasSubstr("hooks/update"), HasSubstr("merge.*.driver"),
                                      HasSubstr("--leave-out")));
  EXPECT_EQ(Stored("config"), "absent");

  ASSERT_TRUE(Imports("lead", {"--leave-out"})) << said_;
  EXPECT_EQ(Stored("hooks/update"), "absent");
  EXPECT_THAT(Stored("config"),
              ::testing::AllOf(HasSubstr("denydeletes"), Not(HasSubstr("program"))));
}

TEST_F(ConfinedImportTest, RefusesOrLeavesOutAFileThatPointsGitElsewhere) {
  std::ofstream(git_.Tree("a.git/mirror")) << "gitdir: /srv/other.git\n";
  EXPECT_FALSE(Imports("lead"));
  EXPECT_THAT(said_, HasSubstr("points Git elsewhere"));

  ASSERT_TRUE(Imports("lead", {"--leave-out"})) << said_;
  EXPECT_EQ(Stored("mirror"), "absent");
}

TEST_F(ConfinedImportTest, AnUpdateKeepsWhatTheOperatorHasBroughtIn) {
  WriteHook("#!/bin/sh\n");
  git_.Must("a.git", {"config", "merge.x.driver", "program"});
  ASSERT_TRUE(Imports("root")) << said_;
  git_.Must("a.git", {"branch", "second"});
  EXPECT_TRUE(Imports("lead", {"--update"})) << said_;

  WriteHook("#!/bin/sh\necho changed\n");
  EXPECT_FALSE(Imports("lead", {"--update", "--overwrite"}));
  EXPECT_TRUE(Imports("lead", {"--update", "--leave-out"})) << said_;
  EXPECT_EQ(Stored("hooks/update"), "#!/bin/sh\n");

  WriteHook("#!/bin/sh\n");
  git_.Must("a.git", {"config", "merge.x.driver", "changed"});
  EXPECT_FALSE(Imports("lead", {"--update"}));
  EXPECT_THAT(Stored("config"), HasSubstr("driver = program"));
}

}  // namespace confined_import_test
}  // namespace repotxn::cli
