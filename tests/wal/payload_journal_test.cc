#include "wal/log/payload_journal.h"

#include <memory>
#include <string>
#include <vector>

#include "storage/posix_file_system.h"
#include "storage/status_macros.h"
#include "tests/support/staged_payload.h"
#include "tests/wal/wal_fixtures.h"
#include "wal/log/payload_store.h"

namespace repotxn::wal {
namespace {

class PayloadJournalTest : public ::testing::Test {
 protected:
  PayloadJournalTest() {
    store_.set_journal(std::make_shared<PayloadJournal>(&fs_, store_.root(), [] { return true; }));
    EXPECT_OK(store_.Initialize());
  }

  storage::StorePath File(uint64_t number) { return store_.path(IdOf<TransactionId>(number), 0); }
  std::unique_ptr<StagedPayload> Seal(uint64_t number, const std::string& content) {
    auto staged = ::repotxn::testing::CreatePayload(store_, IdOf<TransactionId>(number)).value();
    EXPECT_OK(staged->AddBytes(content));
    EXPECT_OK(staged->Seal());
    return staged;
  }
  std::string Recovered(MemoryFileSystem& disk, uint64_t number) {
    EXPECT_OK(ReplayPayloadJournal(disk, store_.root()));
    return storage::ReadFile(*disk.CrashClone({}), File(number)).value_or("absent");
  }
  std::string AfterPowerCut(uint64_t number) { return Recovered(*memory_.CrashClone({}), number); }
  absl::Status Checkpoint() {
    return store_.journal()->Checkpoint([this] { return fs_.SyncAll(); });
  }
  void FailNext(FileOperation operation, const std::string& prefix = "payload/journal") {
    fs_.AddRule({.operation = operation,
                 .path_prefix = prefix,
                 .status = absl::UnavailableError("injected"),
                 .partial_bytes = 7,
                 .later_syncs_lie = true});
  }

