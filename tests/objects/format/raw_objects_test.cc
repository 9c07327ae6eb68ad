// Irregular commits and trees are read as stock Git reads them, by every caller of the parsers.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "objects/format/indexed_pack.h"
#include "objects/format/raw_commit.h"
#include "objects/git_objects.h"
#include "objects/read/object_links.h"
#include "objects/write/object_rules.h"
#include "tests/objects/git_sandbox.h"
#include "tests/support/status_matchers.h"

namespace repotxn::objects {
namespace {

using repotxn::testing::StatusIs;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

class RawObjectsTest : public ::testing::Test {
 protected:
  static constexpr ObjectFormat kFormat = ObjectFormat::kSha1;

  RawObjectsTest() {
    git_.Run("git init -q --bare r.git");
    blob_ = Store("blob", "x");
  }

  ObjectId Store(const std::string& type, const std::string& content) {
    git_.Write("object", content);
    return git_.Oid("git -C r.git hash-object -w --literally --stdin -t " + type + " <object");
  }
  std::string TreeOf(const std::string& mode_and_name) const {
    return mode_and_name + '\0' + std::string(blob_.bytes());
  }
  std::string GitMode(const std::string& tree) {
    return git_.Line("git -C r.git ls-tree " + Store("tree", tree).ToHex()).substr(0, 6);
  }
  static std::string CommitWith(const std::string& rest) {
    return absl::StrCat("tree ", EmptyTree(kFormat).ToHex(), "\nauthor A <a> 1 +0000\n", rest);
  }
  static std::string OurTime(const std::string& content) {
    return absl::StrCat(WalkTimeOf(content, kFormat).value());
  }

