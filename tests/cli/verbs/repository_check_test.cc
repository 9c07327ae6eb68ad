// Goal: left-over files are told, and damage keeps the names of the checks; a repository in order
// gives no finding.
#include "services/verify/repository_check.h"

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/support/memory_file_system.h"
#include "tests/support/status_matchers.h"
#include "txn/format/damage.h"
#include "txn/format/layout.h"
#include "txn/transaction.h"

namespace repotxn::txn::verify {
namespace {

using storage::StorePath;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

std::vector<std::string> Texts(const Findings& findings) {
  std::vector<std::string> texts;
  for (const Finding& finding : findings.list())
    texts.push_back(finding.subject + ": " + finding.text);
  return texts;
}

class RepositoryFilesCheckTest : public ::testing::Test {
 protected:
  RepositoryFilesCheckTest() {
    row_.id = *RepositoryId::FromHex("00112233445566778899aabbccddeeff");
    row_.path = "demo";
    Put("HEAD", "ref: refs/heads/main\n");
    Put("config", "[core]\n");
    Put("refs/heads/main", "0123\n");
    for (const char* suffix : {"pack", "idx", "rev"})
      Put(absl::StrCat("objects/pack/pack-1.", suffix), "x");
  }

  void Put(const std::string& path, const std::string& content) {
    const StorePath full = txn::layout::RepositoryDirectory(row_.id) / path;
    EXPECT_OK(storage::MakeDirectories(fs_, full.Parent()));
    EXPECT_OK(storage::WriteFile(fs_, full, absl::string_view(content.data(), content.size())));
  }

  std::vector<std::string> Check() {
    Findings findings;
    EXPECT_OK(CheckLeftovers(fs_, row_.id, findings));
    EXPECT_GT(findings.looked().at("files"), 0);
    return Texts(findings);
  }

  testing::MemoryFileSystem fs_;
  txn::RepositoryInfo row_;
};

TEST_F(RepositoryFilesCheckTest, FindsNothingInARepositoryAtRest) {
  EXPECT_THAT(Check(), IsEmpty());
}

// C001, C002, C004, C006, C007: stale locks of every kind are seen wherever they stand.
TEST_F(RepositoryFilesCheckTest, TellsEveryLockFile) {
  Put("refs/heads/main.lock", "");
  Put("packed-refs.lock", "");
  Put("objects/pack/multi-pack-index.lock", "");
  Put("objects/info/commit-graphs/commit-graph-chain.lock", "");
  Put("gc.pid", "1 host");

  EXPECT_THAT(Check(), SizeIs(5));
}

// C011, C052
TEST_F(RepositoryFilesCheckTest, TellsTemporaryAndKeepFiles) {
  Put("objects/pack/tmp_pack_abc", "x");
  Put("objects/pack/.tmp-1-pack", "x");
  Put("objects/pack/pack-1.keep", "");

  EXPECT_THAT(Check(), ElementsAre(HasSubstr(".tmp-1-pack: a temporary file"),
                                   HasSubstr("pack-1.keep: a keep file"),
                                   HasSubstr("tmp_pack_abc: a temporary file")));
}

TEST_F(RepositoryFilesCheckTest, AgreesWithAdoptionOnWhatIsLeftOver) {
  for (const char* kept : {"hooks/Gemfile.lock", "tmp_notes", "refs/heads/gc.pid"}) Put(kept, "x");
  EXPECT_THAT(Check(), IsEmpty());

  Put("objects/incoming-x/ab/cd", "x");
  EXPECT_THAT(Check(), ElementsAre(HasSubstr("incoming-x/ab/cd: a temporary file")));
}

TEST_F(RepositoryFilesCheckTest, TellsSymlinks) {
  ASSERT_OK(fs_.Symlink("/etc/passwd", txn::layout::RepositoryDirectory(row_.id) / "description"));
  EXPECT_THAT(Check(), ElementsAre(HasSubstr("description: not a regular file")));
}

TEST_F(RepositoryFilesCheckTest, GivesDamageTheNameOfItsCheck) {
  const auto line = [&](const std::string& file, const std::string& problem, DamageKind kind = DamageKind::kOther) {
    const Finding finding = FindingOf(MakeDamage(kind, file, problem), row_.id, "demo", "deleted");
    return absl::StrCat(finding.check, "|", finding.subject, "|", finding.text);
  };
  const std::string directory = txn::layout::RepositoryDirectory(row_.id).text();
  EXPECT_EQ(line("config", "", DamageKind::kMissing), "checksums|demo|config is missing");
  EXPECT_EQ(line("HEAD", "I/O error"), "checksums|demo|HEAD: I/O error");
  EXPECT_EQ(line("objects", "missing blob 01"), "fsck|demo|missing blob 01");
  EXPECT_EQ(line("refs", "x"), "refs|demo|x");
  EXPECT_EQ(line(".", "x"), "deleted|demo|x");
  EXPECT_EQ(line("objects/pack/pack-1.rev", "x"),
            "packs|" + directory + "/objects/pack/pack-1.rev|x (repository demo)");
  EXPECT_EQ(line("objects/info/alternates", "x"),
            "alternates|" + directory + "/objects/info/alternates|x (repository demo)");
}

}  // namespace
}  // namespace repotxn::txn::verify
