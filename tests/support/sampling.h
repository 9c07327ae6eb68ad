// Lets CI shorten the tests that try many cases of one kind.
#ifndef REPOTXN_TESTS_SUPPORT_SAMPLING_H_
#define REPOTXN_TESTS_SUPPORT_SAMPLING_H_

#include <gtest/gtest.h>

#include <cstdlib>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "tests/support/sanitizers.h"

namespace repotxn::testing {

// Returns the value of `variable`, or 1 if it is unset. Fails the test if the value is not from 1
// to 5, because a larger one could leave it no case.
inline int StrideFrom(const char* variable) {
  const char* const text = std::getenv(variable);
  int stride = 1;
  if (text == nullptr || (absl::SimpleAtoi(text, &stride) && stride >= 1 && stride <= 5)) {
    return stride;
  }
  ADD_FAILURE() << "invalid " << variable << " \"" << text << "\": expected 1 to 5";
  return 1;
}

// The number by which such a test divides its cases.
inline int SampleStride() { return StrideFrom("REPOTXN_SAMPLE_STRIDE"); }

// The same for a long generated test, which a sanitizer would make too long even in --long.
inline int SampleDivisor() { return REPOTXN_SANITIZED != 0 ? 20 : SampleStride(); }

// The same for a sweep, which only the sanitizers shorten. A test that looks for a planted bug
// stays whole, because a sample might miss that bug.
inline int SweepStride() {
  const auto* const test = ::testing::UnitTest::GetInstance()->current_test_info();
  const std::string name = absl::StrCat(test->test_suite_name(), ".", test->name());
  if (absl::StrContains(name, "Notice") || absl::StrContains(name, "Planted")) return 1;
  return StrideFrom("REPOTXN_SWEEP_STRIDE");
}

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_SUPPORT_SAMPLING_H_
