// Children in a process whose syscall() is replaced, as a preloaded library may do.
#include <dlfcn.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cstdarg>

#include "gtest/gtest.h"
#include "storage/child_process.h"

namespace {

decltype(&syscall) const kRealSyscall =
    reinterpret_cast<decltype(&syscall)>(dlsym(RTLD_NEXT, "syscall"));
const pid_t kHost = getpid();
// The supervisor and the child share these with the host.
std::atomic<int> calls_of_supervisor{0};
std::atomic<int> calls_of_child{0};

}  // namespace

extern "C" long syscall(long number, ...) noexcept {  // NOLINT(cert-dcl50-cpp)
  va_list list;
  va_start(list, number);
  std::array<long, 6> words{};
  for (long& word : words) word = va_arg(list, long);
  va_end(list);
  if (getpid() != kHost) ++(getppid() == kHost ? calls_of_supervisor : calls_of_child);
  return kRealSyscall(number, words[0], words[1], words[2], words[3], words[4], words[5]);
}

namespace repotxn::storage {
namespace {

// The supervisor has a small stack in the heap, and the thread-local storage of a running thread.
TEST(ReplacedSyscallTest, DoesNotRunBesideTheSpawnerThread) {
#if !defined(__x86_64__) && !defined(__aarch64__)
  GTEST_SKIP() << "not applicable: the supervisor uses the C library on this architecture";
#endif
  ChildOptions options;
  options.argv = {"/bin/sh", "-c", "exit 3"};
  const auto child = ChildProcess::Start(options);
  ASSERT_TRUE(child.ok()) << child.status();
  const auto ended = (*child)->Wait(absl::Seconds(60));
  ASSERT_TRUE(ended.ok()) << ended.status();

  EXPECT_EQ(*ended, (ExitStatus{false, 3}));
  EXPECT_GT(calls_of_child.load(), 0);
  EXPECT_EQ(calls_of_supervisor.load(), 0);
}

}  // namespace
}  // namespace repotxn::storage
