// A temporary file that cannot be removed at once is removed by the background work.
#include <cerrno>
#include <memory>

#include "absl/functional/function_ref.h"
#include "gtest/gtest.h"
#include "storage/base/errno_status.h"
#include "tests/services/cache/cached_store.h"
#include "tests/support/fault_file_system.h"
#include "txn/format/layout.h"

namespace repotxn::testing {
namespace {

class TemporaryFilesTest : public ::testing::Test {
 protected:
  void TearDown() override { world_.Drop(); }

  txn::Store& store() { return world_.store(); }
  absl::Status Open(const txn::StoreOptions& options) { return world_.OpenOn(&faults_, options); }

  // `work` can neither rename its temporary file into place nor remove it.
  void ExpectRemovedAfterAFault(absl::FunctionRef<absl::Status()> work) {
    using enum FileOperation;
    for (const FileOperation operation : {kRename, kRemove, kRemoveDirectory}) {
      faults_.AddRule({.operation = operation,
                       .status = storage::ErrnoStatus(EIO, "injected"),
                       .is_sticky = true});
    }
    EXPECT_FALSE(work().ok());
    faults_.ClearRules();
    EXPECT_FALSE(world_.fs().List(txn::layout::Staging()).value().empty());
    EXPECT_OK(store().RunBackgroundWork());
    ASSERT_OK_AND_ASSIGN(const auto left, world_.fs().List(txn::layout::Staging()));
    EXPECT_TRUE(left.empty()) << left.front().name;
    EXPECT_OK(work());
  }

 private:
  World world_;
  FaultFileSystem faults_{&world_.fs()};
};

TEST_F(TemporaryFilesTest, OfAWaitingPack) {
  ASSERT_OK(Open(World::Options()));
  AddTaggedBlob(store(), "a", "one");
  ASSERT_OK(store().Materialize());
  AddTaggedBlob(store(), "a", "two");
  ASSERT_EQ(store().Metrics().waiting_packs, 1);
  ExpectRemovedAfterAFault([&] { return store().KeepFilesOf(Path("a")).status(); });
}

TEST_F(TemporaryFilesTest, OfAnEviction) {
  ASSERT_OK(Open(WithBucket(World::Options(), std::make_shared<MemoryBucket>())));
  AddTaggedBlob(store(), "a", "one");
  ASSERT_OK(store().cache()->Upload({}));
  ASSERT_OK(store().Checkpoint());
  ExpectRemovedAfterAFault([&] { return store().cache()->Evict(Path("a")).status(); });
}

TEST_F(TemporaryFilesTest, OfUnadopt) {
  ASSERT_OK(Open(World::Options()));
  const RepositoryId id = AddTaggedBlob(store(), "a", "one");
  ASSERT_OK(store().Checkpoint());
  ExpectRemovedAfterAFault([&] { return store().Unadopt(id, "out.git"); });
}

}  // namespace
}  // namespace repotxn::testing
