#include "objects/read/tree_depth.h"

#include <algorithm>
#include <map>
#include <random>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "gtest/gtest.h"

namespace repotxn::objects {
namespace {

// Trees with made-up ids, whose true heights are recorded as they are built.
class TreeDepthTest : public ::testing::Test {
 protected:
  ObjectId Put(const std::string& content, int height) {
    const ObjectId oid = *ObjectId::FromHex(absl::StrFormat("%040x", contents_.size() + 1));
    contents_[oid] = content;
    heights_[oid] = height;
    return oid;
  }
  ObjectId Tree(const std::vector<ObjectId>& subtrees) {
    std::string content;
    int height = 0;
    for (size_t i = 0; i < subtrees.size(); ++i) {
      absl::StrAppend(&content, "40000 ", i, std::string(1, '\0'), subtrees[i].bytes());
      height = std::max(height, heights_.at(subtrees[i]) + 1);
    }
    return Put(content, height);
  }
  ObjectId Nest(ObjectId tree, int levels) {
    for (int i = 0; i < levels; ++i) tree = Tree({tree});
    return tree;
  }
  absl::Status Check(const ObjectId& tree, const ObjectId& stored_tree) {
    const ObjectId commit = Put(absl::StrCat("tree ", stored_tree.ToHex(), "\n\n"), 0);
    const auto read = [this](const ObjectId& oid) {
      ++reads_;
      return contents_.at(oid);
    };
    return TreeDepthCheck(ObjectFormat::kSha1, read).Check(tree, commit);
  }

  std::map<ObjectId, std::string> contents_;
  std::map<ObjectId, int> heights_;
  size_t reads_ = 0;
};

TEST_F(TreeDepthTest, AgreesWithTheTrueHeightNearTheLimit) {
  std::seed_seq seed{1};
  std::mt19937 random(seed);
  std::vector<ObjectId> stored = {Tree({}), Nest(Tree({}), kTreeDepthMax - 4)};
  const auto any = [&] { return stored[random() % stored.size()]; };
  int refused = 0;
  for (int round = 0; round < 40; ++round) {
    const ObjectId tree = Tree({any(), Nest(any(), round % 3), any()});
    const bool fits = heights_.at(tree) <= kTreeDepthMax;
    ASSERT_EQ(Check(tree, any()).ok(), fits) << round;
    if (fits) stored.push_back(tree);
    refused += fits ? 0 : 1;
  }
  EXPECT_GT(refused, 3);
  EXPECT_GT(stored.size(), 6U);
}

TEST_F(TreeDepthTest, MeasuresAStoredSubtreeOnlyIfItMovesDown) {
  const ObjectId deep = Nest(Tree({}), kTreeDepthMax - 2);
  const ObjectId stored = Tree({deep});
  EXPECT_TRUE(Check(Tree({Tree({}), deep}), stored).ok());
  // The commit, both roots and the new subtree.
  EXPECT_EQ(reads_, 4U);
  EXPECT_TRUE(Check(Tree({deep, Nest(deep, 1)}), stored).ok());
  EXPECT_TRUE(absl::IsInvalidArgument(Check(Tree({deep, Nest(deep, 2)}), stored)));
}

TEST_F(TreeDepthTest, ReadsASharedSubtreeAtMostTwice) {
  const ObjectId stored = Nest(Tree({}), 3);
  ObjectId tree = stored;
  for (int i = 0; i < 100; ++i) tree = Tree({Tree({tree}), tree});
  EXPECT_TRUE(Check(tree, stored).ok());
  EXPECT_LE(reads_, 2 * contents_.size());
}

}  // namespace
}  // namespace repotxn::objects
