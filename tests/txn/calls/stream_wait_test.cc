// A transaction that waits for a stream does not burden other repositories, nor their writers.
#include <filesystem>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "tests/txn/slow_peer_world.h"
#include "txn/activity.h"
#include "txn/calls/object_calls.h"
#include "txn/git_operations.h"
#include "txn/stored_objects.h"

namespace repotxn::testing {
namespace {

enum class StreamKind : uint8_t { kSmallBlob, kLargeBlob, kCommand, kStaging, kInput, kUpload };

class StreamWaitTest : public ::testing::TestWithParam<StreamKind>, protected SlowPeerWorld {
 protected:
  using enum StreamKind;

  StreamWaitTest() {
    // A command must print more than a pipe holds, so that it is still running.
    const size_t large = GetParam() == kLargeBlob ? (4 << 20) + 1 : 2 << 20;
    blob_ = Write(own_, std::string(RunsGit() ? large : 1, 'x'));
    Write(other_, "seen");
    t_ = store().Begin({}).value();
  }
  static bool RunsGit() { return GetParam() >= kLargeBlob && GetParam() <= kStaging; }

  // Runs `meanwhile` in the first callback of the stream.
  absl::Status Stream(std::function<void()> meanwhile) {
    const auto sink = [&](absl::string_view) {
      if (meanwhile) std::exchange(meanwhile, nullptr)();
      return absl::OkStatus();
    };
    const auto source = [&](absl::Span<char>) -> absl::StatusOr<size_t> {
      REPOTXN_RETURN_IF_ERROR(sink(""));
      return size_t{0};
    };
    if (GetParam() <= kLargeBlob) return txn::ReadBlobStream(*t_, own_, blob_, sink);
    if (GetParam() == kUpload) return txn::WriteBlobStream(*t_, own_, source).status();
    txn::GitOptions options;
    options.stages_changes = GetParam() == kStaging;
    options.output = sink;
    if (GetParam() == kInput) options.input = source;
    return txn::RunGit(*t_, own_, {"cat-file", "blob", blob_.ToHex()}, options).status();
  }
  void ExpectSnapshotOfOther() {
    ASSERT_OK_AND_ASSIGN(auto* git, t_->Objects(other_));
    ASSERT_OK_AND_ASSIGN(const ObjectId blob, git->Resolve("t"));
    EXPECT_THAT(git->ReadBlob(blob), IsOkAndHolds("seen"));
    EXPECT_EQ(txn::RunGit(*t_, other_, {"cat-file", "blob", "t"}).value().output, "seen");
  }

