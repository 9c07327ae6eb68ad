// What a host may do to its process, and the kernels that it may run on.
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <cstddef>
#include <cstring>
#include <stdexcept>
#include <string>
#include <utility>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "storage/child_process.h"
#include "storage/id128.h"
#include "storage/kv/metadata_store.h"
#include "storage/log.h"
#include "storage/os/child_group.h"
#include "storage/os/child_spawner.h"
#include "storage/posix_file_system.h"
#include "storage/random.h"
#include "tests/support/descriptor_reader.h"
#include "tests/support/in_fork.h"
#include "tests/support/memory_file_system.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_directory.h"

namespace repotxn::storage {
namespace {

using ::repotxn::testing::InFork;
using ::repotxn::testing::IsOkAndHolds;
using ::repotxn::testing::StatusIs;

class HostProcessTest : public ::testing::Test {
 protected:
  static constexpr absl::Duration kWait = absl::Seconds(60);

  static absl::StatusOr<std::unique_ptr<ChildProcess>> Start(const std::string& script,
                                                             std::vector<int> inherited = {}) {
    ChildOptions options;
    options.argv = {"/bin/sh", "-c", script};
    options.stdin_stream = options.stdout_stream = ChildStream::NewPipe();
    options.inherited_descriptors = std::move(inherited);
    return ChildProcess::Start(options);
  }
  static void ExpectChildrenWork() {
    ASSERT_OK_AND_ASSIGN(const auto exits, Start("exit 3"));
    EXPECT_THAT(exits->Wait(kWait), IsOkAndHolds(ExitStatus{false, 3}));
    ASSERT_OK_AND_ASSIGN(const auto dies, Start("kill -TERM $$"));
    EXPECT_THAT(dies->Wait(kWait), IsOkAndHolds(ExitStatus{true, SIGTERM}));
  }
  // Whether every process that has the other end of `pipe` ends.
  static bool HoldersEnd(Pipe* pipe) {
    pipe->writer.Reset();
    return WaitReadable(pipe->reader.get(), kWait).value_or(false);
  }
};

TEST_F(HostProcessTest, ExitStatusesSurviveAnIgnoredSigchld) {
  const auto old_handler = signal(SIGCHLD, SIG_IGN);
  ExpectChildrenWork();
  EXPECT_EQ(signal(SIGCHLD, old_handler), SIG_IGN);
}

TEST_F(HostProcessTest, AHostThatReapsAllItsChildrenFindsNoneOfOurs) {
  ASSERT_OK_AND_ASSIGN(const auto child, Start("exit 3"));
  ASSERT_THAT(WaitReadable(child->exit_descriptor(), kWait), IsOkAndHolds(true));
  EXPECT_EQ(waitpid(-1, nullptr, WNOHANG), -1);
  EXPECT_THAT(child->Wait(kWait), IsOkAndHolds(ExitStatus{false, 3}));
}

TEST_F(HostProcessTest, ExitStatusesSurviveAHostThatReapsClonesToo) {
  ASSERT_OK_AND_ASSIGN(const auto child, Start("exit 3"));
  EXPECT_GT(waitpid(-1, nullptr, __WALL), 0);
  EXPECT_THAT(child->Wait(kWait), IsOkAndHolds(ExitStatus{false, 3}));
}

TEST_F(HostProcessTest, AForkedProcessStartsChildren) {
  ExpectChildrenWork();
  InFork(ExpectChildrenWork);
}

TEST_F(HostProcessTest, AForkedProcessDrawsOtherIdsThanItsParent) {
  ASSERT_OK_AND_ASSIGN(const Pipe pipe, MakePipe());
  const auto draw = [] { return NewId<TransactionId>(*SystemRandom()).ToHex(); };
  draw();
  InFork([&] { EXPECT_OK(WriteDescriptor(pipe.writer.get(), draw() + "\n")); });
  if (IsSkipped() || HasFailure()) return;
  EXPECT_THAT(testing::DescriptorReader(pipe.reader.get()).ReadLine(100),
              IsOkAndHolds(::testing::Ne(draw())));
}

TEST_F(HostProcessTest, AForkedProcessFlushesAMetadataStore) {
  const auto use = [] {
    repotxn::testing::MemoryFileSystem fs;
    ASSERT_OK_AND_ASSIGN(const auto store, MetadataStore::Open(&fs, StorePath::Literal("meta")));
    MetadataBatch batch;
    batch.Put("key", "value");
    ASSERT_OK(store->Write(batch, MetadataSync::kSynced));
    EXPECT_OK(store->Flush());
    EXPECT_OK(store->Close());
  };
  use();
  InFork(use);
}

// The host ends without running any code of ours, as it does when it is killed.
TEST_F(HostProcessTest, GrandchildrenEndWithTheProcess) {
  ASSERT_OK_AND_ASSIGN(Pipe pipe, MakePipe());
  std::unique_ptr<ChildProcess> child;
  InFork([&] {
    ASSERT_OK_AND_ASSIGN(child, Start("sleep 1000 & echo; wait", {pipe.writer.get()}));
    EXPECT_OK(testing::DescriptorReader(child->stdout_descriptor()).ReadLine(1));
  });
  EXPECT_TRUE(HoldersEnd(&pipe));
}

TEST_F(HostProcessTest, AReleasedGroupOutlivesTheProcess) {
  ASSERT_OK_AND_ASSIGN(const Pipe to_job, MakePipe());
  ASSERT_OK_AND_ASSIGN(Pipe from_job, MakePipe());
  std::unique_ptr<ChildProcess> child;
  InFork([&] {
    ChildOptions options;
    options.argv = {"/bin/sh", "-c", "exec 3<&0; { read word <&3; echo $word; } &"};
    options.stdin_stream = ChildStream::To(to_job.reader.get());
    options.stdout_stream = ChildStream::To(from_job.writer.get());
    ASSERT_OK_AND_ASSIGN(child, ChildProcess::Start(options));
    ASSERT_OK(child->Wait(kWait));
    child->ReleaseGroup();
  });
  if (IsSkipped()) return;
  from_job.writer.Reset();
  ASSERT_OK(WriteDescriptor(to_job.writer.get(), "alive\n"));
  EXPECT_THAT(testing::DescriptorReader(from_job.reader.get()).ReadLine(10), IsOkAndHolds("alive"));
}

TEST_F(HostProcessTest, AScopeEndsOnlyItsOwnChildrenThatInheritADescriptor) {
  ASSERT_OK_AND_ASSIGN(Pipe pipe, MakePipe());
  ASSERT_OK_AND_ASSIGN(const OwnedDescriptor other, OpenNullDevice());
  ASSERT_OK_AND_ASSIGN(const auto outside, Start("cat", {other.get()}));
  ChildScope scope;
  ChildScope* const outer = ChildScope::MakeCurrent(&scope);
  const auto hook = Start("cat");
  const auto inside = Start("sleep 1000 & wait", {pipe.writer.get()});
  scope.End(absl::AbortedError("over"));
  const auto late = Start("cat", {other.get()});
  ChildScope::MakeCurrent(outer);

  ASSERT_OK(inside);
  ASSERT_OK(hook);
  EXPECT_THAT((*inside)->Wait(kWait), StatusIs(absl::StatusCode::kAborted));
  EXPECT_TRUE(HoldersEnd(&pipe));
  EXPECT_THAT(late, StatusIs(absl::StatusCode::kAborted));
  for (ChildProcess* spared : {outside.get(), hook->get()}) {
    ASSERT_OK_AND_ASSIGN(const ChildOutput output, spared->Communicate("alive", {}, kWait));
    EXPECT_EQ(output.out, "alive");
  }
}

TEST_F(HostProcessTest, ABanRefusesChildrenOnlyWhileItLasts) {
  ASSERT_OK_AND_ASSIGN(const OwnedDescriptor lock, OpenNullDevice());
  {
    const DescriptorBan ban(lock.get(), absl::UnavailableError("closing"));
    EXPECT_THAT(Start("exit", {lock.get()}), StatusIs(absl::StatusCode::kUnavailable));
    EXPECT_OK(Start("exit"));
  }
  EXPECT_OK(Start("exit", {lock.get()}));
}

#ifdef SYS_close_range
// Linux 5.8 lacks the call, 5.9 and 5.10 lack its flag, and some containers forbid it.
TEST_F(HostProcessTest, ChildrenGetOnlyTheirDescriptorsWithoutCloseRange) {
  for (const unsigned error : std::array<unsigned, 3>{ENOSYS, EINVAL, EPERM}) {
    InFork([error] {
      std::array<sock_filter, 4> rules = {{
          BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)),
          BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_close_range, 0, 1),
          BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | error),
          BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
      }};
      const sock_fprog filter = {rules.size(), rules.data()};
      ASSERT_EQ(prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L), 0);
      ASSERT_EQ(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter), 0);
      // More than one read of the directory returns.
      for (int fd = 100; fd < 400; ++fd) ASSERT_EQ(dup2(STDERR_FILENO, fd), fd);
      ASSERT_OK_AND_ASSIGN(const auto child, Start("exec /bin/ls /proc/self/fd", {250}));
      ASSERT_OK_AND_ASSIGN(const ChildOutput output, child->Communicate("", {}, kWait));
      // 3 is the directory that ls reads.
      EXPECT_EQ(output.out, "0\n1\n2\n250\n3\n");
    });
  }
}
#endif

