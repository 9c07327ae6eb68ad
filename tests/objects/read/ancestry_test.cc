#include "objects/read/ancestry.h"

#include <bitset>
#include <map>
#include <random>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "objects/format/object_hash.h"

namespace repotxn::objects {
namespace {

struct CountedCommits final : ObjectSource {
  ObjectFormat format() const override { return ObjectFormat::kSha1; }
  absl::StatusOr<ObjectInfo> Info(const ObjectId&) override {
    return ObjectInfo{ObjectType::kCommit, 0};
  }
  absl::StatusOr<ObjectContent> Read(const ObjectId& oid) override {
    ++reads;
    return ObjectContent{ObjectType::kCommit, contents.at(oid)};
  }
  absl::StatusOr<bool> IsShallow(const ObjectId&) override { return false; }

  std::map<ObjectId, std::string> contents;
  size_t reads = 0;
};

TEST(AncestryOfManyTest, AnswersEveryPairUnderWrongClocksAndReadsEachCommitOnce) {
  constexpr size_t kCommits = 30;
  for (unsigned seed = 0; seed < 5; ++seed) {
    std::mt19937 random(seed);
    CountedCommits source;
    std::vector<ObjectId> ids;
    std::vector<std::bitset<kCommits>> reached(kCommits);
    for (size_t n = 0; n < kCommits; ++n) {
      std::string text = "tree " + std::string(40, '1') + "\n";
      reached[n].set(n);
      for (size_t parents = n == 0 ? 0 : random() % 3; parents > 0; --parents) {
        const size_t parent = random() % n;
        reached[n] |= reached[parent];
        absl::StrAppend(&text, "parent ", ids[parent].ToHex(), "\n");
      }
      absl::StrAppend(&text, "committer A <a@example.org> ", random() % 9, " +0000\n\n", n);
      ids.push_back(HashObject(source.format(), ObjectType::kCommit, text).value());
      source.contents[ids.back()] = text;
    }
    Ancestry ancestry;
    for (size_t pair = 0; pair < kCommits * kCommits; ++pair) {
      const size_t from = pair / kCommits, to = pair % kCommits;
      ASSERT_EQ(ancestry.IsAncestor(source, ids[to], ids[from]).value(), reached[from].test(to))
          << seed << " " << pair;
    }
    EXPECT_EQ(source.reads, kCommits);
  }
}

TEST(CommitMarksTest, KeepEveryMarkWhetherSparseOrDenseAndAsTheTableGrows) {
  for (const uint32_t size : {0U, CommitMarks::kDenseMax, CommitMarks::kDenseMax + 1}) {
    CommitMarks marks(size);
    std::map<uint32_t, uint8_t> expected;
    std::mt19937 random(size);
    for (uint32_t n = 1; n < 4000; ++n) {
      const auto place = static_cast<uint32_t>(random() % (size + 10 * n));
      ASSERT_EQ(marks[place], expected[place]);
      marks[place] = expected[place] = static_cast<uint8_t>(n);
    }
    for (const auto& [place, mark] : expected) ASSERT_EQ(marks[place], mark);
  }
}

}  // namespace
}  // namespace repotxn::objects
