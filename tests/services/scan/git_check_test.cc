// Damage in the output of `git fsck`, and any difference between Git's refs and the store's, is
// told.
#include "services/scan/git_check.h"

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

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
  EXPECT_THAT(DamageInFsckOutput(
                  "Checking object directories: 100% (256/256), done.\n"
                  "notice: HEAD points to an unborn branch (main)\n"
                  "dangling commit 0123\n"
                  "error in commit 0123: missingSpaceBeforeDate: invalid author/committer line\n"
                  "warning in tree 0123: zeroPaddedFilemode: contains zero-padded file modes\n\n"),
              IsEmpty());
}

TEST(FsckOutputTest, TellsMissingBrokenAndCorruptObjects) {
  EXPECT_THAT(DamageInFsckOutput("missing blob 0123\n"
                                 "broken link from    tree 0123\n"
                                 "              to    blob 4567\n"
                                 "error: refs/heads/x: invalid sha1 pointer 0000\n"
                                 "fatal: loose object 0123 is corrupt\n"),
              SizeIs(5));
}

}  // namespace
}  // namespace repotxn::txn