TEST_F(HostProcessTest, TheGuardPageLeavesAWholeStackWithLargePages) {
  constexpr size_t kBytes = 64 << 10;
  char* const top = static_cast<char*>(MapChildStack(/*page_bytes=*/kBytes));
  ASSERT_NE(top, nullptr);
  ASSERT_OK_AND_ASSIGN(const Pipe pipe, MakePipe());
  // The kernel answers EFAULT for a byte that cannot be touched.
  EXPECT_EQ(syscall(SYS_write, pipe.writer.get(), top - kBytes, 1), 1);
  EXPECT_EQ(syscall(SYS_write, pipe.writer.get(), top - kBytes - 1, 1), -1);
}

TEST_F(HostProcessTest, NoFileGetsTheNumberOfAClosedStandardStream) {
  const repotxn::testing::TempDirectory directory;
  InFork([&] {
    close(STDIN_FILENO);
    close(STDERR_FILENO);
    ASSERT_OK_AND_ASSIGN(const auto fs, OpenPosixFileSystem(directory.path()));
    ASSERT_OK_AND_ASSIGN(const auto lock, fs->Lock(StorePath::Literal("LOCK"), ""));
    EXPECT_GT(lock->descriptor(), STDERR_FILENO);
    EXPECT_OK(Start("exit", {lock->descriptor()}));
  });
}

TEST_F(HostProcessTest, ALineGoesToStandardErrorIfTheSinkThrows) {
  SetLogLevel(LogLevel::kInfo);
  SetLogSink([](LogLevel, absl::string_view) { throw std::runtime_error("full"); });
  ::testing::internal::CaptureStderr();
  LogError("the line");
  const std::string written = ::testing::internal::GetCapturedStderr();
  SetLogSink(nullptr);
  EXPECT_THAT(written, ::testing::HasSubstr("the line (the log sink threw an exception: full)"));
}

}  // namespace
}  // namespace repotxn::storage
