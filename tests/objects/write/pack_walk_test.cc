// A pushed pack must get the verdict of `git index-pack` with its link check, followed by
// CheckPackLimits(), and the walk must prove the regular packs by itself.
#include "objects/write/pack_walk.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "objects/read/tree_depth.h"
#include "objects/repack/pack_filter.h"
#include "objects/write/pack_limits.h"
#include "objects/write/quarantine.h"
#include "tests/objects/following_lookup.h"
#include "tests/objects/git_sandbox.h"
#include "tests/objects/pack_builder.h"
#include "tests/support/seeded_random.h"
#include "tests/support/status_matchers.h"

namespace repotxn::objects {
namespace {

class PackWalkTest : public ::testing::TestWithParam<ObjectFormat> {
 protected:
  using Builder = repotxn::testing::PackBuilder;
  using Path = storage::StorePath;

  void SetUp() override {
    git_.Run(
        absl::StrCat("git init -q --bare --object-format=", ObjectFormatName(GetParam()), " live"));
    live_ = repotxn::testing::FollowingLookup(&git_.fs(), Path::Literal("live/objects"),
                                              {.format = GetParam()});
  }
  void Store(const Builder& builder) {
    git_.Write("input", builder.Pack());
    git_.Run("git -C live index-pack --stdin < input");
  }
  static std::string Entry(absl::string_view mode_and_name, const ObjectId& oid) {
    return absl::StrCat(mode_and_name, std::string(1, '\0'), oid.bytes());
  }
  static ObjectId TreeId(const std::string& tree) {
    return repotxn::testing::OidOf(ObjectType::kTree, tree, GetParam());
  }
  static void AddDelta(Builder& builder, const std::string& base, const std::string& tree) {
    std::string delta;
    for (size_t size : {base.size(), tree.size()}) {
      for (; size >= 0x80; size >>= 7) delta += static_cast<char>(0x80 | size);
      delta += static_cast<char>(size);
    }
    for (const char byte : tree) delta += {'\1', byte};
    builder.AddIdDelta(TreeId(tree), TreeId(base), delta);
  }
  Path Snapshot() {
    Path path = Path::Literal(absl::StrCat("snapshot", ++snapshots_));
    ObjectSnapshotOptions options;
    options.format = GetParam();
    options.live_repository = Path::Literal("live");
    EXPECT_OK(MakeObjectSnapshot(git_.fs(), path, options));
    return path;
  }
  std::unique_ptr<PackTable> Table(const Path& snapshot, const std::string& name) {
    return PackTable::Open(git_.fs(), snapshot / "objects/pack", {name}, GetParam(), {}).value();
  }
  absl::StatusOr<std::string> Push(const Path& snapshot, const std::string& pack) {
    return IndexPushedPack(git_.fs(), snapshot, GetParam(), TextSource(pack), options_, live_);
  }
  // Compares the verdicts. Returns what the walk proves, or nothing if the pack is refused.
  std::optional<PackProof> Judge(const std::string& pack) {
    options_.refuses_malformed_trees = true;
    const Path path = Snapshot();
    const auto expected =
        PackIndexer(options_).Index(git_.path() + "/" + path.text(), GetParam(), TextSource(pack));
    const auto pushed = Push(Snapshot(), pack);
    if (!expected.ok()) {
      EXPECT_EQ(pushed.status(), expected.status());
      return std::nullopt;
    }
    const auto table = Table(path, expected->pack_name);
    EXPECT_EQ(pushed.status(), CheckPackLimits(*table, *live_));
    if (!pushed.ok()) return std::nullopt;
    EXPECT_EQ(*pushed, expected->pack_name);
    return WalkPack(*table, live_.get(), ReadShallow(git_.fs(), path, GetParam()).value());
  }
  std::optional<PackProof> JudgeObject(ObjectType type, const std::string& content) {
    Builder builder(GetParam());
    builder.Add(type, content);
    return Judge(builder.Pack());
  }

