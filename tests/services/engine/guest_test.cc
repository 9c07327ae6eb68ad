// A store in somebody else's process: its Git children, its handles, exceptions, fork() and exit().
#include <fcntl.h>
#include <sys/personality.h>
#include <sys/stat.h>

#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <stdexcept>
#include <thread>

#include "objects/git_stream.h"
#include "tests/runner/labels.h"
#include "tests/support/in_fork.h"
#include "tests/support/temp_directory.h"
#include "tests/txn/git_world.h"
#include "txn/activity.h"
#include "txn/backup.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::testing {
namespace {

using txn::Transaction;

class GuestTest : public ::testing::Test {
 protected:
  void SetUp() override {
    storage::SetLogLevel(storage::LogLevel::kNone);
    ASSERT_EQ(mkfifo(fifo_.c_str(), 0600), 0);
    ASSERT_OK(storage::MakeRootDirectory(root_));
    ASSERT_OK_AND_ASSIGN(fs_, storage::OpenPosixFileSystem(root_));
    ASSERT_OK(Open());
    const auto create = [&](Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(id_, txn.CreateRepository(Path("r"), {}));
      return absl::OkStatus();
    };
    ASSERT_OK(store_->Run({}, create).status);
  }
  absl::Status Open() {
    txn::StoreOptions options = World::Options();
    options.lock_wait = absl::Minutes(1);
    REPOTXN_ASSIGN_OR_RETURN(store_, txn::Store::Open({fs_.get(), &clock_}, options));
    return absl::OkStatus();
  }

  // A Git command with a grandchild that never ends. They keep the FIFO open.
  objects::GitCommand Hanging(const txn::WriteSnapshot& snapshot) {
    objects::GitCommand command = snapshot.Command(id_, {"hang"});
    command.settings = {absl::StrCat("alias.hang=!exec 9>", fifo_, "; sleep 1000 & wait")};
    return command;
  }
  void AwaitHanging() { hanging_.Reset(open(fifo_.c_str(), O_RDONLY | O_CLOEXEC)); }
  void ExpectHangingEnds() {
    EXPECT_THAT(storage::WaitReadable(hanging_.get(), absl::Minutes(1)), IsOkAndHolds(true));
  }
  // Calls `interrupt` while the body of Run() waits for that command.
  absl::Status RunHanging(const txn::BeginOptions& begin, const std::function<void()>& interrupt) {
    std::thread other([&] {
      AwaitHanging();
      interrupt();
    });
    const auto result = store_->Run({.begin = begin}, [&](Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(auto* snapshot, txn.OpenWriteSnapshot({id_}, {}));
      absl::Status ran = snapshot->Run(Hanging(*snapshot)).status();
      EXPECT_FALSE(ran.ok());
      return ran;
    });
    other.join();
    ExpectHangingEnds();
    return result.status;
  }
  absl::Status Put(const txn::RunOptions& options = {}) {
    return store_->Run(options, [](Transaction& txn) { return txn.PutKey({}, "k", "v"); }).status;
  }

