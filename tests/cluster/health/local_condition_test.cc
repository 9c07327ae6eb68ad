#include "cluster/health/local_condition.h"

#include <atomic>
#include <cerrno>
#include <future>
#include <optional>
#include <string>

#include "absl/strings/match.h"
#include "gtest/gtest.h"
#include "objects/error_detail.h"
#include "storage/base/errno_status.h"
#include "tests/runner/labels.h"
#include "tests/support/scripted_clock.h"
#include "tests/support/status_matchers.h"
#include "tests/txn/replicas.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::testing {
namespace {

class LocalConditionTest : public ::testing::Test {
 protected:
  static constexpr absl::Duration kLease = absl::Seconds(3);

  void SetUp() override {
    ASSERT_OK(nodes_.Found());
    condition_.emplace(&nodes_.world(0).store(), &nodes_.faulty(0), &clock_, kLease);
  }

  bool IsWeakAfter(const char* git_errors) {
    clock_.Advance(20 * kLease);
    condition_->NoteWriteFailure(
        objects::WithDetail(absl::InvalidArgumentError("invalid pack"), "stderr", git_errors), 100);
    return condition_->Report().has_problem();
  }

  Replicas nodes_{3};
  ScriptedClock clock_;
  std::optional<cluster::LocalCondition> condition_;
};

TEST_F(LocalConditionTest, PushedContentInGitsErrorsIsNoEvidence) {
  for (const char* errors :
       {"error: unknown tag type ': Permission denied' in 12ab\nfatal: invalid tag\n",
        "error: object 12ab: gitmodulesUrl: disallowed submodule url: -: Input/output error\n",
        "error: object 12ab: gitmodulesUrl: -\nfatal: write error: No space left on device\n",
        "error: object 1: -\nfatal: packed object 1 (stored in r.git/objects/pack/pack-1.pack)\n",
        "error: inflate: data stream error\nfatal: pack has bad object at offset 12\n"}) {
    EXPECT_FALSE(IsWeakAfter(errors)) << errors;
  }
  for (const char* errors :
       {"fatal: write error: Disk quota exceeded\n",
        "error: inflate: data stream error\n"
        "fatal: packed object 1 (stored in r.git/objects/pack/pack-1.pack) is corrupt\n"}) {
    EXPECT_TRUE(IsWeakAfter(errors)) << errors;
  }

  // Few inodes: the regular probe still passes.
  const char* const hint = "warning: object 12ab: odd\nfatal: No space left on device\n";
  EXPECT_FALSE(IsWeakAfter(hint));
  nodes_.faulty(0).AddRule({.operation = FileOperation::kOpenForWrite,
                            .occurrence = 10,
                            .status = storage::ErrnoStatus(ENOSPC, "open")});
  EXPECT_TRUE(IsWeakAfter(hint));
}

TEST_F(LocalConditionTest, AReadOnlyDiskIsAFaultWhileItLasts) {
  nodes_.faulty(0).AddRule({.operation = FileOperation::kOpenForWrite,
                            .status = storage::ErrnoStatus(EROFS, "open"),
                            .is_sticky = true});
  const cluster::NodeReport report = condition_->Report();
  EXPECT_TRUE(absl::StrContains(report.fault, "EROFS")) << report.fault;
  EXPECT_TRUE(report.refuses_all_writes);
  nodes_.faulty(0).ClearRules();
  EXPECT_FALSE(condition_->Report().has_problem());
}

TEST_F(LocalConditionTest, AHungProbeIsAFaultAndBlocksNoLaterReport) {
  std::promise<void> hangs, resumes;
  std::atomic<bool> is_first{true};
  nodes_.faulty(0).SetWatcher([&](FileOperation, const storage::StorePath&) {
    if (!is_first.exchange(false)) return;
    hangs.set_value();
    resumes.get_future().wait();
  });
  auto probe = std::async(std::launch::async, [this] { return condition_->Report(); });
  hangs.get_future().wait();
  EXPECT_FALSE(condition_->IsDiskHung());
  clock_.Advance(2 * kLease);
  EXPECT_TRUE(condition_->IsDiskHung());
  EXPECT_EQ(condition_->Report().fault, "cannot write: the disk does not respond");
  resumes.set_value();
  EXPECT_FALSE(probe.get().has_problem());
  EXPECT_FALSE(condition_->IsDiskHung());
  nodes_.faulty(0).SetWatcher(nullptr);
}

}  // namespace
}  // namespace repotxn::testing
