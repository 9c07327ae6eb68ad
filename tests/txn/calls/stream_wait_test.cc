// A transaction that waits for a stream does not burden other repositories, nor their writers.
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "tests/txn/git_store.h"
#include "txn/activity.h"
#include "txn/git_operations.h"

namespace repotxn::testing {
namespace {

enum class StreamKind : uint8_t { kSmallBlob, kLargeBlob, kCommand, kStaging, kInput, kUpload };

class SlowPeerWorld {
 protected:
  using Code = absl::StatusCode;

  SlowPeerWorld() {
    txn::StoreOptions options = GitStore::Options();
    options.old_versions_bytes_max = 1 << 20;
    world_.Close();
    disk_ = storage::OpenPosixFileSystem(world_.git().path() + "/store").value();
    world_.OpenOn(disk_.get(), &clock_, options);
    own_ = world_.Create("own");
    other_ = world_.Create("other");
  }

  txn::Store& store() { return world_.store(); }
  ObjectId Write(const RepositoryId& id, const std::string& content) {
    ObjectId blob;
    EXPECT_OK(world_.Do([&](txn::Transaction& t) {
      blob = t.Objects(id).value()->WriteBlob(content).value();
      return t.UpdateRef(id, {.name = Ref("refs/tags/t"), .value = refs::RefValue::Object(blob)});
    }));
    return blob;
  }
  void Merge(const RepositoryId& id) {
    EXPECT_OK(world_.Do([&](auto& t) { return t.MergePacks(id, {.all = true}).status(); }));
  }
  void Prune(const RepositoryId& id) {
    const txn::RepackOptions all{.expire_before = absl::InfiniteFuture()};
    EXPECT_OK(world_.Do([&](auto& t) { return t.RepackObjects(id, all).status(); }));
  }
  // Each keeps 64 KiB for an older snapshot.
  void Overwrite(int times) {
    for (int i = 0; i < times; ++i) {
      const std::string value = absl::StrCat(i, std::string(64 << 10, 'v'));
      EXPECT_OK(world_.Do([&](auto& t) { return t.PutKey(txn::KeySpace::OfStore(), "k", value); }));
      EXPECT_OK(store().RunBackgroundWork());
    }
  }
  int PacksOf(const RepositoryId& id) {
    EXPECT_OK(store().RunBackgroundWork());
    return std::stoi(
        world_.git().Line("find " + GitStore::Directory(id) + " -name '*.pack' | wc -l"));
  }

  ScriptedClock clock_;
  std::unique_ptr<storage::FileSystem> disk_;
  GitStore world_{ObjectFormat::kSha256};
  RepositoryId own_, other_;
  std::unique_ptr<txn::Transaction> t_;
};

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

TEST_P(StreamWaitTest, InsideAnotherCallItKeepsTheSnapshotButLosesGit) {
  absl::Status status;
  const auto stream = [&] {
    status = Stream([&] { Overwrite(20); });
    EXPECT_EQ(store().Metrics().transactions_ended_too_old, 0);
    return absl::OkStatus();
  };
  EXPECT_OK(t_->RunOnce("stream", stream));
  EXPECT_EQ(status.ok(), GetParam() == kSmallBlob || GetParam() == kUpload) << status;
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
  const std::string first =
      world_.git().Line("find " + GitStore::Directory(other_) + " -name '*.pack'");
  t_ = store().Begin({}).value();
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

TEST_F(OldTransactionTest, FromAThousandRefsOnItKeepsOnlyThePacksOfItsRepository) {
  const auto tip = refs::RefValue::Object(Write(own_, "seen"));
  Write(other_, "seen");
  t_ = store().Begin({}).value();
  const auto update = [&](int n) {
    return t_->UpdateRef(own_, {.name = Ref(absl::StrCat("refs/tags/", n)), .value = tip});
  };
  for (int n = 1; n < 1000; ++n) ASSERT_OK(update(n));
  for (const RepositoryId& id : {own_, other_}) {
    Write(id, "newer");
    Merge(id);
    EXPECT_EQ(PacksOf(id), 3);
  }
  ASSERT_OK(update(1000));
  EXPECT_EQ(PacksOf(own_), 3);
  EXPECT_EQ(PacksOf(other_), 1);

  Prune(other_);
  EXPECT_EQ(PacksOf(other_), 2);
  EXPECT_EQ(txn::RunGit(*t_, other_, {"cat-file", "blob", "t"}).value().output, "seen");
  // A forgotten transaction holds nothing once its lease has ended.
  clock_.Advance(absl::Hours(1));
  EXPECT_OK(store().RunBackgroundWork());
  EXPECT_EQ(PacksOf(own_), 1);
}

TEST_F(OldTransactionTest, IsNamedFromAHundredPacksOn) {
  t_ = store().Begin({}).value();
  clock_.Advance(absl::Seconds(5));
  for (int i = 0; i < 98; ++i) Write(other_, absl::StrCat(i));
  Merge(other_);
  EXPECT_FALSE(IsNamed());
  Write(other_, "last");
  Merge(other_);
  EXPECT_TRUE(IsNamed());
}

TEST_F(OldTransactionTest, AStreamIsNotBlamedForAnIdleOne) {
  const ObjectId blob = Write(own_, "streamed");
  t_ = store().Begin({}).value();
  Write(other_, "between");
  const auto streaming = store().Begin({}).value();
  clock_.Advance(absl::Seconds(5));
  const auto merge = [&](int packs) {
    for (int i = 0; i < packs; ++i) Write(other_, absl::StrCat(packs, " ", i));
    Merge(other_);
    return store().RunBackgroundWork();
  };
  EXPECT_OK(txn::ReadBlobStream(*streaming, own_, blob, [&](absl::string_view) {
    EXPECT_OK(txn::ReadBlobStream(*t_, own_, blob, [&](absl::string_view) { return merge(1); }));
    EXPECT_OK(merge(100));
    EXPECT_TRUE(IsNamed());
    return absl::OkStatus();
  }));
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
