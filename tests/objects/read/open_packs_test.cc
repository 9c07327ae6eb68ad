#include "objects/read/open_packs.h"

#include <gtest/gtest.h>

#include <string>

#include "tests/objects/pack_builder.h"
#include "tests/objects/text_file.h"
#include "tests/support/status_matchers.h"

namespace repotxn::objects {
namespace {

using storage::StorePath;
using testing::IsOk;
using testing::PackBuilder;
using testing::TextFile;

std::shared_ptr<const Pack> PackWithIndex(int64_t* index_bytes) {
  PackBuilder builder(ObjectFormat::kSha1);
  builder.Add(ObjectType::kBlob, "content");
  auto index = PackIndex::FromFile(std::make_unique<TextFile>(builder.Index()), "i", ObjectFormat::kSha1);
  auto file = PackFile::FromFile(std::make_unique<TextFile>(builder.Pack()), "p", ObjectFormat::kSha1);
  EXPECT_THAT(index, IsOk());
  EXPECT_THAT(file, IsOk());
  *index_bytes = (*index)->resident_bytes();
  auto pack = Pack::FromParts(*std::move(index), *std::move(file));
  EXPECT_THAT(pack, IsOk());
  return *pack;
}

TEST(OpenPacksTest, MakesRoomByWhatWasUsedLongestAgo) {
  int64_t bytes = 0;
  const auto pack = PackWithIndex(&bytes);
  const StorePath a = StorePath::Literal("a"), b = StorePath::Literal("b"), c = StorePath::Literal("c");
  OpenPacks open({.packs = 2});
  open.Keep(a, pack);
  open.Keep(b, pack);
  ASSERT_NE(open.Find(a), nullptr);

  open.Keep(c, pack);

  EXPECT_NE(open.Find(a), nullptr);
  EXPECT_EQ(open.Find(b), nullptr);
  EXPECT_NE(open.Find(c), nullptr);
}

TEST(OpenPacksTest, BoundsTheMemoryOfIndexesButKeepsTheNewest) {
  int64_t bytes = 0;
  const auto pack = PackWithIndex(&bytes);
  ASSERT_GT(bytes, 0);
  OpenPacks open({.packs = 100, .index_bytes = 3 * bytes});
  for (const char* name : {"a", "b", "c", "d", "d"}) open.Keep(*StorePath::Parse(name), pack);
  EXPECT_EQ(open.size(), 3);
  EXPECT_EQ(open.Find(StorePath::Literal("a")), nullptr);

  OpenPacks tiny({.packs = 100, .index_bytes = 1});
  for (const char* name : {"a", "b"}) tiny.Keep(*StorePath::Parse(name), pack);
  EXPECT_EQ(tiny.size(), 1);
  EXPECT_NE(tiny.Find(StorePath::Literal("b")), nullptr);
}

TEST(OpenPacksTest, StoresShareOneBudgetAndTheLargestGivesWay) {
  int64_t bytes = 0;
  const auto pack = PackWithIndex(&bytes);
  OpenPacks first({.packs = 4, .is_of_process = true}), second({.packs = 4, .is_of_process = true});
  for (const char* name : {"a", "b", "c"}) first.Keep(*StorePath::Parse(name), pack);
  second.Keep(StorePath::Literal("a"), pack);
  EXPECT_EQ(first.size(), 3);

  for (const char* name : {"b", "c", "d"}) second.Keep(*StorePath::Parse(name), pack);

  EXPECT_EQ(first.size(), 2);
  EXPECT_EQ(second.size(), 2);
  EXPECT_EQ(first.Find(StorePath::Literal("a")), nullptr);
  EXPECT_NE(second.Find(StorePath::Literal("d")), nullptr);
}

TEST(OpenPacksTest, HasRoomWithinWhatTheProcessMayOpen) {
  EXPECT_GE(OpenPacks::LimitsOfProcess().packs, OpenPacks::Limits().packs);
}

}  // namespace
}  // namespace repotxn::objects
