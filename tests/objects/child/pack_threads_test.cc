#include "objects/child/pack_threads.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "objects/git_child.h"
#include "storage/os/usable_cpus.h"
#include "tests/objects/git_sandbox.h"
#include "tests/support/status_matchers.h"

namespace repotxn::objects {
namespace {

TEST(PackThreadsTest, GitSeesTheLowerValueAndNeverAutomatic) {
  testing::GitSandbox git;
  git.Run("git init -q --bare r.git");
  GitCommand command;
  command.repository = git.path() + "/r.git";
  command.arguments = {"config", "pack.threads"};
  const int limit = std::min(storage::UsableCpus(), 4);
  for (int own = 0; own <= limit + 1; ++own) {
    git.Run(absl::StrCat("git config -f r.git/config pack.threads ", own));
    ASSERT_OK_AND_ASSIGN(const GitResult result, RunGit(command, nullptr, {}));
    EXPECT_EQ(result.output, absl::StrCat(own == 0 || own > limit ? limit : own, "\n"));
  }
}

TEST(PackThreadsTest, TheLastValueThatGitReadsCounts) {
  const auto own = [](const std::string& config) {
    return OwnPackThreads(
        [&](absl::string_view name) { return name == "config" ? config : PackThreadsConfig(3); });
  };
  EXPECT_EQ(own("[pack]\nthreads = 1\nThreads = 2\n"), 2);
  EXPECT_EQ(own("[pack]\nthreads = 1\n[extensions]\nworktreeConfig\n"), 3);
  for (const char* const none : {"", "[", "[pack]\nthreads = -1\n", "[pack]\nthreads = x\n"})
    EXPECT_EQ(own(none), 0) << none;
}

}  // namespace
}  // namespace repotxn::objects
