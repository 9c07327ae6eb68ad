#include "services/expunge/file_search.h"

#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/support/memory_file_system.h"
#include "tests/support/status_matchers.h"

namespace repotxn::txn::expunge {
namespace {

TEST(FileSearchTest, APackWithoutItsIndexCountsOnlyIfItStays) {
  repotxn::testing::MemoryFileSystem fs;
  const storage::StorePath directory = storage::StorePath::Literal("objects");
  const storage::StorePath leaving = directory / "pack/a.pack", staying = directory / "pack/b.pack";
  ASSERT_OK(storage::MakeDirectories(fs, leaving.Parent()));
  for (const auto& pack : {leaving, staying}) ASSERT_OK(storage::WriteFile(fs, pack, "PACK"));
  const std::vector<ObjectId> ids = {ObjectId::FromHex(std::string(40, '1')).value()};
  FileSearch search(&fs, &ids, [&] { return storage::RemoveTree(fs, leaving); });

  EXPECT_THAT(search.InObjects(directory).value(), ::testing::ElementsAre(staying));
}

}  // namespace
}  // namespace repotxn::txn::expunge
