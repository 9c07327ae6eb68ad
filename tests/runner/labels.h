// Labels say in which jobs a unit test runs. A test without one runs in plain scripts/test and
// under ASan. Put them in the file that defines the tests:
//
//   REPOTXN_LABEL("*", kThreads);
//   REPOTXN_LABEL("TransactionTest.*", kAlsoReftable | kAlsoWithoutIntentQueue);
//
// The pattern is a shell wildcard for the full names of that file's tests. One that matches no test
// fails the build.
#ifndef REPOTXN_TESTS_RUNNER_LABELS_H_
#define REPOTXN_TESTS_RUNNER_LABELS_H_

namespace repotxn::testing::label {

enum : unsigned {
  // The test starts threads, or the product does. It also runs under TSan, if its program is one of
  // `threaded_tests` in tests/CMakeLists.txt.
  kThreads = 1 << 0,
  // It takes long, so it runs in the job `slow` instead of plain scripts/test.
  kSlow = 1 << 1,
  // A sanitizer would learn nothing from it, because it explores a model or repeats another test
  // with other values. Only --long runs it under one.
  kNoSanitizer = 1 << 2,
  // It needs a service, so a script starts it instead of CTest.
  kStartedByScript = 1 << 3,
  // It runs once more with a setting that must not change its result (tests/txn/world.h).
  kAlsoReftable = 1 << 4,
  kAlsoWithoutIntentQueue = 1 << 5,
  kAlsoWithoutSmallPacks = 1 << 6,
};

// For REPOTXN_LABEL. The strings must outlive main(). Not thread-safe.
bool Register(const char* file, const char* pattern, unsigned labels);

}  // namespace repotxn::testing::label

#define REPOTXN_LABEL_JOIN(prefix, number) prefix##number
#define REPOTXN_LABEL_NAME(number) REPOTXN_LABEL_JOIN(kIsLabeled, number)
#define REPOTXN_LABEL(pattern, labels)                                      \
  [[maybe_unused]] static const bool REPOTXN_LABEL_NAME(__COUNTER__) = [] { \
    using namespace ::repotxn::testing::label;                              \
    return Register(__FILE__, pattern, labels);                             \
  }()

#endif  // REPOTXN_TESTS_RUNNER_LABELS_H_
