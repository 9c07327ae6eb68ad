// IndexLargePack() must write the indexes that Git writes, and take nothing that Git refuses.
#include "objects/write/large_pack.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/objects/git_sandbox.h"
#include "tests/objects/pack_builder.h"
#include "tests/objects/text_file.h"

namespace repotxn::objects {
namespace {

class LargePackTest : public ::testing::TestWithParam<ObjectFormat> {
 protected:
  using Builder = repotxn::testing::PackBuilder;

  void SetUp() override {
    git_.Run(absl::StrCat("git init -q --bare --object-format=", ObjectFormatName(GetParam())));
  }
  std::optional<IndexedPack> Index(const std::string& pack, const LargePackLimits& limits = {}) {
    const InputSource whole = TextSource(pack);
    const auto pieces = [&](absl::Span<char> out) { return whole(out.subspan(0, piece_bytes_)); };
    return IndexLargePack(pieces, repotxn::testing::TextFile(pack), GetParam(), stored_.get(),
                          limits);
  }
  // Returns whether the pack is taken.
  bool Compare(const std::string& pack) {
    const std::optional<IndexedPack> indexed = Index(pack);
    if (!indexed) return false;
    git_.Write("in.pack", pack);
    EXPECT_EQ(indexed->name, "pack-" + git_.Line("git index-pack --rev-index in.pack"));
    EXPECT_TRUE(indexed->index + indexed->reverse_index ==
                git_.Run("cat in.idx in.rev && rm -f in.*"));
    return true;
  }
  // A blob of 100 bytes and a delta of it, by default with a result of 104 bytes.
  static std::string BlobAndDelta(const std::string& delta = repotxn::testing::SmallDelta(100, 0,
                                                                                          100,
                                                                                          "more")) {
    Builder builder(GetParam());
    builder.Add(ObjectType::kBlob, std::string(100, 'x'));
    builder.AddOffsetDelta({}, kPackHeaderBytes, delta);
    return builder.Pack();
  }

  repotxn::testing::GitSandbox git_;
  std::shared_ptr<ObjectLookup> stored_;
  size_t piece_bytes_ = SIZE_MAX;
};
INSTANTIATE_TEST_SUITE_P(BothFormats, LargePackTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256));

TEST_P(LargePackTest, IndexesAHistoryHoweverItArrives) {
  git_.Write("history", repotxn::testing::RandomHistory(21, 60));
  git_.Run("git fast-import --quiet --done < history");
  const std::string command = "echo main | git pack-objects -q --stdout --revs";
  const std::string pack = git_.Run(command + " --delta-base-offset");
  for (const size_t bytes : {1U, 77U, 1U << 20}) {
    piece_bytes_ = bytes;
    EXPECT_TRUE(Compare(pack)) << bytes;
  }
  EXPECT_FALSE(Index(git_.Run(command)));
}

TEST_P(LargePackTest, SharesTheDeltasAmongThreads) {
  Builder builder(GetParam());
  builder.Add(ObjectType::kBlob, "");
  std::vector<int64_t> offsets;
  for (size_t i = 0; i < 3000; ++i) {
    offsets.push_back(builder.NextOffset());
    const std::string number = absl::StrCat(1000 + i);
    if (i < 100) {
      builder.Add(ObjectType::kBlob, number + number);
    } else {
      builder.AddOffsetDelta({}, offsets[i / 2], repotxn::testing::SmallDelta(8, 4, 4, number));
    }
  }
  EXPECT_TRUE(Compare(builder.Pack()));
}

TEST_P(LargePackTest, TakesNoDamageThatGitRefuses) {
  const std::string pack = BlobAndDelta();
  const auto seal = [](const std::string& body) {
    return body + repotxn::testing::HashOf(body, GetParam());
  };
  EXPECT_FALSE(Index(seal(pack)));
  EXPECT_FALSE(Index(BlobAndDelta({100, 0})));
  EXPECT_FALSE(Index(BlobAndDelta(repotxn::testing::SmallDelta(100, 1, 100, ""))));
  const size_t body_bytes = pack.size() - ObjectIdBytes(GetParam());
  for (size_t bit = 0; bit < 8 * pack.size(); ++bit) {
    std::string damaged = pack;
    damaged[bit / 8] = static_cast<char>(damaged[bit / 8] ^ 1 << bit % 8);
    EXPECT_FALSE(Index(damaged) || Index(pack.substr(0, bit / 8))) << bit;
    if (bit / 8 < body_bytes) Compare(seal(damaged.substr(0, body_bytes)));
  }
}

TEST_P(LargePackTest, StopsAtEachLimit) {
  const std::string pack = BlobAndDelta();
  EXPECT_TRUE(Index(pack, {std::ssize(pack), 2, 104, 100}));
  EXPECT_FALSE(Index(pack, {.pack_bytes_max = std::ssize(pack) - 1}));
  EXPECT_FALSE(Index(pack, {.objects_max = 1}));
  EXPECT_FALSE(Index(pack, {.object_bytes_max = 103}));
  EXPECT_FALSE(Index(pack, {.held_bytes_max = 99}));
  EXPECT_FALSE(Index(pack, {.deadline = absl::ZeroDuration()}));
  storage::CancellationSource cancellation;
  cancellation.request_stop();
  EXPECT_FALSE(Index(pack, {.cancellation = cancellation.get_token()}));
}

TEST_P(LargePackTest, ComparesAnObjectWithItsStoredCopy) {
  const std::string content(100, 'x');
  const std::string file =
      "objects/" + LooseObjectName(repotxn::testing::OidOf(ObjectType::kBlob, content, GetParam()));
  git_.Run("mkdir $(dirname " + file + ")");
  for (const std::string& copy : {content, std::string(100, 'y')}) {
    git_.Write(file,
               repotxn::testing::Deflated(repotxn::testing::LooseText(ObjectType::kBlob, copy)));
    stored_ = ObjectLookup::WithQuarantine(
        nullptr, &git_.fs(), storage::StorePath::Literal("objects"), {.format = GetParam()});
    EXPECT_EQ(Index(BlobAndDelta()).has_value(), copy == content);
  }
}

}  // namespace
}  // namespace repotxn::objects
