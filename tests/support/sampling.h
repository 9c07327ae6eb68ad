// Lets CI shorten the tests that try many cases of one kind.
#ifndef REPOTXN_TESTS_SUPPORT_SAMPLING_H_
#define REPOTXN_TESTS_SUPPORT_SAMPLING_H_

#include <gtest/gtest.h>

#include <cstdlib>

#include "absl/strings/numbers.h"

namespace repotxn::testing {

// The number by which such a test divides its cases: REPOTXN_SAMPLE_STRIDE, or 1 if that is unset.
// Fails the test if the value is not from 1 to 5, because a larger one could leave it no case.
inline int SampleStride() {
  const char* const text = std::getenv("REPOTXN_SAMPLE_STRIDE");
  int stride = 1;
  if (text == nullptr || (absl::SimpleAtoi(text, &stride) && stride >= 1 && stride <= 5)) {
    return stride;
  }
  ADD_FAILURE() << "invalid REPOTXN_SAMPLE_STRIDE \"" << text << "\": expected 1 to 5";
  return 1;
}

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_SUPPORT_SAMPLING_H_