  const TempDirectory directory_;
  const std::string root_ = directory_.path() + "/store";
  const std::string fifo_ = directory_.path() + "/fifo";
  storage::OwnedDescriptor hanging_;
  ScriptedClock clock_;
  std::unique_ptr<storage::FileSystem> fs_;
  std::unique_ptr<txn::Store> store_;
  RepositoryId id_;
};

TEST_F(GuestTest, GitEndsAtTheDeadline) {
  txn::BeginOptions begin;
  begin.deadline = clock_.Now() + absl::Seconds(3);
  EXPECT_THAT(RunHanging(begin, [&] { clock_.Advance(absl::Seconds(4)); }),
              StatusIs(absl::StatusCode::kDeadlineExceeded));
}

TEST_F(GuestTest, GitEndsWithACancellation) {
  storage::CancellationSource source;
  txn::BeginOptions begin;
  begin.cancellation = source.get_token();
  EXPECT_THAT(RunHanging(begin, [&] { source.request_stop(); }),
              StatusIs(absl::StatusCode::kCancelled));
}

TEST_F(GuestTest, GitEndsWithAnAbortFromOutside) {
  txn::BeginOptions begin;
  begin.transaction_id = store_->NewTransactionId();
  const auto abort = [&] { EXPECT_OK(store_->activity()->Abort(begin.transaction_id, "")); };
  EXPECT_THAT(RunHanging(begin, abort), StatusIs(absl::StatusCode::kCancelled));
}

TEST_F(GuestTest, GitEndsWithAnAbortFromOutsideAlsoWithoutRun) {
  ASSERT_OK_AND_ASSIGN(const auto transaction, store_->Begin({}));
  ASSERT_OK_AND_ASSIGN(auto* snapshot, transaction->OpenWriteSnapshot({id_}, {}));
  const std::jthread other([&, id = transaction->id()] {
    AwaitHanging();
    EXPECT_OK(store_->activity()->Abort(id, ""));
  });
  EXPECT_THAT(snapshot->Run(Hanging(*snapshot)), StatusIs(absl::StatusCode::kCancelled));
}

TEST_F(GuestTest, GitEndsWithTheStore) {
  EXPECT_THAT(RunHanging({}, [&] { EXPECT_OK(store_->Close()); }),
              StatusIs(absl::StatusCode::kUnavailable));
}

TEST_F(GuestTest, GitInACallOfAnyTransactionEndsAtTheDeadline) {
  txn::BeginOptions begin;
  begin.deadline = clock_.Now() + absl::Seconds(3);
  ASSERT_OK_AND_ASSIGN(const auto transaction, store_->Begin(begin));
  ASSERT_OK_AND_ASSIGN(auto* snapshot, transaction->OpenWriteSnapshot({id_}, {}));
  const std::jthread other([&] {
    AwaitHanging();
    clock_.Advance(absl::Seconds(4));
  });
  const auto run = [&] { return objects::RunGit(Hanging(*snapshot), nullptr, {}).status(); };
  EXPECT_THAT(transaction->RunOnce("git", run), StatusIs(absl::StatusCode::kDeadlineExceeded));
}

TEST_F(GuestTest, GitThatTheCallerStartedInAWriteSnapshotEndsWithTheTransaction) {
  ASSERT_OK_AND_ASSIGN(const auto transaction, store_->Begin({}));
  ASSERT_OK_AND_ASSIGN(auto* snapshot, transaction->OpenWriteSnapshot({id_}, {}));
  ASSERT_OK_AND_ASSIGN(const auto git,
                       objects::GitStream::Start(Hanging(*snapshot), nullptr, absl::Minutes(1)));
  AwaitHanging();
  transaction->Abort();
  ExpectHangingEnds();
  EXPECT_THAT(git->Finish(), StatusIs(absl::StatusCode::kFailedPrecondition));
}

TEST_F(GuestTest, HandlesMayOutliveTheStoreAndLeaveItsSuccessorAlone) {
  ASSERT_OK_AND_ASSIGN(auto transaction, store_->Begin({}));
  ASSERT_OK_AND_ASSIGN(auto* git, transaction->Objects(id_));
  ASSERT_OK(transaction->OpenWriteSnapshot({id_}, {}));
  ASSERT_OK_AND_ASSIGN(auto staging,
                       store_->StageObjects(transaction->id(), Path("r"), ObjectFormat::kSha1));
  ASSERT_OK_AND_ASSIGN(auto snapshot, store_->ReadSnapshot(Path("r")));
  ASSERT_OK_AND_ASSIGN(auto all_files, store_->KeepFiles());
  ASSERT_OK_AND_ASSIGN(auto files, store_->KeepFilesOf(Path("r")));
  store_.reset();
  ASSERT_OK(Open());
  ASSERT_OK_AND_ASSIGN(const auto successors, store_->ReadSnapshot(Path("r")));

  const auto is_closed = StatusIs(absl::StatusCode::kUnavailable);
  EXPECT_THAT(transaction->PutKey({}, "k", "v"), is_closed);
  EXPECT_THAT(git->Resolve("HEAD"), is_closed);
  EXPECT_THAT(transaction->Commit().status, is_closed);
  EXPECT_THAT(staging->IndexPack(objects::TextSource(""), {}), is_closed);
  EXPECT_THAT(snapshot->GitSettings(), ::testing::IsEmpty());
  staging.reset();
  snapshot.reset();
  all_files.reset();
  files.reset();
  absl::Status reported;
  transaction->CommitAsync([&](const txn::CommitResult& result) {
    reported = result.status;
    transaction.reset();  // The last handle.
  });
  EXPECT_THAT(reported, is_closed);
  EXPECT_OK(fs_->Stat(successors->path() / "HEAD"));
  EXPECT_OK(Put());
}

TEST_F(GuestTest, AnExceptionFromABodyReachesTheCallerAndCommitsNothing) {
  txn::RunOptions options;
  options.begin.transaction_id = store_->NewTransactionId();
  const auto body = [](Transaction& txn) -> absl::Status {
    EXPECT_OK(txn.PutKey({}, "k", "v"));
    return txn.RunOnce("step", []() -> absl::Status { throw std::runtime_error("no"); });
  };
  const wal::Lsn before = store_->committed_lsn();
  EXPECT_THROW(static_cast<void>(store_->Run(options, body)), std::runtime_error);
  EXPECT_EQ(store_->committed_lsn(), before);
  EXPECT_EQ(store_->Metrics().open_transactions, 0);
  EXPECT_OK(Put(options));
}

TEST_F(GuestTest, AnExceptionFromAnInputSourceBecomesAnError) {
  ASSERT_OK_AND_ASSIGN(const auto snapshot, store_->ReadSnapshot(Path("r")));
  objects::GitCommand command;
  command.repository = snapshot->absolute_path();
  command.arguments = {"hash-object", "--stdin"};
  const auto source = [](absl::Span<char>) -> absl::StatusOr<size_t> { throw 1; };
  EXPECT_THAT(objects::RunGit(command, source, {}), StatusIs(absl::StatusCode::kInternal));
  ASSERT_OK_AND_ASSIGN(const auto git,
                       objects::GitStream::Start(command, source, absl::Minutes(1)));
  EXPECT_THAT(git->Finish(), StatusIs(absl::StatusCode::kInternal));
}

TEST_F(GuestTest, AnExceptionFromACommitCallbackStopsNoOther) {
  int called = 0;
  for (int i = 0; i < 2; ++i) {
    ASSERT_OK_AND_ASSIGN(const auto transaction, store_->Begin({}));
    ASSERT_OK(transaction->PutKey({}, "k", "v"));
    transaction->CommitAsync([&](const txn::CommitResult&) {
      ++called;
      throw std::runtime_error("no");
    });
  }
  EXPECT_OK(store_->Close());
  EXPECT_EQ(called, 2);
}

TEST_F(GuestTest, AnExceptionFromAProgressCallbackReachesTheCallerAndTheCallCanBeRepeated) {
  using Progress = storage::ProgressCallback;
  const std::function<absl::Status(const Progress&)> calls[] = {
      [&](const Progress& progress) { return store_->Verify({.progress = progress}).status(); },
      [&](const Progress& progress) {
        txn::ScrubRequest request;
        request.progress = progress;
        return store_->Scrub(request).status();
      },
      [&](const Progress& progress) {
        txn::HousekeepingRun run;
        run.tasks = {txn::HousekeepingTask::kPackRefs};
        run.progress = progress;
        return store_->RunHousekeeping(Path("r"), run).status();
      },
      [&](const Progress& progress) {
        const std::string backups = directory_.path() + "/backups";
        return store_->backups()->Create(backups, {.control = {progress}}).status();
      }};
  for (const auto& call : calls) {
    const auto fail = [](const storage::Progress&) { throw std::runtime_error("no"); };
    EXPECT_THROW(static_cast<void>(call(fail)), std::runtime_error);
    EXPECT_OK(call(nullptr));
  }
  EXPECT_OK(store_->Close());
}

TEST_F(GuestTest, AForkedProcessLeavesAnOpenStoreAlone) {
  InFork([&] {
    const auto is_refused = StatusIs(absl::StatusCode::kFailedPrecondition);
    EXPECT_THAT(Put(), is_refused);
    EXPECT_THAT(store_->Begin({}), is_refused);
    EXPECT_THAT(store_->Close(), is_refused);
    store_.reset();
  });
  EXPECT_THAT(fs_->Stat(txn::layout::CleanMarker()), StatusIs(absl::StatusCode::kNotFound));
  EXPECT_OK(Put());
}

// A host in a global variable, whose destructor commits once more and closes the store.
struct GlobalHost {
  ~GlobalHost() {
    if (store == nullptr) return;
    const auto result = store->Run({}, [](Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, txn.OpenRepository(Path("r")));
      return txn.PutFile(id, "description", {"last words", 0644});
    });
    std::cerr << "commit " << result.status << ", close " << store->Close();
  }

