#include "storage/status_macros.h"

#include "absl/status/statusor.h"
#include "gtest/gtest.h"

namespace repotxn {
namespace {

absl::StatusOr<int> SumOnOneLine(const absl::StatusOr<int>& a, const absl::StatusOr<int>& b) {
  // clang-format off
  REPOTXN_ASSIGN_OR_RETURN(const int x, a); REPOTXN_ASSIGN_OR_RETURN(const int y, b);
  // clang-format on
  return x + y;
}

TEST(StatusMacrosTest, TwoAssignmentsShareALine) {
  EXPECT_EQ(SumOnOneLine(1, 2).value_or(0), 3);
  EXPECT_EQ(SumOnOneLine(1, absl::NotFoundError("b")).status(), absl::NotFoundError("b"));
}

}  // namespace
}  // namespace repotxn
