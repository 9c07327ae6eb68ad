// A search of a tree finds what a parse of the whole tree does, with an index or without.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "objects/format/tree_search.h"
#include "objects/git_objects.h"
#include "tests/support/seeded_random.h"

namespace repotxn::objects {
namespace {

TEST(TreeSearchTest, FindsTheFirstEntryOfAName) {
  const std::vector<std::string> names = {"a", "a-", "a.c", "a0", "aa", "b", "b.", "\xff"};
  repotxn::testing::SeededRandom random(1);
  int indexed = 0;
  for (int round = 0; round < 300; ++round) {
    const ObjectFormat format = round % 2 == 0 ? ObjectFormat::kSha1 : ObjectFormat::kSha256;
    std::vector<TreeEntry> entries(random.Below(9));
    char id = 0;
    for (TreeEntry& entry : entries) {
      entry = {names[random.Below(names.size())],
               random.Below(2) == 0 ? EntryMode::kFile : EntryMode::kDirectory,
               ObjectId::FromBytes(std::string(ObjectIdBytes(format), ++id)).value()};
    }
    std::string tree;
    for (const TreeEntry& entry : entries) tree += FormatTree({entry}, format).value();
    if (round % 3 != 0) tree = FormatTree(entries, format).value();
    entries = ParseTree(tree, format).value();
    const auto index = IndexTree(tree, format);
    indexed += index != nullptr ? 1 : 0;
    for (const std::string& name : names) {
      const auto first = std::ranges::find(entries, name, &TreeEntry::name);
      EXPECT_EQ(SearchTree(tree, format, index.get(), name).value().value_or(RawTreeEntry()).id,
                first != entries.end() ? first->oid.bytes() : "");
    }
    tree += "100644 cut";
    EXPECT_EQ(IndexTree(tree, format), nullptr);
    EXPECT_TRUE(absl::IsDataLoss(SearchTree(tree, format, nullptr, "absent").status()));
  }
  EXPECT_GT(indexed, 100);
  EXPECT_LT(indexed, 200);
}

}  // namespace
}  // namespace repotxn::objects
