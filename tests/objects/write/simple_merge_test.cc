// Each limit and doubt of the merge without Git, from both sides. HistoryAgreementTest compares the
// trees and conflicts with Git's.
#include "objects/write/simple_merge.h"

#include <expected>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "objects/format/object_hash.h"
#include "objects/write/line_merge.h"

namespace repotxn::objects {
namespace {

class SimpleMergeTest : public ::testing::Test, protected ObjectSource {
 protected:
  ObjectFormat format() const override { return ObjectFormat::kSha256; }
  absl::StatusOr<ObjectInfo> Info(const ObjectId& oid) override {
    return ObjectInfo{objects_.at(oid).type, std::ssize(objects_.at(oid).content)};
  }
  absl::StatusOr<ObjectContent> Read(const ObjectId& oid) override { return objects_.at(oid); }
  absl::StatusOr<bool> IsShallow(const ObjectId&) override { return false; }

  ObjectId Put(ObjectType type, const std::string& content) {
    const ObjectId oid = HashObject(format(), type, content).value();
    objects_[oid] = {type, content};
    return oid;
  }
  // These return one entry of a tree.
  std::string File(const std::string& name, const std::string& text, const char* mode = "100644") {
    return absl::StrCat(mode, " ", name + '\0', Put(ObjectType::kBlob, text).bytes());
  }
  std::string Directory(const std::string& name, const std::string& entries) {
    return absl::StrCat("40000 ", name + '\0', Put(ObjectType::kTree, entries).bytes());
  }

  // `entries` makes a root from the text of a file that each side changes in its own way.
  template <typename Entries>
  std::optional<MergedTree> Merged(Entries entries, const char* theirs) {
    ObjectBatch batch(this);
    const auto tree = [&](const char* text) { return Put(ObjectType::kTree, entries(text)); };
    const auto merged =
        TrySimpleMerge(batch, tree("a\nb\nc\n"), tree("A\nb\nc\n"), tree(theirs)).value();
    EXPECT_EQ(std::move(batch).Release().empty(), !merged || merged->tree.empty());
    return merged;
  }
  // Whether it needs no Git, which must not depend on whether the lines conflict.
  template <typename Entries>
  bool IsSimple(Entries entries) {
    const auto clean = Merged(entries, "a\nb\nC\n"), conflict = Merged(entries, "a\nB\nc\n");
    EXPECT_TRUE(!clean || clean->tree == Put(ObjectType::kTree, entries("A\nb\nC\n")));
    EXPECT_TRUE(!conflict || (conflict->tree.empty() && !conflict->conflicts.empty()));
    EXPECT_EQ(clean.has_value(), conflict.has_value());
    return clean.has_value();
  }

