// The cache spares reads, stays within its bound, and never decides what a repository has.
#include "objects/read/object_cache.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "objects/read/cached_reader.h"
#include "objects/write/small_pack.h"
#include "tests/objects/following_lookup.h"
#include "tests/objects/pack_builder.h"
#include "tests/support/fault_file_system.h"
#include "tests/support/memory_file_system.h"
#include "tests/support/seeded_random.h"
#include "tests/support/status_matchers.h"

namespace repotxn::objects {
namespace {

using repotxn::testing::PackBuilder;

class ObjectCacheTest : public ::testing::Test {
 protected:
  static constexpr ObjectFormat kSha1 = ObjectFormat::kSha1;

  std::shared_ptr<ObjectLookup> Open(const std::string& name) {
    const auto objects = storage::StorePath::Literal(name + "/objects");
    EXPECT_TRUE(storage::MakeDirectories(fs_, objects / "pack").ok());
    return repotxn::testing::FollowingLookup(&fs_, objects, {.open_packs = packs_}, &is_removed_);
  }
  void Link(ObjectLookup& lookup, const std::string& pack, const std::string& index) {
    EXPECT_TRUE(
        storage::WriteFile(fs_, lookup.sets().front()->objects / "pack/pack-1.pack", pack).ok());
    EXPECT_TRUE(
        storage::WriteFile(fs_, lookup.sets().front()->objects / "pack/pack-1.idx", index).ok());
  }
  static ObjectId IdOf(const std::string& blob) {
    return repotxn::testing::OidOf(ObjectType::kBlob, blob, kSha1);
  }
  static std::string Version(int number) { return "v" + std::to_string(1000 + number); }
  // Each version is a delta of the one before it, except the version 0.
  static PackBuilder Versions(int first, int last) {
    PackBuilder pack(kSha1);
    if (first == 0) pack.Add(ObjectType::kBlob, Version(first++));
    for (int i = first; i <= last; ++i)
      pack.AddIdDelta(IdOf(Version(i)), IdOf(Version(i - 1)),
                      repotxn::testing::SmallDelta(5, 0, 1, Version(i).substr(1)));
    return pack;
  }
  static bool Takes(ObjectLookup& lookup, const PackBuilder& pack) {
    return IndexSmallPack(pack.Pack(), kSha1, &lookup, {}).has_value();
  }

