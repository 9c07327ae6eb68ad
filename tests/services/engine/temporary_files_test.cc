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

  size_t TemporaryFiles() { return world_.fs().List(txn::layout::Staging()).value().size(); }

  // `work` can neither rename its temporary file into place nor remove it.
  void FailWithALeftover(absl::FunctionRef<absl::Status()> work) {
    using enum FileOperation;
    for (const FileOperation operation : {kRename, kRemove, kRemoveDirectory}) {
      faults_.AddRule({.operation = operation,
                       .status = storage::ErrnoStatus(EIO, "injected"),
                       .is_sticky = true});
    }
    EXPECT_FALSE(work().ok());
    faults_.ClearRules();
    EXPECT_EQ(TemporaryFiles(), 1u);
  }

  void ExpectRemovedAfterAFault(absl::FunctionRef<absl::Status()> work) {
    FailWithALeftover(work);
    EXPECT_OK(store().RunBackgroundWork());
    EXPECT_EQ(TemporaryFiles(), 0u);
    EXPECT_OK(work());
  }

  void OpenWithAWaitingPack() {
    ASSERT_OK(Open(World::Options()));
    AddTaggedBlob(store(), "a", "one");
    ASSERT_OK(store().Materialize());
    AddTaggedBlob(store(), "a", "two");
    ASSERT_EQ(store().Metrics().waiting_packs, 1);
  }
  absl::Status WritePacks() { return store().KeepFilesOf(Path("a")).status(); }

 private:
  World world_;
  FaultFileSystem faults_{&world_.fs()};
};

TEST_F(TemporaryFilesTest, OfAWaitingPackDoNotPileUp) {
  OpenWithAWaitingPack();
  for (int attempt = 0; attempt < 3; ++attempt) FailWithALeftover([&] { return WritePacks(); });
  ExpectRemovedAfterAFault([&] { return WritePacks(); });
}

TEST_F(TemporaryFilesTest, OfAWaitingPackThatIsNeverWritten) {
  OpenWithAWaitingPack();
  FailWithALeftover([&] { return WritePacks(); });
  PurgeAtPath(store(), "a");
  EXPECT_OK(store().RunBackgroundWork());
  EXPECT_EQ(TemporaryFiles(), 0u);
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