 private:
  std::map<ObjectId, ObjectContent> objects_;
};

TEST_F(SimpleMergeTest, LeavesLargeBinaryDeepAndManyFilesToGit) {
  for (const size_t over : {0U, 1U}) {
    EXPECT_EQ(over == 0, IsSimple([&](const std::string& text) {
                const size_t rest = kSimpleMergeFileBytesMax + over - text.size();
                return File("f", text + std::string(rest, 'x'));
              }));
    EXPECT_EQ(over == 0, IsSimple([&](const std::string& text) {
                return File("f", text + (over == 0 ? '\1' : '\0'));
              }));
    EXPECT_EQ(over == 0, IsSimple([&](const std::string& text) {
                std::string entries = File("f", text);
                for (size_t n = 1; n < kSimpleMergeDepthMax + over; ++n)
                  entries = Directory("d", entries);
                return entries;
              }));
    EXPECT_EQ(over == 0, IsSimple([&](const std::string& text) {
                std::string entries;
                for (size_t n = 0; n < kSimpleMergeNamesMax + over; ++n)
                  entries += File(absl::StrCat(10'000 + n), text);
                return entries;
              }));
  }
}

TEST_F(SimpleMergeTest, CountsTheTreesThatItReads) {
  for (const int64_t spare : {1000, 0}) {
    // Each of the three sides has two trees with this entry.
    const auto name_bytes = static_cast<size_t>(kSimpleMergeBytesMax / 6 - spare);
    const std::string large = File(std::string(name_bytes, 'x'), "");
    EXPECT_EQ(spare > 0, IsSimple([&](const std::string& text) {
                return Directory("d", File("f", text).append(large)).append(large);
              }));
  }
}

TEST_F(SimpleMergeTest, LeavesToGitWhatAttributesMayMergeAnotherWay) {
  const std::map<std::string, bool> cases = {{"* text=auto\n*.png binary\nmerge.c diff", true},
                                             {"other.c merge=union", true},
                                             {"*.c merge=union", false},
                                             {"d/f.c -merge", false},
                                             {"f.[ch] binary\r\n", false},
                                             {"d/** binary", false},
                                             {"\"f\\056c\" binary", false},
                                             {"[attr]odd -merge\n*.c odd", false}};
  for (const auto& each : cases) {
    const std::string attributes = File(".gitattributes", each.first);
    EXPECT_EQ(each.second, IsSimple([&](const std::string& text) {
                return attributes + Directory("d", File("f.c", text));
              }))
        << each.first;
    EXPECT_EQ(each.second, IsSimple([&](const std::string& text) {
                return Directory("d", attributes + File("f.c", text));
              }))
        << each.first;
  }
}

TEST_F(SimpleMergeTest, LeavesLinksAndIrregularTreesToGit) {
  const std::string directory = Directory("a", File("x", ""));
  const std::map<std::string, bool> cases = {
      {File("a.b", "") + directory, true},    {File("a", "") + File("a.b", "") + directory, false},
      {File("b", "") + File("a", ""), false}, {File("a", "") + File("a", ""), false},
      {File("a", "", "100664"), false},       {"0" + directory, false}};
  for (const auto& each : cases) {
    EXPECT_EQ(each.second,
              IsSimple([&](const std::string& text) { return each.first + File("f", text); }));
  }
  EXPECT_FALSE(IsSimple([&](const std::string& text) { return File("f", text, "120000"); }));
}

TEST_F(SimpleMergeTest, ListsAllConflictsOrNone) {
  const auto files = [&](const std::string& text) {
    return File("d.c", text) + Directory("d", File("f", text)) + File("e", text);
  };
  EXPECT_EQ(Merged(files, "a\nB\nc\n").value().conflicts,
            (std::vector<std::string>{"d.c", "d/f", "e"}));
  EXPECT_FALSE(
      IsSimple([&](const std::string& text) { return files(text) + File("z", text + '\0'); }));
  EXPECT_FALSE(IsSimple([&](const std::string& text) { return files(text) + File("e", ""); }));
}

TEST(LineMergeTest, TakesOnlyEditsThatAreApartOrTheSame) {
  const std::unexpected conflict(LineMergeFailure::kConflict);
  EXPECT_EQ(MergeLines("a\nb\nc\n", "A\nb\nc\n", "a\nb\nC"), "A\nb\nC");
  EXPECT_EQ(MergeLines("a\nb\nc\n", "A\nb\nc\n", "A\nb\n"), "A\nb\n");
  EXPECT_EQ(MergeLines("a\nb\nc\n", "A\nb\nc\n", "a\nB\nc\n"), conflict);
  EXPECT_EQ(MergeLines("a\n", "a\nb\n", "a\nc\n"), conflict);
  EXPECT_EQ(MergeLines("a\n", "b\n", "b"), conflict);
  EXPECT_EQ(MergeLines("", "b\n", "c\n"), conflict);
}

// Random merges seldom have this. Git merges these cleanly.
TEST(LineMergeTest, ReportsNoConflictIfDifferentEditsGiveTheSameLines) {
  const std::unexpected doubt(LineMergeFailure::kDoubt);
  EXPECT_EQ(MergeLines("a\nb\na\na\n", "a\na\nb\nb\na\n", "a\nb\na\n"), doubt);
  EXPECT_EQ(MergeLines("b\na\na\nb\na\n", "b\nb\na\nb\n", "b\nb\na\nb\na\n"), doubt);
}

TEST(LineMergeTest, GivesUpWhereGitTurnsToAnotherAlgorithm) {
  for (const int count : {64, 65}) {
    std::string same;
    for (int n = 0; n < count; ++n) same += "same\n";
    EXPECT_EQ(
        MergeLines("a\n" + same + "b\n", "A\n" + same + "B\n", "a\n" + same + "b\n").has_value(),
        count == 64);
  }
}

}  // namespace
}  // namespace repotxn::objects
