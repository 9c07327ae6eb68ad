// Damage in the output of `git fsck`, and any difference between Git's refs and the store's, is
// told.
#include "services/scan/git_check.h"

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/scan/fsck_verdict.h"

namespace repotxn::txn {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::SizeIs;

TEST(RefComparisonTest, EqualListingsGiveNothing) {
  const RefListing listing = {{"HEAD", "ref: refs/heads/main"}, {"refs/heads/main", "01"}};
  EXPECT_THAT(CompareRefListings(listing, listing), IsEmpty());
}

// C022, C028: a ref that came back, one that went, one with another value, each by its full name
// (C045).
TEST(RefComparisonTest, TellsEveryDifferenceByName) {
  EXPECT_THAT(
      CompareRefListings(
          {{"refs/heads/a", "01"}, {"refs/heads/back", "02"}, {"refs/tags/x", "03"}},
          {{"refs/heads/a", "01"}, {"refs/heads/gone", "02"}, {"refs/tags/x", "04"}}),
      ElementsAre(
          FileDamage{"refs", "refs/heads/back: git sees 02, a transaction does not see it"},
          FileDamage{"refs", "refs/tags/x: git sees 03, a transaction sees 04"},
          FileDamage{"refs", "refs/heads/gone: a transaction sees 02, git does not see it"}));
}

TEST(RefComparisonTest, StopsTellingAfterTwenty) {
  RefListing git;
  for (int i = 0; i < 100; ++i) git[absl::StrCat("refs/heads/b", i)] = "01";
  EXPECT_THAT(CompareRefListings(git, {}), SizeIs(20));
}

// C156: dangling and unreachable objects are ordinary; so are faults in the content of old objects,
// which pushes may bring.
TEST(FsckOutputTest, TakesOnlyDamageForDamage) {
  // Git 2.39 gives a packed object in bad style the exit code of a damaged pack.
  const FsckVerdict verdict = JudgeFsck(
      {6, "dangling commit 0123\nmissing tree 4b825dc642cb6eb9a060e54bf8d69288fbee4904\n",
       "notice: HEAD points to an unborn branch (main)\n"
       "error: refs/heads/x: invalid sha1 pointer 0000000000000000000000000000000000000000\n"
       "error in commit 0123: missingSpaceBeforeDate: invalid author/committer line\n"
       "warning in tree 0123: zeroPaddedFilemode: contains zero-padded file modes\n\n"});
  EXPECT_THAT(verdict.damage, IsEmpty());
  EXPECT_THAT(verdict.missing, IsEmpty());
  EXPECT_THAT(verdict.notes, SizeIs(3));
}

TEST(FsckOutputTest, TellsMissingBrokenAndCorruptObjects) {
  const FsckVerdict verdict = JudgeFsck(
      {128, "missing blob 0123\nbroken link from    tree 0123\n              to    blob 4567\n",
       "error: refs/heads/x: invalid sha1 pointer 0000\n"
       "error: 0123: object corrupt or missing\n"
       "error: 0123: object corrupt or missing: objects/01/23\n"
       "fatal: loose object 0123 is corrupt\n"});
  EXPECT_THAT(verdict.missing, SizeIs(3));
  EXPECT_THAT(verdict.unparsable, SizeIs(1));
  EXPECT_THAT(verdict.damage, SizeIs(2));
}

TEST(FsckOutputTest, ARunWithoutMemoryGivesNoVerdict) {
  const objects::GitResult starved[] = {
      {137, "", ""},
      {128, "", "fatal: mmap failed: Cannot allocate memory\n"},
      {6, "missing blob 0123\n",
       "error: Out of memory, malloc failed\nerror: cannot unpack 0123\n"},
      {16, "", "error: commit-graph died of signal 9\n"}};
  for (const objects::GitResult& result : starved) {
    EXPECT_TRUE(absl::IsResourceExhausted(JudgeFinishedFsck(result).status())) << result.errors;
  }
  EXPECT_TRUE(JudgeFinishedFsck({1, "", "error: unknown tag type 'Out of memory' in 01\n"}).ok());
  EXPECT_THAT(JudgeFinishedFsck({128, "", "fatal: loose object 01 is corrupt\n"}).value().damage,
              SizeIs(1));
}

TEST(FsckOutputTest, AnUnexplainedOrUnfinishedRunProvesNothing) {
  EXPECT_THAT(JudgeFsck({4, "", ""}).damage, SizeIs(1));
  EXPECT_THAT(JudgeFsck({137, "", "error in tag 0123: badDate: x\n"}).damage, SizeIs(1));
}

}  // namespace
}  // namespace repotxn::txn
