// Tests that a failure repeats and is reported. `program_test` follows the printed command.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdint>
#include <cstdlib>
#include <set>
#include <string>

#include "absl/strings/str_replace.h"
#include "fuzz/scenario/run/disk.h"
#include "fuzz/scenario/run/runner.h"
#include "fuzz/scenario/shrink/failure_report.h"
#include "locks/prefix_hash.h"
#include "storage/base/check.h"
#include "storage/file_system.h"

namespace repotxn::scenario {
namespace {

class ScenarioFailureTest : public ::testing::Test {
 protected:
  static void SetUpTestSuite() { InitializeProcess(); }
  void SetUp() override { GTEST_FLAG_SET(death_test_style, "threadsafe"); }

  // Runs work that dies, and ends with the status of its supervisor.
  [[noreturn]] static void DieDuring(const std::string& steps) {
    dup2(STDERR_FILENO, STDOUT_FILENO);
    const PlantedBug bug("derive.directory_create");
    _exit(RunAndReport([&steps](Suspect& suspect) -> int {
      suspect.Set(Parse(absl::StrReplaceAll(steps, {{";", "\n"}})).value(), "a test");
      std::abort();
    }));
  }
};

TEST_F(ScenarioFailureTest, EveryProcessHashesNamesAlike) {
  uint64_t hash = 0;
  locks::ForEachPrefixHash({locks::KeyKind::kRequest, {}, "q"},
                           [&hash](const locks::PrefixHash& each) { hash = each.low; });
  EXPECT_EQ(hash, 7377309890770753162U);
}

TEST_F(ScenarioFailureTest, ADeathReportsTheSmallestFormOfItsScenario) {
  EXPECT_EXIT(DieDuring("create A a; checkpoint; T1 put-file A d/f x; T2 put-file A d y; T1 commit;"
                        "T2 commit"),
              ::testing::ExitedWithCode(1),
              "from a test\ncreate A a\nT1 put-file.*FINDING line 3: missed conflict.*reproduce: ");
}

TEST_F(ScenarioFailureTest, ADeathThatDoesNotRepeatIsReportedAsSuch) {
  EXPECT_EXIT(DieDuring("create A a"), ::testing::ExitedWithCode(1),
              "create A a\n# FINDING crash or hang\n.*passes in a new process.*reproduce: ");
}

TEST_F(ScenarioFailureTest, ACrashCanKeepOrLoseADeletion) {
  const Disk disk = Disk::Make(/*for_git=*/false).value();
  const auto file = storage::StorePath::Literal("f"), directory = storage::StorePath::Literal("d");
  ASSERT_TRUE(storage::WriteFile(disk.files(), file, "x", 0644).ok());
  ASSERT_TRUE(disk.files().MakeDirectory(directory).ok());
  ASSERT_TRUE(disk.files().SyncAll().ok());
  ASSERT_TRUE(disk.files().Remove(file).ok());
  ASSERT_TRUE(disk.files().RemoveDirectory(directory).ok());
  const auto names_after = [&](const std::string& kind) {
    const Disk crashed = disk.AfterCrash(kind).value();
    return std::string(crashed.files().Stat(directory).ok() ? "d" : "") +
           (crashed.files().Stat(file).ok() ? "f" : "");
  };
  EXPECT_EQ(names_after("lose"), "df");
  EXPECT_EQ(names_after("keep"), "");
  std::set<std::string> seeded;
  for (int seed = 1; seed <= 40; ++seed) seeded.insert(names_after(std::to_string(seed)));
  EXPECT_THAT(seeded, ::testing::ElementsAre("", "d", "df", "f"));
}

}  // namespace
}  // namespace repotxn::scenario
