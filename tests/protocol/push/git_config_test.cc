#include <string>
#include <vector>

#include "gtest/gtest.h"
#include "objects/config/parsed_config.h"
#include "protocol/push/push_policy.h"
#include "tests/support/status_matchers.h"

namespace repotxn::protocol {
namespace {

using objects::ParsedConfig;
using repotxn::testing::StatusIs;
using Values = std::vector<std::string>;

// Goal: a setting means here what it means to stock Git. Fails when a file is read differently.
class GitConfigTest : public ::testing::Test {
 protected:
  static ParsedConfig Parsed(const std::string& text) {
    const absl::StatusOr<ParsedConfig> config = ParsedConfig::Parse(text);
    EXPECT_TRUE(config.ok()) << config.status();
    return config.ok() ? *config : ParsedConfig();
  }

  static Values All(const ParsedConfig& config, absl::string_view key) {
    Values values;
    for (const ParsedConfig::Setting& setting : config.settings()) {
      if (key == setting.key) values.push_back(setting.value.value_or("true"));
    }
    return values;
  }
};

TEST_F(GitConfigTest, ReadsSectionsSubsectionsCommentsAndContinuations) {
  const ParsedConfig config = Parsed(
      "\xef\xbb\xbf# first\n"
      "[core]\n\tbare = true ; why not\n"
      "[Receive] DenyDeletes\n"
      "[remote \"Or\\\"igin\"]\n url = \"a # b\" c  \n"
      "[a.B]\nx = one \\\n two\r\n"
      "[core]\nbare = false\n"
      "v = \"a\\tb\\n\\\\\"\n"
      "empty =\n");
  EXPECT_EQ(All(config, "core.bare"), (Values{"true", "false"}));
  EXPECT_EQ(All(config, "receive.denydeletes"), Values{"true"});
  EXPECT_EQ(All(config, "remote.Or\"igin.url"), Values{"a # b c"});
  EXPECT_EQ(All(config, "a.b.x"), Values{"one  two"});
  EXPECT_EQ(All(config, "core.v"), Values{"a\tb\n\\"});
  EXPECT_EQ(All(config, "core.empty"), Values{""});
  EXPECT_EQ(All(config, "core.absent"), Values{});
}

TEST_F(GitConfigTest, LastValueDecidesAndOddValuesAreErrors) {
  const ParsedConfig config =
      Parsed("[t]\na = yes\na = No\nb = 0\nc = 12\nd = maybe\ne\nf = ON\ng =\n");
  EXPECT_FALSE(config.Bool("t.a", true).value());
  EXPECT_FALSE(config.Bool("t.b", true).value());
  EXPECT_TRUE(config.Bool("t.c", false).value());
  EXPECT_THAT(config.Bool("t.d", true), StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_THAT(config.Bool("t.d", false), StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_TRUE(config.Bool("t.e", false).value());
  EXPECT_TRUE(config.Bool("t.f", false).value());
  EXPECT_FALSE(config.Bool("t.g", true).value());
  EXPECT_TRUE(config.Bool("t.absent", true).value());
}

TEST_F(GitConfigTest, NamesTheLineThatBreaksTheSyntax) {
  for (const char* text : {"x = 1\n", "[core\n", "[core \"a]\n", "[]\n", "[core]\n= 1\n",
                           "[core]\na b\n", "[core]\na = \"open\n", "[core]\na = \\q\n"}) {
    EXPECT_THAT(ParsedConfig::Parse(text), StatusIs(absl::StatusCode::kInvalidArgument)) << text;
  }
  EXPECT_EQ(ParsedConfig::Parse("[core]\n\n!\n").status().message(),
            "malformed configuration in line 3");
}

// Goal: the settings of stock receive-pack decide in the same way.
class PushPolicyTest : public GitConfigTest {
 protected:
  static PushPolicy PolicyOf(const ParsedConfig& config) {
    return PushPolicy::Parse(config).value();
  }
};

TEST_F(PushPolicyTest, RefusesNothingButTheCurrentBranchByDefault) {
  const PushPolicy policy = PolicyOf(ParsedConfig());
  EXPECT_FALSE(policy.deny_deletes || policy.deny_non_fast_forwards || policy.fsck_objects);
  EXPECT_TRUE(policy.deny_delete_current);
  EXPECT_FALSE(policy.IsHidden("refs/heads/main"));
}

TEST_F(PushPolicyTest, TakesTheSettingsOfTheRepository) {
  const PushPolicy policy = PolicyOf(
      Parsed("[receive]\ndenyDeletes\ndenyNonFastForwards = true\ndenyDeleteCurrent = warn\n"
             "[transfer]\nfsckObjects = true\n"));
  EXPECT_TRUE(policy.deny_deletes && policy.deny_non_fast_forwards && policy.fsck_objects);
  EXPECT_FALSE(policy.deny_delete_current);
  EXPECT_FALSE(PolicyOf(Parsed("[transfer]\nfsckObjects = true\n[receive]\nfsckObjects = false\n"))
                   .fsck_objects);
}

TEST_F(PushPolicyTest, HidesWholeComponentsAndTheLastMatchDecides) {
  const PushPolicy policy =
      PolicyOf(Parsed("[transfer]\nhideRefs = refs/internal/\nhideRefs = refs/pull\n"
                      "[receive]\nhideRefs = !refs/pull/open\n"));
  EXPECT_TRUE(policy.IsHidden("refs/internal/x"));
  EXPECT_TRUE(policy.IsHidden("refs/pull/1"));
  EXPECT_FALSE(policy.IsHidden("refs/pull/open/1"));
  EXPECT_FALSE(policy.IsHidden("refs/pulls/1"));
}

}  // namespace
}  // namespace repotxn::protocol
