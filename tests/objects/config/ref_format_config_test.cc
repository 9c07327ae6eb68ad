// The editor of a repository's ref format setting, against `git config`.
#include "objects/config/ref_format_config.h"

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/objects/git_sandbox.h"
#include "tests/support/seeded_random.h"
#include "tests/support/status_matchers.h"

namespace repotxn::objects {
namespace {

using ::repotxn::testing::GitSandbox;
using ::repotxn::testing::IsOkAndHolds;
using ::repotxn::testing::SeededRandom;
using ::repotxn::testing::StatusIs;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

// A configuration as Git reads it.
struct SettingsByGit {
  std::vector<std::string> versions;
  std::vector<std::string> ref_formats;
  std::vector<std::string> others;
};

SettingsByGit AskGitForSettings(GitSandbox& sandbox, const std::string& config) {
  sandbox.Write("config", config);
  SettingsByGit settings;
  const std::string listing = sandbox.Run("git config -f config --list -z");
  for (absl::string_view setting : absl::StrSplit(listing, '\0', absl::SkipEmpty())) {
    if (absl::ConsumePrefix(&setting, "core.repositoryformatversion\n")) {
      settings.versions.emplace_back(setting);
    } else if (absl::ConsumePrefix(&setting, "extensions.refstorage\n")) {
      settings.ref_formats.emplace_back(setting);
    } else {
      settings.others.emplace_back(setting);
    }
  }
  return settings;
}

void ExpectGitAgreesWithBothEdits(GitSandbox& sandbox, const std::string& config) {
  SCOPED_TRACE(config);
  const SettingsByGit before = AskGitForSettings(sandbox, config);
  const bool was_reftable = !before.ref_formats.empty() && before.ref_formats.back() == "reftable";
  EXPECT_THAT(DeclaredRefFormat(config),
              IsOkAndHolds(was_reftable ? RefFormat::kReftable : RefFormat::kFiles));
  bool has_extension = false;
  for (const std::string& other : before.others) has_extension |= other.starts_with("extensions.");

  ASSERT_OK_AND_ASSIGN(const std::string tables, ConfigWithRefFormat(config, RefFormat::kReftable));
  const SettingsByGit with_tables = AskGitForSettings(sandbox, tables);
  EXPECT_EQ(with_tables.others, before.others);
  EXPECT_THAT(with_tables.ref_formats, ElementsAre("reftable"));
  EXPECT_EQ(with_tables.versions,
            std::vector<std::string>(before.versions.empty() ? 1 : before.versions.size(), "1"));

  ASSERT_OK_AND_ASSIGN(const std::string files, ConfigWithRefFormat(config, RefFormat::kFiles));
  const SettingsByGit with_files = AskGitForSettings(sandbox, files);
  EXPECT_EQ(with_files.others, before.others);
  EXPECT_THAT(with_files.ref_formats, IsEmpty());
  EXPECT_EQ(with_files.versions, has_extension
                                     ? before.versions
                                     : std::vector<std::string>(before.versions.size(), "0"));
}

TEST(RefFormatConfigTest, GitReadsTheNewFormatAndEveryOtherSettingAsBefore) {
  GitSandbox sandbox;
  const std::vector<std::string> parts = {
      "[core]\n\trepositoryformatversion = 0\n\tbare = true\n",
      "[CORE] RepositoryFormatVersion=\"1\" ; repositoryformatversion\n",
      "[core]\r\n\trepositoryformatversion = 1\r\n",
      "[extensions]\n\trefstorage = reftable\n",
      "[Extensions]refStorage=files\n\tnoop\n",
      "[extensions]\n\tobjectformat = sha256\n",
      "[extensions]\n",
      "[extensions \"x\"]\n\trefstorage = other\n",
      "[core.x]\n\trepositoryformatversion = 7\n",
      "# refStorage = reftable\n",
      "[a]\n\tb = \"refstorage\\\n[extensions]\"\n",
      "[a]\n\tb = c\\\n[extensions]\n"};
  for (const char* config : {"", "\xef\xbb\xbf[core]repositoryformatversion=0", "[a]\nb",
                             "[a]\nb = c\\\n", "[a]\r\nb = c\\\r\n"}) {
    ExpectGitAgreesWithBothEdits(sandbox, config);
  }
  SeededRandom random(1);
  for (const std::string& last : parts) {
    ExpectGitAgreesWithBothEdits(sandbox, last);
    const std::string& first = parts[random.Below(6)];
    const std::string& second = parts[random.Below(parts.size())];
    ExpectGitAgreesWithBothEdits(sandbox, absl::StrCat(first, second, last));
  }
}

TEST(RefFormatConfigTest, MigratingThereAndBackRestoresTheBytes) {
  for (const std::string config :
       {"# note\n[core]\n\trepositoryformatversion = 0\n\tbare = true ; why\n",
        "[core]\n\trepositoryformatversion = 1\n[extensions]\n\tobjectformat = sha256\n"}) {
    ASSERT_OK_AND_ASSIGN(const std::string there,
                         ConfigWithRefFormat(config, RefFormat::kReftable));

    EXPECT_THAT(ConfigWithRefFormat(there, RefFormat::kReftable), IsOkAndHolds(there));
    EXPECT_THAT(ConfigWithRefFormat(there, RefFormat::kFiles), IsOkAndHolds(config));
  }
}

TEST(RefFormatConfigTest, RefusesWhatItCannotEditOrRead) {
  EXPECT_THAT(ConfigWithRefFormat("[extensions]\nrefStorage = ref\\\ntable\n", RefFormat::kFiles),
              StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_THAT(
      ConfigWithRefFormat("[core]\nrepositoryFormatVersion = \\\n0\n", RefFormat::kReftable),
      StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_THAT(ConfigWithRefFormat("[core", RefFormat::kReftable),
              StatusIs(absl::StatusCode::kInvalidArgument));
  EXPECT_THAT(DeclaredRefFormat("[extensions]\nrefStorage = reftable://elsewhere\n"),
              StatusIs(absl::StatusCode::kInvalidArgument));
}

}  // namespace
}  // namespace repotxn::objects
