#include "wal/log/payload_store.h"

#include <string>
#include <vector>

#include "storage/base/checksum.h"
#include "tests/support/staged_payload.h"
#include "tests/wal/wal_fixtures.h"

namespace repotxn::wal {
namespace {

using storage::StorePath;

FaultRule FaultOnSync(FileOperation operation) {
  FaultRule rule;
  rule.operation = operation;
  rule.status = absl::UnavailableError("injected");
  return rule;
}

// Goal: what Seal() returned OK for is there after a power cut, content and name; what it did not
// is nobody's loss.
class PayloadStoreTest : public ::testing::Test {
 protected:
  PayloadStoreTest() : fs_(&memory_), store_(&fs_) {}
  void SetUp() override { ASSERT_OK(store_.Initialize()); }

  MemoryFileSystem memory_;
  FaultFileSystem fs_;
  PayloadStore store_;
  const TransactionId id_ = IdOf<TransactionId>(1);
};

// WAL-07, LOG-16, LOG-17
TEST_F(PayloadStoreTest, DescribesWhatItWroteAndLinked) {
  ASSERT_OK(storage::WriteFile(memory_, StorePath::Literal("pack"), "PACK content"));
  ASSERT_OK_AND_ASSIGN(const auto staged, ::repotxn::testing::CreatePayload(store_, id_));

  ASSERT_OK_AND_ASSIGN(const PayloadFile bytes, staged->AddBytes("hello"));
  ASSERT_OK_AND_ASSIGN(const PayloadFile linked, staged->AddLinked(StorePath::Literal("pack")));
  ASSERT_OK(staged->Seal());

  EXPECT_EQ(bytes, (PayloadFile{0, 5, storage::Sha256("hello")}));
  EXPECT_EQ(linked, (PayloadFile{1, 12, storage::Sha256("PACK content")}));
  EXPECT_EQ(staged->files(), (std::vector<PayloadFile>{bytes, linked}));
  EXPECT_THAT(store_.Read(id_, linked), testing::IsOkAndHolds(std::string("PACK content")));
  EXPECT_OK(store_.Read(id_, bytes));
}

// Field case C015: content and names are durable before the entry that names them may be committed.
TEST_F(PayloadStoreTest, SealedFilesSurviveAPowerCut) {
  ASSERT_OK_AND_ASSIGN(const auto staged, ::repotxn::testing::CreatePayload(store_, id_));
  ASSERT_OK_AND_ASSIGN(const PayloadFile file, staged->AddBytes(View(std::string(5'000, 'x'))));
  ASSERT_OK(staged->Seal());

  for (uint64_t seed = 0; seed < 8; ++seed) {
    const auto after =
        memory_.CrashClone({seed == 0 ? CrashSurvival::kNothing : CrashSurvival::kRandom, seed});
    PayloadStore reopened(after.get());
    EXPECT_OK(reopened.Read(id_, file)) << seed;
  }
}

// Field case C017.
TEST_F(PayloadStoreTest, NoFailedSyncOfStagingIsTakenForSuccess) {
  for (const FileOperation operation : {FileOperation::kSyncFile, FileOperation::kSyncDirectory}) {
    ASSERT_OK_AND_ASSIGN(const auto staged, ::repotxn::testing::CreatePayload(store_, id_));
    ASSERT_OK(staged->AddBytes("content"));
    fs_.AddRule(FaultOnSync(operation));

    EXPECT_THAT(staged->Seal(), StatusIs(absl::StatusCode::kUnavailable));

    // Final: a second sync would not be believed.
    EXPECT_THAT(staged->Seal(), StatusIs(absl::StatusCode::kFailedPrecondition));
    EXPECT_THAT(staged->AddBytes("more"), StatusIs(absl::StatusCode::kFailedPrecondition));
    fs_.ClearRules();
    EXPECT_OK(staged->Discard());
  }
}

TEST_F(PayloadStoreTest, DiscardLeavesNothing) {
  const std::string before = memory_.DumpTree();
  ASSERT_OK_AND_ASSIGN(const auto staged, ::repotxn::testing::CreatePayload(store_, id_));
  ASSERT_OK(staged->AddBytes("a"));
  EXPECT_THAT(::repotxn::testing::CreatePayload(store_, id_), StatusIs(absl::StatusCode::kAlreadyExists));

  EXPECT_OK(staged->Discard());
  EXPECT_OK(staged->Discard());

  EXPECT_EQ(memory_.DumpTree(), before);
}

// WAL-01
TEST_F(PayloadStoreTest, ListsTransactionsAndIgnoresOtherNames) {
  ASSERT_OK(::repotxn::testing::CreatePayload(store_, IdOf<TransactionId>(2)));
  ASSERT_OK(::repotxn::testing::CreatePayload(store_, id_));
  ASSERT_OK(memory_.MakeDirectory(StorePath::Literal("payload/poisoned")));

  EXPECT_THAT(store_.List(),
              testing::IsOkAndHolds(std::vector<TransactionId>{id_, IdOf<TransactionId>(2)}));
  EXPECT_OK(store_.Remove(id_));
  EXPECT_OK(store_.Remove(id_));
  EXPECT_THAT(store_.List(),
              testing::IsOkAndHolds(std::vector<TransactionId>{IdOf<TransactionId>(2)}));
}

TEST_F(PayloadStoreTest, NoticesDamagedAndMissingFiles) {
  ASSERT_OK_AND_ASSIGN(const auto staged, ::repotxn::testing::CreatePayload(store_, id_));
  ASSERT_OK_AND_ASSIGN(const PayloadFile file, staged->AddBytes("0123456789"));
  ASSERT_OK(memory_.FlipBit(store_.path(id_, 0), 4, 2));

  EXPECT_THAT(store_.Read(id_, file), StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_THAT(store_.Read(id_, PayloadFile{7, 1, file.sha256}),
              StatusIs(absl::StatusCode::kNotFound));
}

TEST_F(PayloadStoreTest, SmallFilesTravelInTheEntryAndAreNotSynced) {
  PayloadStore store(&fs_, StorePath::Literal("payload"), /*inline_bytes_max=*/10);
  ASSERT_OK(storage::WriteFile(memory_, StorePath::Literal("pack"), "PACK"));
  ASSERT_OK(storage::WriteFile(memory_, StorePath::Literal("index"), "012345"));
  ASSERT_OK_AND_ASSIGN(const auto staged, ::repotxn::testing::CreatePayload(store, id_));
  const int64_t syncs = fs_.CallCount(FileOperation::kSyncFile), of_directories = fs_.CallCount(FileOperation::kSyncDirectory);
  ASSERT_OK_AND_ASSIGN(const PayloadFile linked, staged->AddLinked(StorePath::Literal("pack")));
  ASSERT_OK_AND_ASSIGN(const PayloadFile index, staged->AddLinked(StorePath::Literal("index")));

  ASSERT_OK(staged->Seal());

  EXPECT_EQ(linked.inline_bytes, "PACK");
  EXPECT_EQ(index.inline_bytes, "012345");
  EXPECT_OK(store.Read(id_, linked));
  EXPECT_EQ(fs_.CallCount(FileOperation::kSyncFile), syncs);
  EXPECT_EQ(fs_.CallCount(FileOperation::kSyncDirectory), of_directories);
  // There is no more room: this one is synced.
  ASSERT_OK_AND_ASSIGN(const PayloadFile large, staged->AddLinked(StorePath::Literal("pack")));
  ASSERT_OK(staged->Seal());
  EXPECT_FALSE(large.is_inline());
  EXPECT_EQ(fs_.CallCount(FileOperation::kSyncFile), syncs + 1);
}

TEST_F(PayloadStoreTest, RestoresASmallFileAsAnotherThanTheOneThatACrashLeft) {
  PayloadStore store(&fs_, StorePath::Literal("payload"), /*inline_bytes_max=*/10);
  ASSERT_OK_AND_ASSIGN(const auto staged, ::repotxn::testing::CreatePayload(store, id_));
  const StorePath other_name = StorePath::Literal("other");
  ASSERT_OK(storage::WriteFile(memory_, other_name, "012345"));
  ASSERT_OK_AND_ASSIGN(const PayloadFile file, staged->AddLinked(other_name));
  ASSERT_OK(memory_.FlipBit(store.path(id_, 0), 4, 2));

  ASSERT_OK(store.Restore(id_, file));

  EXPECT_OK(store.Read(id_, file));
  EXPECT_NE(memory_.Stat(other_name)->inode, memory_.Stat(store.path(id_, 0))->inode);
  ASSERT_OK(store.Remove(id_));
  ASSERT_OK(store.Restore(id_, file));
  EXPECT_OK(store.Read(id_, file));
}

TEST_F(PayloadStoreTest, NothingStagedNeedsNoSync) {
  ASSERT_OK_AND_ASSIGN(const auto staged, ::repotxn::testing::CreatePayload(store_, id_));
  const int64_t syncs = fs_.CallCount(FileOperation::kSyncDirectory);

  ASSERT_OK(staged->Seal());

  EXPECT_EQ(fs_.CallCount(FileOperation::kSyncDirectory), syncs);
}

}  // namespace
}  // namespace repotxn::wal