  repotxn::testing::GitSandbox git_;
  ObjectId blob_;
};

// A time with a plus sign is left out, because Git 2.39 reads it and Git 2.47 takes it for zero.
TEST_F(RawObjectsTest, TheCommitterTimeIsTheOneByWhichGitOrdersAWalk) {
  for (const char* rest :
       {"committer C <c>7 +0000\n", "committer C <c>   7 +0000\n", "committer C <c> 7+0100\n",
        "committer C <c> 7\t+0100\n", "committer C <c> 7x +0100\n", "committer C c> 7 +0000\n",
        "committer C <c> x +0000\n", "\ncommitter C <c> 7 +0000\n", "committer C <c> -7 +0000\n",
        "committer C <c> - 7 +0000\n", "committer C <c> 1718000002000 +0000\n",
        "committer C <c> 9223372036854775808 +0000\n",
        "committer C <c> 99999999999999999999 +0000\n",
        "committer C <c> -99999999999999999999 +0000\n",
        "author B <b> 2 +0000\ncommitter C <c> 7 +0000\n"}) {
    const std::string commit = CommitWith(absl::StrCat(rest, "\nmessage\n"));
    const std::string line =
        git_.Line("git -C r.git rev-list --timestamp " + Store("commit", commit).ToHex());
    EXPECT_EQ(OurTime(commit), line.substr(0, line.find(' '))) << rest;
  }
}

// The walks of Git 2.39 stop at the first '>', but it shows the time after the last.
TEST_F(RawObjectsTest, TheCommitterTimeFollowsTheLastAddress) {
  for (const char* rest : {"committer C <c> <d> 7 +0000\n", "committer C> 5 <c> 7 +0000\n"}) {
    const std::string commit = CommitWith(absl::StrCat(rest, "\nmessage\n"));
    EXPECT_EQ(OurTime(commit),
              git_.Line("git -C r.git log --format=%ct " + Store("commit", commit).ToHex()));
    EXPECT_EQ(OurTime(commit), absl::StrCat(ParseCommit(commit, kFormat).value().committer.time));
  }
}

TEST_F(RawObjectsTest, TheCommitterTimeIsNeverTakenFromTheMessage) {
  EXPECT_EQ(OurTime(CommitWith("committer C\n\n<c> 7 +0000\n")), "0");
}

TEST_F(RawObjectsTest, ANewCommitWithABadLinkIsRefusedWithThatLine) {
  const std::string tree = "tree " + EmptyTree(kFormat).ToHex() + "\n";
  for (const auto& [commit, reason] : {std::pair<std::string, std::string>("tree xyz\n", "xyz"),
                                       {absl::StrCat(tree, "parent uvw\n", tree), "uvw"},
                                       {"author A\n", "the tree line"}}) {
    EXPECT_THAT(std::string(CheckNewObject(ObjectType::kCommit, commit, kFormat).message()),
                HasSubstr(reason));
    EXPECT_THAT(ParseObjectLinks(ObjectType::kCommit, commit, kFormat),
                StatusIs(absl::StatusCode::kDataLoss));
  }
}

TEST_F(RawObjectsTest, AModeMayHaveAnyNumberOfDigits) {
  for (const char* entry : {"000000100644 a", "1000000100644 a", "40000000100644 a"}) {
    const std::string tree = TreeOf(entry);
    EXPECT_EQ(GitMode(tree), "100644");
    ASSERT_OK_AND_ASSIGN(const auto entries, ParseTree(tree, kFormat));
    EXPECT_THAT(entries, ElementsAre(TreeEntry{"a", EntryMode::kFile, blob_}));
    ASSERT_OK_AND_ASSIGN(const auto links, ParseObjectLinks(ObjectType::kTree, tree, kFormat));
    EXPECT_THAT(links, ElementsAre(blob_));
    EXPECT_FALSE(CheckNewObject(ObjectType::kTree, tree, kFormat).ok());
  }
}

TEST_F(RawObjectsTest, AnUnknownModeIsASubmodule) {
  for (const char* entry : {"644 a", "0 a", "170000 a"}) {
    const std::string tree = TreeOf(entry);
    EXPECT_EQ(GitMode(tree), "160000");
    ASSERT_OK_AND_ASSIGN(const auto entries, ParseTree(tree, kFormat));
    EXPECT_THAT(entries, ElementsAre(TreeEntry{"a", EntryMode::kSubmodule, blob_}));
    ASSERT_OK_AND_ASSIGN(const auto links, ParseObjectLinks(ObjectType::kTree, tree, kFormat));
    EXPECT_THAT(links, ElementsAre());
  }
}

TEST_F(RawObjectsTest, AnEmptyNameCannotBeListedButKeepsItsObjectAlive) {
  const std::string tree = TreeOf("100644 ");
  std::string listed;
  EXPECT_NE(git_.TryRun("git -C r.git ls-tree " + Store("tree", tree).ToHex(), &listed), 0);
  EXPECT_THAT(ParseTree(tree, kFormat), StatusIs(absl::StatusCode::kDataLoss));
  ASSERT_OK_AND_ASSIGN(const auto links, ParseObjectLinks(ObjectType::kTree, tree, kFormat));
  EXPECT_THAT(links, ElementsAre(blob_));
}

TEST(OffsetDeltaHeaderTest, IsReadBackAtEachLengthOfTheDistance) {
  for (const size_t distance : {1U, 127U, 128U, 16'511U, 16'512U, 2'113'663U, 2'113'664U}) {
    std::string pack = StartPack();
    const size_t base = pack.size();
    pack.append(distance, 'x');
    AppendOffsetDeltaHeader(300, base, &pack);
    ASSERT_OK_AND_ASSIGN(const PackEntryHeader header,
                         ParsePackEntryHeader(pack.substr(base + distance), ObjectFormat::kSha1));
    EXPECT_EQ(header.kind, PackEntryKind::kOffsetDelta);
    EXPECT_EQ(header.size, 300);
    EXPECT_EQ(static_cast<size_t>(header.distance), distance);
    EXPECT_EQ(base + distance + static_cast<size_t>(header.header_bytes), pack.size());
  }
}

}  // namespace
}  // namespace repotxn::objects
