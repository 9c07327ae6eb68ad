#include "cluster/base/node_report.h"

#include <cerrno>
#include <string>
#include <vector>

#include "cluster/health/local_condition.h"
#include "gtest/gtest.h"
#include "objects/error_detail.h"
#include "services/scan/copy_stream.h"
#include "storage/base/errno_status.h"
#include "tests/support/status_matchers.h"

namespace repotxn::cluster {
namespace {

TEST(NodeReportTest, SurvivesEncodingAndIgnoresLaterFields) {
  const NodeReport report{.fault = "cannot write",
                          .is_owner = true,
                          .free_bytes = 0,
                          .etcd_latency_ms = 12,
                          .unreachable = {*wal::NodeName::Parse("b")},
                          .copying = "is copying",
                          .certificate_expiry = 5,
                          .settings = {{"lease", "3s"}}};
  std::string bytes = EncodeNodeReport(report);
  txn::AppendCopiedRow("later", "field", &bytes);
  ASSERT_OK_AND_ASSIGN(const NodeReport decoded, DecodeNodeReport(bytes));
  EXPECT_EQ(decoded, report);

  EXPECT_TRUE(absl::IsDataLoss(DecodeNodeReport(bytes.substr(0, bytes.size() - 1)).status()));
  txn::AppendCopiedRow("free_bytes", "many", &bytes);
  EXPECT_TRUE(absl::IsDataLoss(DecodeNodeReport(bytes).status()));
}

TEST(NodeReportTest, TheLogMovesOnlyWhereThatHelps) {
  const NodeReport healthy{.free_bytes = 100 << 20};
  const NodeReport recovered{.has_handed_over = true};
  const NodeReport faulty{.fault = "full", .has_handed_over = true};
  const NodeReport failed{.weakness = "failed"};
  const NodeReport failed_again{.weakness = "failed", .has_handed_over = true};
  const auto short_of_space = [](int64_t mebibytes) {
    return NodeReport{.weakness = "little", .lacks_space = true, .free_bytes = mebibytes << 20};
  };
  struct Case {
    const char* name;
    NodeReport owner, other;
    bool moves;
  };
  const std::vector<Case> cases = {
      {"no problem", healthy, healthy, false},
      {"a repeated fault", faulty, recovered, true},
      {"a fault is worse than a weakness", faulty, failed, true},
      {"two faults", faulty, faulty, false},
      {"the other does not follow", faulty, {.not_following = "no etcd"}, false},
      {"a failed write", failed, recovered, true},
      {"a repeated failure, and an untried node", failed_again, healthy, true},
      {"a failure that follows the log", failed_again, recovered, false},
      {"both have failed", failed, failed, false},
      {"more room elsewhere", short_of_space(10), healthy, true},
      {"a push that fits nowhere", short_of_space(95), healthy, false},
      {"an upload takes the room",
       {.weakness = "little", .lacks_space = true, .free_bytes = 0, .staged_bytes = 95 << 20},
       healthy,
       false},
      {"damage", {.has_damage = true}, healthy, true},
      {"damage everywhere", {.has_damage = true}, {.has_damage = true}, false}};
  for (const Case& one : cases) {
    EXPECT_EQ(IsBetterOwner(one.other, one.owner), one.moves) << one.name;
  }
}

TEST(NodeReportTest, OnlyErrorsOfThisMachineAreLocal) {
  const auto from_git = [](const char* errors) {
    return objects::WithDetail(absl::InvalidArgumentError("invalid pack"), "stderr", errors);
  };
  EXPECT_EQ(LocalErrnoOf(storage::ErrnoStatus(EIO, "sync")), EIO);
  EXPECT_EQ(LocalErrnoOf(from_git("fatal: write error: No space left on device")), ENOSPC);
  EXPECT_EQ(LocalErrnoOf(from_git("fatal: pack has bad object at offset 12")), 0);
  EXPECT_EQ(LocalErrnoOf(storage::ErrnoStatus(EPIPE, "write")), 0);
  EXPECT_EQ(LocalErrnoOf(absl::ResourceExhaustedError("the pack is too large")), 0);
}

}  // namespace
}  // namespace repotxn::cluster
