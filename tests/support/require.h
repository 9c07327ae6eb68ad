// The assertion of the fuzz targets, which holds in every build.
#ifndef REPOTXN_TESTS_SUPPORT_REQUIRE_H_
#define REPOTXN_TESTS_SUPPORT_REQUIRE_H_

#include <cstdlib>

inline void Require(bool holds) {
  if (!holds) std::abort();
}

#endif  // REPOTXN_TESTS_SUPPORT_REQUIRE_H_