  repotxn::testing::GitSandbox git_;
  std::shared_ptr<ObjectLookup> live_;
  PackIndexer::Options options_;
  int snapshots_ = 0;
};
INSTANTIATE_TEST_SUITE_P(BothFormats, PackWalkTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256));

TEST_P(PackWalkTest, ProvesTheHistoriesThatGitPacks) {
  git_.Write("history", repotxn::testing::RandomHistory(21, 60));
  git_.Run("cp -r live client && git -C client fast-import --quiet --done < history");
  const std::string pack = " | git -C client pack-objects -q --stdout --revs --delta-base-offset";
  EXPECT_EQ(Judge(git_.Run("echo main" + pack)), PackProof::kLinksAndLimits);
  const std::string thin = git_.Run("printf 'main\\n^main~5\\n'" + pack + " --thin");
  EXPECT_EQ(Judge(thin), std::nullopt);
  git_.Run("git -C client push -q ../live main~5:refs/heads/main");
  EXPECT_GE(Judge(thin), PackProof::kLinks);
}

TEST_P(PackWalkTest, AgreesWithGitOnChangedTrees) {
  repotxn::testing::SeededRandom random(5);
  int proved = 0;
  constexpr int kRounds = 24;
  for (int round = 0; round < kRounds; ++round) {
    Builder builder(GetParam());
    const ObjectId blob = builder.Add(ObjectType::kBlob, "x");
    const ObjectId subtree = builder.Add(ObjectType::kTree, Entry("100644 x", blob));
    std::vector<std::string> entries = {Entry("644 gitlink", TreeId("missing"))};
    std::string base = entries[0];
    builder.Add(ObjectType::kTree, base);
    for (int i = 0; i < 8; ++i) {
      entries.push_back(i % 2 == 0 ? Entry(absl::StrCat("40000 n", i), subtree)
                                   : Entry(absl::StrCat("100644 n", i), blob));
      if (random.Below(4) == 0) entries.back().swap(entries[random.Below(entries.size())]);
      const std::string tree = absl::StrJoin(entries, "");
      AddDelta(builder, base, tree);
      base = tree;
    }
    std::string& entry = entries[random.Below(entries.size())];
    const std::string changes[] = {"",
                                   entry + entry,
                                   "100" + entry,
                                   entry.substr(0, random.Below(entry.size())),
                                   entry.substr(0, entry.size() - 1) + "?",
                                   Entry("40000 n1", blob),
                                   Entry("100644 n0", subtree),
                                   Entry("100644 ", blob)};
    entry = changes[round % 8];
    AddDelta(builder, base, Entry("100644 a", blob) + absl::StrJoin(entries, ""));
    const auto proof = Judge(builder.Pack());
    EXPECT_TRUE(!proof || proof == PackProof::kLinksAndLimits) << round;
    proved += proof ? 1 : 0;
  }
  EXPECT_TRUE(proved >= kRounds / 4 && proved < kRounds * 3 / 4) << proved;
}

TEST_P(PackWalkTest, AgreesWithGitOnCommitsTagsAndShallowBoundaries) {
  Builder builder(GetParam());
  const std::string tree = builder.Add(ObjectType::kTree, "").ToHex();
  Store(builder);
  const std::string root = "tree " + tree + "\n";
  EXPECT_EQ(JudgeObject(ObjectType::kCommit, root + "\n"), PackProof::kLinks);
  EXPECT_EQ(JudgeObject(ObjectType::kCommit, root), std::nullopt);
  EXPECT_EQ(JudgeObject(ObjectType::kCommit, root + "parent " + tree + "\n\n"), std::nullopt);
  const std::string tag = "object " + tree + "\ntype ";
  EXPECT_EQ(JudgeObject(ObjectType::kTag, tag + "tree\ntag name\n"), PackProof::kLinks);
  EXPECT_EQ(JudgeObject(ObjectType::kTag, tag + "tree\ntag name"), std::nullopt);
  EXPECT_EQ(JudgeObject(ObjectType::kTag, tag + "blob\ntag name\n"), std::nullopt);

  const std::string cut = root + "parent " + TreeId("missing").ToHex() + "\n\n";
  EXPECT_EQ(JudgeObject(ObjectType::kCommit, cut), std::nullopt);
  git_.Write("live/shallow",
             repotxn::testing::OidOf(ObjectType::kCommit, cut, GetParam()).ToHex() + "\n");
  EXPECT_EQ(JudgeObject(ObjectType::kCommit, cut), PackProof::kLinks);
  options_.fsck = true;
  EXPECT_EQ(JudgeObject(ObjectType::kCommit, cut), std::nullopt);
}

TEST_P(PackWalkTest, AcceptsADeltaThatRepairsAStoredTree) {
  Builder stored(GetParam());
  const std::string tree = Entry("100644 x", stored.Add(ObjectType::kBlob, "x"));
  stored.Add(ObjectType::kTree, tree + "malformed");
  Store(stored);
  Builder thin(GetParam());
  AddDelta(thin, tree + "malformed", tree);
  EXPECT_EQ(Judge(thin.Pack()), PackProof::kNothing);
}

TEST_P(PackWalkTest, CountsTheLevelsThatADeltaInheritsOrDrops) {
  const auto nested = [](int levels) {
    Builder builder(GetParam());
    const std::string file = Entry("100644 x", builder.Add(ObjectType::kBlob, "x"));
    std::string tree = file;
    // Each tree has its subdirectory from its base, which is a delta of the tree above it.
    for (int level = 0; level < levels; ++level) {
      const std::string directory = Entry("40000 d", TreeId(tree));
      AddDelta(builder, directory + file, level == 0 ? file : tree.substr(0, directory.size()));
      tree = directory + file;
      AddDelta(builder, directory, tree);
    }
    builder.Add(ObjectType::kTree, tree.substr(0, tree.size() - file.size()));
    return builder.Pack();
  };
  EXPECT_EQ(Judge(nested(63)), PackProof::kLinksAndLimits);
  EXPECT_EQ(Judge(nested(64)), PackProof::kLinks);
}

TEST_P(PackWalkTest, CountsTheLevelsOfStoredTrees) {
  Builder builder(GetParam());
  std::string tree;
  for (int level = 0; level <= kTreeDepthMax; ++level)
    tree = Entry("40000 d", builder.Add(ObjectType::kTree, tree));
  Store(builder);
  EXPECT_EQ(JudgeObject(ObjectType::kTree, tree), std::nullopt);
}

TEST_P(PackWalkTest, CombinesWhatItsThreadsFind) {
  Builder builder(GetParam());
  for (int i = 0; i < 10'000; ++i) builder.Add(ObjectType::kBlob, absl::StrCat(i));
  // Neighbors go to different threads.
  std::string tree;
  for (int level = 0; level < 64; ++level)
    tree = Entry("40000 d", builder.Add(ObjectType::kTree, tree));
  EXPECT_EQ(Judge(builder.Pack()), PackProof::kLinksAndLimits);
  builder.Add(ObjectType::kTree, tree);
  EXPECT_EQ(Judge(builder.Pack()), PackProof::kLinks);
  builder.Add(ObjectType::kTree, Entry("100644 x", TreeId("missing")));
  EXPECT_EQ(Judge(builder.Pack()), std::nullopt);
}

TEST_P(PackWalkTest, FiltersDuplicatesUnlessFsckIsOn) {
  Builder builder(GetParam());
  for (int i = 0; i < 2; ++i) builder.Add(ObjectType::kBlob, "x");
  const Path snapshot = Snapshot();
  ASSERT_OK_AND_ASSIGN(const std::string name, Push(snapshot, builder.Pack()));
  EXPECT_EQ(Table(snapshot, name)->entries().size(), 1U);
  EXPECT_EQ(git_.fs().List(snapshot / "objects/pack").value().size(), 3U);
  options_.fsck = true;
  EXPECT_EQ(Judge(builder.Pack()), std::nullopt);
}

}  // namespace
}  // namespace repotxn::objects