  std::unique_ptr<TempDirectory> directory;
  std::unique_ptr<txn::Store> store;
} global_host;

[[noreturn]] void ExitWithGlobalStore() {
  txn::StoreOptions options = World::Options();
  options.background_thread = true;
  global_host.directory = std::make_unique<TempDirectory>();
  global_host.store = txn::Store::Open(global_host.directory->path(), options).value();
  const auto create = [](Transaction& txn) { return txn.CreateRepository(Path("r"), {}).status(); };
  const bool is_used =
      global_host.store->Run({}, create).committed() && global_host.store->Checkpoint().ok();
  std::exit(is_used ? 0 : 1);  // NOLINT(concurrency-mt-unsafe)
}

TEST(GuestDeathTest, AStoreInAGlobalVariableWorksUntilItIsDestroyed) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  EXPECT_EXIT(ExitWithGlobalStore(), ::testing::ExitedWithCode(0), "commit OK, close OK");
}

TEST(OldKernelTest, NoStoreOpens) {
  const TempDirectory directory;
  // With this flag, the kernel tells the calling thread that it is Linux 2.6.
  const int before = personality(UNAME26);
  if (before < 0) GTEST_SKIP() << "personality() is not allowed here";
  const auto store = txn::Store::Open(directory.path() + "/store", {.create_if_missing = true});
  personality(static_cast<unsigned long>(before));
  EXPECT_THAT(store, StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_TRUE(std::filesystem::is_empty(directory.path()));
}

}  // namespace
}  // namespace repotxn::testing