  ObjectId blob_;
};

TEST_P(StreamWaitTest, KeepsOfAnotherRepositoryOnlyWhatIsPrunedOrDeleted) {
  EXPECT_OK(Stream([&] {
    for (const RepositoryId& id : {own_, other_}) {
      Write(id, "newer");
      Merge(id);
    }
    EXPECT_EQ(PacksOf(own_), RunsGit() ? 3 : 1);
    EXPECT_EQ(PacksOf(other_), 1);
    ExpectSnapshotOfOther();
    Prune(other_);
    Write(other_, "newest");
    Merge(other_);
    EXPECT_EQ(PacksOf(other_), 2);
    EXPECT_OK(world_.Do([&](auto& t) { return t.DeleteRepository(other_); }));
  }));
  EXPECT_EQ(PacksOf(other_), 2);
  ExpectSnapshotOfOther();
  t_.reset();
  EXPECT_EQ(PacksOf(other_), 1);
}

TEST_P(StreamWaitTest, KeepsWhatWasLeftToAPoolThatItsSnapshotLacks) {
  EXPECT_OK(Stream([&] {
    RepositoryId pool;
    EXPECT_OK(world_.Do([&](txn::Transaction& t) {
      pool = t.CreatePool(other_, Path("pool")).value();
      return absl::OkStatus();
    }));
    Write(other_, "newer");
    Prune(other_);
    Prune(pool);
    EXPECT_EQ(PacksOf(other_), 2);
  }));
  ExpectSnapshotOfOther();
}

TEST_P(StreamWaitTest, ALinkElsewhereMakesItKeepNoMore) {
  EXPECT_OK(Stream([&] {
    const RepositoryId third = world_.Create("third");
    EXPECT_OK(world_.Do([&](auto& t) { return t.CreatePool(third, Path("pool")).status(); }));
    Write(other_, "newer");
    Write(other_, "newest");
    EXPECT_OK(world_.Do([&](auto& t) { return t.RepackObjects(other_, {}).status(); }));
    // One is the cruft pack.
    EXPECT_EQ(PacksOf(other_), 2);
  }));
  ExpectSnapshotOfOther();
}

TEST_P(StreamWaitTest, AnObjectThatWentWithAPurgedPoolIsNotCalledAbsent) {
  const RepositoryId pool = world_.Create("pool");
  ASSERT_OK(world_.Do([&](auto& t) { return t.LinkAlternate(other_, pool); }));
  t_ = store().Begin({}).value();
  ObjectId seen;
  EXPECT_OK(Stream([&] {
    seen = Write(pool, "seen");
    Prune(other_);
    EXPECT_EQ(PacksOf(other_), 0);
    Write(other_, "newer");
    EXPECT_OK(world_.Do([&](auto& t) { return t.UnlinkAlternate(other_, pool); }));
    EXPECT_OK(world_.Do([&](auto& t) { return t.DeleteRepository(pool); }));
    EXPECT_OK(store().PurgeRepository(pool));
  }));
  EXPECT_THAT(t_->Objects(other_).value()->ReadBlob(seen), StatusIs(Code::kAborted));
  EXPECT_THAT(txn::RunGit(*t_, other_, {"cat-file", "blob", "t"}), StatusIs(Code::kAborted));
}

TEST_P(StreamWaitTest, GitCanBeAbortedAfterTheMemoryLimit) {
  const absl::Status status = Stream([&] {
    Overwrite(20);
    EXPECT_EQ(store().activity()->OpenTransactions().size(), RunsGit() ? 1 : 0);
    EXPECT_EQ(store().activity()->Abort(t_->id(), "").ok(), RunsGit());
  });
  EXPECT_EQ(absl::IsCancelled(status), GetParam() == kLargeBlob || GetParam() == kCommand)
      << status;
  EXPECT_THAT(store().activity()->OpenTransactions(), ::testing::IsEmpty());
}

TEST_P(StreamWaitTest, CannotRepackWhatWasMergedMeanwhile) {
  EXPECT_OK(Stream([&] {
    Write(other_, "newer");
    Merge(other_);
    EXPECT_EQ(PacksOf(other_), 1);
  }));
  EXPECT_THAT(t_->RepackObjects(other_, {}), StatusIs(Code::kAborted));
}

TEST_P(StreamWaitTest, GivesWayAtTheMemoryLimit) {
  const absl::Status status = Stream([&] {
    Overwrite(12);
    EXPECT_EQ(store().Metrics().transactions_ended_too_old, 0);
    Overwrite(8);
    EXPECT_EQ(store().Metrics().transactions_ended_too_old, 1);
    EXPECT_LT(store().Metrics().overlay_bytes, 1 << 19);
  });
  EXPECT_EQ(status.code(), GetParam() <= kCommand ? Code::kOk : Code::kAborted) << status;
  EXPECT_THAT(t_->Commit().status, StatusIs(Code::kAborted));
}

TEST_P(StreamWaitTest, GivesWayInsideAnotherCallbackToo) {
  const auto stream = [&] { return Stream([&] { Overwrite(20); }); };
  const absl::Status status = t_->RunOnce("stream", stream);
  if (absl::IsFailedPrecondition(status)) {
    EXPECT_TRUE(GetParam() == kStaging || GetParam() == kUpload) << status;
    return;
  }
  EXPECT_EQ(status.ok(), GetParam() <= kCommand);
  EXPECT_EQ(store().Metrics().transactions_ended_too_old, 1);
  EXPECT_THAT(t_->Commit().status, StatusIs(Code::kAborted));
}

TEST_P(StreamWaitTest, AnAbortDoesNotWaitForThePeer) {
  const absl::Status status = Stream([&] {
    EXPECT_OK(store().activity()->Abort(t_->id(), ""));
    EXPECT_THAT(store().activity()->OpenTransactions(), ::testing::IsEmpty());
  });
  EXPECT_EQ(status.code(), GetParam() == kSmallBlob ? Code::kOk : Code::kCancelled) << status;
  EXPECT_THAT(t_->Commit().status, StatusIs(Code::kCancelled));
}

INSTANTIATE_TEST_SUITE_P(Kinds, StreamWaitTest,
                         ::testing::Values(StreamKind::kSmallBlob, StreamKind::kLargeBlob,
                                           StreamKind::kCommand, StreamKind::kStaging,
                                           StreamKind::kInput, StreamKind::kUpload));

class OldTransactionTest : public ::testing::Test, protected SlowPeerWorld {
 protected:
  bool IsNamed() {
    for (const txn::HealthReason& reason : txn::CheckHealth(store())) {
      if (reason.code == "old_transaction")
        return reason.is_warning && absl::StrContains(reason.message, t_->id().ToHex());
    }
    return false;
  }
};

TEST_F(OldTransactionTest, KeepsWhatTheNextMergeDeletesAheadOfTheBackground) {
  const auto merge = [&](const std::string& content) {
    Write(other_, content);
    EXPECT_OK(
        store().RunHousekeeping(Path("other"), {.tasks = {txn::HousekeepingTask::kMergePacks}}));
  };
  const auto exists = [&](const std::string& file) {
    return !world_.git().Run("find store -path " + file).empty();
  };
  Write(other_, "0");
  world_.WritePacks();
  const std::string first =
      world_.git().Line("find " + GitStore::Directory(other_) + " -name '*.pack'");
  t_ = store().Begin({}).value();
  ASSERT_OK(t_->OpenWriteSnapshot({other_}, {}));
  Write(other_, "1");
  Merge(other_);
  merge("2");
  EXPECT_TRUE(exists(first));
  t_.reset();
  merge("3");
  EXPECT_FALSE(exists(first));

  // A pack of the same name comes back while the row of the old one is still there.
  Prune(other_);
  const ObjectId blob = Write(other_, "0");
  EXPECT_EQ(PacksOf(other_), 2);
  EXPECT_TRUE(exists(first));
  EXPECT_EQ(store().Metrics().packs_condemned, 0);
  EXPECT_THAT(store().Begin({}).value()->Objects(other_).value()->ReadBlob(blob),
              IsOkAndHolds("0"));
}

TEST_F(OldTransactionTest, IsNamedFromAHundredPacksOn) {
  const auto idle = store().Begin({}).value();
  t_ = store().Begin({}).value();
  clock_.Advance(absl::Seconds(5));
  const auto sink = [&](absl::string_view) {
    for (int i = 0; i < 98; ++i) Write(other_, absl::StrCat(i));
    Merge(other_);
    EXPECT_FALSE(IsNamed());
    Write(other_, "last");
    Merge(other_);
    EXPECT_TRUE(IsNamed());
    return absl::OkStatus();
  };
  EXPECT_OK(txn::RunGit(*t_, other_, {"version"}, {.output = sink}));
}

TEST_F(OldTransactionTest, IsNamedForThePacksOfItsWriteSnapshot) {
  const auto idle = store().Begin({}).value();
  clock_.Advance(absl::Seconds(1));
  t_ = store().Begin({}).value();
  ASSERT_OK(t_->OpenWriteSnapshot({other_}, {}));
  clock_.Advance(absl::Seconds(5));
  for (int i = 0; i < 98; ++i) Write(other_, absl::StrCat(i));
  Merge(other_);
  EXPECT_FALSE(IsNamed());
  Write(other_, "last");
  Merge(other_);
  EXPECT_TRUE(IsNamed());
  // This hold of the older transaction keeps none of those packs.
  const auto staging = store().StageObjects(idle->id(), Path("other"), world_.format()).value();
  EXPECT_TRUE(IsNamed());
}

TEST_F(OldTransactionTest, ADownloadKeepsNothingOfAnotherRepository) {
  const ObjectId blob = Write(own_, std::string((4 << 20) + 1, 'x'));
  Write(other_, "secret");
  txn::BeginOptions read_only;
  read_only.access = txn::Access::kReadOnly;
  t_ = store().Begin(read_only).value();
  Write(other_, "newer");
  Prune(other_);
  EXPECT_EQ(PacksOf(other_), 2);
  ASSERT_OK(txn::EndWithNextStream(*t_, own_));
  int packs = 0;
  EXPECT_OK(txn::ReadBlobStream(*t_, own_, blob, [&](absl::string_view) {
    if (packs == 0) packs = PacksOf(other_);
    return absl::OkStatus();
  }));
  EXPECT_EQ(packs, 1);
}

TEST_F(OldTransactionTest, OnlyACommandThatVisitsAllPacksKeepsThoseReplacedBeforeIt) {
  for (const char* content : {"dangling", "tagged"}) Write(own_, content);
  Merge(own_);
  t_ = store().Begin({}).value();
  int packs = 0;
  const auto count = [&](absl::string_view) {
    packs = PacksOf(own_);
    return absl::OkStatus();
  };
  EXPECT_OK(txn::RunGit(*t_, own_, {"fsck"}, {.output = count}));
  EXPECT_EQ(packs, 3);
  EXPECT_OK(txn::RunGit(*t_, own_, {"show-ref"}, {.output = count}));
  EXPECT_EQ(packs, 1);
}

TEST_F(OldTransactionTest, LooseRefsArePackedOnceSnapshotsHaveCostAsMuch) {
  const auto tip = refs::RefValue::Object(Write(own_, "x"));
  const auto create = [&](const std::string& prefix, int count) {
    EXPECT_OK(world_.Do([&](txn::Transaction& t) -> absl::Status {
      for (int i = 0; i < count; ++i)
        REPOTXN_RETURN_IF_ERROR(
            t.UpdateRef(own_, {.name = Ref(absl::StrCat("refs/tags/", prefix, i)), .value = tip}));
      return absl::OkStatus();
    }));
  };
  // A little over 2 MiB of packed refs tolerate 32 loose ones, and are worth 512 links.
  create(std::string(240, 'n'), 7000);
  ASSERT_OK(store().RunHousekeeping(Path("own"), {.tasks = {txn::HousekeepingTask::kPackRefs}}));
  ASSERT_OK(store().Checkpoint());
  for (int i = 0; i < 32; ++i) create(absl::StrCat("loose", i), 1);
  const int64_t before = store().Metrics().ref_packings;
  for (int calls = 1; calls <= 20; ++calls) {
    // A command that only reads would reuse the links of the last one.
    ASSERT_OK(
        txn::RunGit(*store().Begin({}).value(), own_, {"version"}, {.discards_changes = true}));
    ASSERT_OK(store().RunBackgroundWork());
    EXPECT_EQ(store().Metrics().ref_packings - before, calls < 16 ? 0 : 1) << calls;
  }
}

TEST_F(OldTransactionTest, AKeptViewOutlastsNeitherItsPackNorItsSnapshot) {
  const ObjectId secret = Write(own_, "secret");
  txn::BeginOptions read_only;
  read_only.access = txn::Access::kReadOnly;
  t_ = store().Begin(read_only).value();
  ASSERT_OK_AND_ASSIGN(auto* const git, t_->Objects(own_));
  EXPECT_OK(git->ReadBlob(secret));
  const ObjectId newer = Write(own_, "newer");
  Merge(own_);
  EXPECT_EQ(PacksOf(own_), 1);
  EXPECT_EQ(world_.git().Run(
                absl::StrCat("ls -l /proc/", getpid(), "/fd 2>&1 | grep 'pack (deleted)' || true")),
            "");
  EXPECT_OK(git->ReadBlob(secret));
  Prune(own_);
  EXPECT_OK(git->ReadBlob(secret));
  ASSERT_OK(t_->Extend());
  EXPECT_THAT(git->ReadBlob(secret), StatusIs(Code::kNotFound));
  EXPECT_OK(git->ReadBlob(newer));
  ASSERT_OK(world_.Do([&](auto& t) { return t.DeleteRepository(own_); }));
  ASSERT_OK(store().PurgeRepository(own_));
  EXPECT_THAT(git->ReadBlob(newer), StatusIs(Code::kAborted));
}

TEST_F(OldTransactionTest, AMissOpensNoPackAgain) {
  for (int i = 0; i < 30; ++i) Write(own_, absl::StrCat(i));
  t_ = store().Begin({}).value();
  const ObjectId absent = Write(other_, "absent");
  const auto descriptors = [] {
    return std::distance(std::filesystem::directory_iterator("/proc/self/fd"), {});
  };
  ASSERT_THAT(t_->ObjectExists(own_, absent), IsOkAndHolds(false));
  const auto before = descriptors();
  const auto miss = [&](txn::ObjectView& view) {
    auto info = view.Info(absent);
    EXPECT_EQ(descriptors(), before);
    return info;
  };
  EXPECT_THAT(txn::WithView(txn::ActiveTransaction::Of(*t_), own_, miss),
              StatusIs(Code::kNotFound));
  EXPECT_EQ(descriptors(), before);
}

TEST_F(OldTransactionTest, IsNamedForItsMemoryOnceItIsOld) {
  t_ = store().Begin({}).value();
  Overwrite(6);
  clock_.Advance(absl::Seconds(4));
  EXPECT_FALSE(IsNamed());
  clock_.Advance(absl::Seconds(1));
  EXPECT_TRUE(IsNamed());
}

}  // namespace
}  // namespace repotxn::testing