  MemoryFileSystem memory_;
  FaultFileSystem fs_{&memory_};
  PayloadStore store_{&fs_};
};

TEST_F(PayloadJournalTest, FailureEndsItsGroupForGoodAndNoOther) {
  uint64_t number = 0;
  for (const FileOperation operation : {FileOperation::kSync, FileOperation::kAppend}) {
    ASSERT_OK(Seal(++number, "before")->AwaitJournal());
    const auto first = Seal(++number, "a"), second = Seal(++number, "b");
    FailNext(operation);

    EXPECT_FALSE(first->AwaitJournal().ok());
    ASSERT_OK(Seal(++number, "after")->AwaitJournal());

    EXPECT_FALSE(first->AwaitJournal().ok());
    EXPECT_FALSE(second->AwaitJournal().ok());
    EXPECT_EQ(AfterPowerCut(number - 3), "before");
    EXPECT_EQ(AfterPowerCut(number), "after");
  }
}

TEST_F(PayloadJournalTest, FailedSyncOfTheDirectoryIsFinal) {
  FailNext(FileOperation::kSyncDirectory, "payload");

  EXPECT_FALSE(Seal(1, "a")->AwaitJournal().ok());
  EXPECT_FALSE(Seal(2, "b")->AwaitJournal().ok());
}

TEST_F(PayloadJournalTest, CheckpointDeletesOnlyWhatItHasSynced) {
  ASSERT_OK(Seal(1, "old")->AwaitJournal());
  EXPECT_FALSE(store_.journal()->Checkpoint([] { return absl::UnavailableError("sync"); }).ok());
  EXPECT_EQ(AfterPowerCut(1), "old");

  ASSERT_OK(store_.journal()->Checkpoint([&] {
    REPOTXN_RETURN_IF_ERROR(fs_.SyncAll());
    return Seal(2, "new")->AwaitJournal();
  }));

  EXPECT_EQ(AfterPowerCut(1), "old");
  EXPECT_EQ(AfterPowerCut(2), "new");
  ASSERT_OK(Checkpoint());
  EXPECT_EQ(store_.journal()->bytes(), 0);
  EXPECT_EQ(memory_.List(store_.root())->size(), 2U);
}

TEST_F(PayloadJournalTest, DiscardedPayloadNeitherReturnsNorReplacesItsRetry) {
  const std::string large(kJournaledPayloadBytesMax + 1, 'x');
  const auto first = Seal(1, "a"), second = Seal(2, "b");
  ASSERT_OK(second->AwaitJournal());
  ASSERT_OK(first->Discard());
  FailNext(FileOperation::kAppend);
  ASSERT_OK(second->Discard());

  ASSERT_OK(Seal(2, large)->AwaitJournal());

  EXPECT_EQ(AfterPowerCut(1), "absent");
  EXPECT_TRUE(AfterPowerCut(2) == large);
}

TEST_F(PayloadJournalTest, RecoveryRepairsLinksToATornFileButNotToAnother) {
  ASSERT_OK(Seal(1, "content")->AwaitJournal());
  const auto link = storage::StorePath::Literal("pack");
  for (const std::string& left : {std::string("c\0n", 3), std::string("other")}) {
    const auto disk = memory_.CrashClone({CrashSurvival::kEverything});
    ASSERT_OK(disk->Remove(File(1)));
    ASSERT_OK(storage::WriteFile(*disk, link, left, kPayloadPermissions));
    ASSERT_OK(disk->Link(link, File(1)));

    EXPECT_EQ(Recovered(*disk, 1), "content");

    EXPECT_EQ(*storage::ReadFile(*disk, link), left == "other" ? left : "content");
  }
}

TEST_F(PayloadJournalTest, SurvivesAPowerCutAtEachStepOfACheckpointOrRecovery) {
  const std::string content(5000, 'n');
  ASSERT_OK(Seal(1, "first attempt")->AwaitJournal());
  FailNext(FileOperation::kAppend);  // The retry goes into a second journal file.
  ASSERT_OK(store_.Remove(IdOf<TransactionId>(1)));
  ASSERT_OK(Seal(1, content)->AwaitJournal());
  const auto crashed = memory_.CrashClone({});
  std::vector<std::unique_ptr<MemoryFileSystem>> disks;
  for (MemoryFileSystem* const disk : {&memory_, crashed.get()}) {
    disk->SetMutationHook([&disks, disk](int64_t, absl::string_view, const storage::StorePath&) {
      for (int i = 0; i < 8; ++i)
        disks.push_back(disk->CrashClone({CrashSurvival::kRandom, disks.size()}));
    });
  }

  ASSERT_OK(Checkpoint());
  ASSERT_OK(ReplayPayloadJournal(*crashed, store_.root()));

  for (const auto& disk : disks) EXPECT_TRUE(Recovered(*disk, 1) == content);
}

// The sample has a replaced file, an empty one, a revoked one and a torn tail.
TEST_F(PayloadJournalTest, ReplaysTheStoredSample) {
  const auto samples = storage::OpenPosixFileSystem(REPOTXN_SOURCE_DIR "/tests/released").value();
  const auto sample =
      storage::ReadFile(*samples, storage::StorePath::Literal("payload-6/journal-1"));
  ASSERT_OK(storage::WriteFile(memory_, store_.root() / "journal-1", sample.value()));

  ASSERT_OK(ReplayPayloadJournal(memory_, store_.root()));

  std::vector<std::string> files(4);
  const TransactionId id = *TransactionId::FromBytes("0123456789abcdef");
  for (uint32_t index = 0; index < files.size(); ++index)
    files[index] = storage::ReadFile(memory_, store_.path(id, index)).value_or("absent");
  EXPECT_THAT(files, ::testing::ElementsAre("second", "", "absent", "absent"));
}

}  // namespace
}  // namespace repotxn::wal
