// Runs part of a test in a forked process, where it may change what belongs to the whole process.
#ifndef REPOTXN_TESTS_SUPPORT_IN_FORK_H_
#define REPOTXN_TESTS_SUPPORT_IN_FORK_H_

#include <sys/wait.h>
#include <unistd.h>

#include <cstdio>

#include "absl/functional/function_ref.h"
#include "gtest/gtest.h"
#include "storage/base/sync.h"

namespace repotxn::testing {

// Fails the test if an expectation of `body` fails, or if it crashes or hangs. ThreadSanitizer
// allows no new threads after a fork, so it skips the test.
inline void InFork([[maybe_unused]] absl::FunctionRef<void()> body) {
#ifdef REPOTXN_TSAN
  GTEST_SKIP() << "not applicable: needs threads in a forked process";
#else
  ASSERT_EQ(std::fflush(nullptr), 0);
  const pid_t pid = fork();
  ASSERT_GE(pid, 0);
  if (pid == 0) {
    alarm(120);
    body();
    static_cast<void>(std::fflush(nullptr));
    _exit(::testing::Test::HasFailure() ? 1 : 0);
  }
  int status = -1;
  ASSERT_EQ(waitpid(pid, &status, 0), pid);
  EXPECT_EQ(status, 0) << "the forked process failed";
#endif
}

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_SUPPORT_IN_FORK_H_