  repotxn::testing::MemoryFileSystem memory_;
  repotxn::testing::FaultFileSystem fs_{&memory_};
  std::shared_ptr<OpenPacks> packs_ = std::make_shared<OpenPacks>(OpenPacks::Limits());
  bool is_removed_ = false;
};

TEST_F(ObjectCacheTest, DropsTheLeastRecentlyUsed) {
  ObjectCache cache(205'000);
  for (int64_t i = 0; i < 100; ++i) {
    for (int twice = 0; twice < 2; ++twice)
      cache.Keep({0, i}, {.content = ShareBytes(std::string(10'000, 'x'))});
    EXPECT_TRUE(cache.Find({0, int64_t{0}}));
  }
  cache.Keep({0, int64_t{1}}, {.content = ShareBytes(std::string(20'000, 'x'))});
  for (int64_t i = 1; i < 100; ++i) EXPECT_EQ(cache.Find({0, i}).has_value(), i >= 82) << i;
}

TEST_F(ObjectCacheTest, EitherKindTakesAtMostHalfFromTheOther) {
  const auto key = [](bool is_pushed, int i) {
    return is_pushed ? ObjectCache::Key(0, IdOf(Version(i))) : ObjectCache::Key(0, int64_t{i});
  };
  const CachedObject object{.content = ShareBytes(std::string(10'000, 'x'))};
  for (const bool is_pushed : {false, true}) {
    for (const int kept : {0, 9, 10, 11, 20}) {
      ObjectCache cache(210'000);  // This holds twenty.
      for (int i = 0; i < kept; ++i) cache.Keep(key(is_pushed, i), object);
      for (int i = 0; i < 100; ++i) cache.Keep(key(!is_pushed, i), object);
      for (int i = 0; i < kept; ++i)
        EXPECT_EQ(cache.Find(key(is_pushed, i)).has_value(), i >= kept - 10);
      for (int i = 0; i < 100; ++i)
        EXPECT_EQ(cache.Find(key(!is_pushed, i)).has_value(), i >= 80 + std::min(kept, 10));
    }
  }
}

TEST_F(ObjectCacheTest, AScanOfLargeBlobsLeavesWhatAPushNeeds) {
  packs_ = std::make_shared<OpenPacks>(OpenPacks::Limits{.cached_object_bytes = 160'000});
  const auto pushed = Open("a");
  ASSERT_TRUE(Takes(*pushed, Versions(0, 1)));
  PackBuilder pack(kSha1);
  std::vector<std::string> blobs;
  for (size_t i = 0; i < 60; ++i)
    pack.Add(ObjectType::kBlob, blobs.emplace_back(i % 2 == 0 ? 9'000 + i : 10'000 + i, 'x'));
  const auto scanned = Open("b");
  Link(*scanned, pack.Pack(), pack.Index());
  const auto reads = [&] { return fs_.CallCount(repotxn::testing::FileOperation::kReadAt); };
  for (const std::string& blob : blobs) {
    EXPECT_EQ(CachedReader(scanned).Read(IdOf(blob), 20'000).value().content, blob);
    const int64_t before = reads();
    EXPECT_EQ(CachedReader(scanned).Read(IdOf(blob), 20'000).value().content, blob);
    EXPECT_EQ(reads() == before, blob.size() < 10'000);
    EXPECT_TRUE(absl::IsOutOfRange(CachedReader(scanned).Read(IdOf(blob), 8'999).status()));
  }
  EXPECT_TRUE(pushed->FindCached(IdOf(Version(0))) && pushed->FindCached(IdOf(Version(1))));
}

TEST_F(ObjectCacheTest, ReadersInAnyOrderGetWhatTheDiskHas) {
  packs_ = std::make_shared<OpenPacks>(OpenPacks::Limits{.cached_object_bytes = 10'000});
  const auto lookup = Open("a");
  Link(*lookup, Versions(0, 99).Pack(), Versions(0, 99).Index());
  repotxn::testing::SeededRandom random(1);
  CachedReader reader(lookup);
  for (int step = 0; step < 500; ++step) {
    const std::string blob = Version(static_cast<int>(random.Below(100)));
    ASSERT_EQ(reader.Info(IdOf(blob)).value(), (ObjectInfo{ObjectType::kBlob, 5}));
    if (step % 3 == 0) continue;
    ASSERT_EQ(step % 3 == 1 ? reader.Read(IdOf(blob), 100).value().content
                            : *lookup->ReadCached(IdOf(blob), 100).value().content,
              blob);
  }
}

TEST_F(ObjectCacheTest, MakesNoObjectPresent) {
  const auto lookup = Open("a");
  PackBuilder tree(kSha1);
  tree.Add(ObjectType::kTree, std::string("100644 f\0", 9) + std::string(IdOf(Version(1)).bytes()));
  const auto expect = [&](const std::shared_ptr<ObjectLookup>& in, bool is_present) {
    EXPECT_EQ(Takes(*in, Versions(2, 2)), is_present);
    EXPECT_EQ(Takes(*in, tree), is_present);
    EXPECT_EQ(CachedReader(in).Read(IdOf(Version(1)), 100).ok(), is_present);
  };
  ASSERT_TRUE(Takes(*lookup, Versions(0, 1)));
  expect(lookup, false);
  Link(*lookup, Versions(0, 1).Pack(), Versions(0, 1).Index());
  expect(lookup, true);
  expect(Open("b"), false);
  is_removed_ = true;
  expect(lookup, false);
  is_removed_ = false;
  ASSERT_TRUE(fs_.Remove(lookup->sets().front()->objects / "pack/pack-1.pack").ok());
  expect(lookup, false);
}

TEST_F(ObjectCacheTest, ServesTheNextPushFromAnyPackButNoOtherReader) {
  const auto lookup = Open("a");
  const auto other = Open("b");
  ASSERT_TRUE(Takes(*lookup, Versions(0, 1)));
  // The objects arrive in another pack, as after a merge. Its damage shows who reads it.
  std::string merged = Versions(0, 2).Pack();
  merged[16] ^= 1;
  for (const auto& each : {lookup, other}) Link(*each, merged, Versions(0, 2).Index());
  PackBuilder next(kSha1);
  next.AddIdDelta(IdOf("vx"), IdOf(Version(1)), repotxn::testing::SmallDelta(5, 0, 1, "x"));
  EXPECT_TRUE(Takes(*lookup, next));
  EXPECT_FALSE(Takes(*other, next));
  EXPECT_TRUE(absl::IsDataLoss(lookup->Read(IdOf(Version(1))).status()));
}

TEST_F(ObjectCacheTest, ReadsTheLongestChainInLinearTime) {
  const PackBuilder chain = Versions(0, kDeltaDepthMax);
  const auto lookup = Open("a");
  Link(*lookup, chain.Pack(), chain.Index());
  const auto reads = [&] { return fs_.CallCount(repotxn::testing::FileOperation::kReadAt); };
  for (int i = 0; i < kDeltaDepthMax; i += 9) {
    ASSERT_OK_AND_ASSIGN(const ObjectInfo info,
                         lookup->Info(IdOf(Version(kDeltaDepthMax - 1 - i))));
    ASSERT_EQ(info, (ObjectInfo{ObjectType::kBlob, 5}));
  }
  EXPECT_LT(reads(), kDeltaDepthMax / 4);
  for (int i = 0; i < kDeltaDepthMax; i += 9) {
    ASSERT_OK_AND_ASSIGN(const CachedObject object, lookup->ReadCached(IdOf(Version(i)), 100));
    ASSERT_EQ(*object.content, Version(i));
    ASSERT_LT(reads(), 3 * kDeltaDepthMax);
  }
  EXPECT_TRUE(absl::IsOutOfRange(lookup->ReadCached(IdOf(Version(0)), 4).status()));
  const ObjectId too_deep = IdOf(Version(kDeltaDepthMax));
  EXPECT_TRUE(absl::IsDataLoss(lookup->Info(too_deep).status()));
  EXPECT_TRUE(absl::IsDataLoss(lookup->ReadCached(too_deep, 100).status()));
}

}  // namespace
}  // namespace repotxn::objects
