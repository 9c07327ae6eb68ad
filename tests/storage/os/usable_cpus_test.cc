#include "storage/os/usable_cpus.h"

#include <climits>
#include <map>
#include <string>

#include "gtest/gtest.h"

namespace repotxn::storage {
namespace {

int QuotaWith(absl::string_view membership, std::map<std::string, std::string> files) {
  return CpusOfQuota(membership, [&files](const std::string& path) { return files[path]; });
}

TEST(UsableCpusTest, TheSmallestQuotaAboveTheProcessCounts) {
  EXPECT_EQ(QuotaWith("0::/pod/app\n", {{"/pod/app/cpu.max", "max 100000\n"},
                                        {"/pod/cpu.max", "250000 100000\n"},
                                        {"/cpu.max", "800000 100000\n"}}),
            3);
  EXPECT_EQ(QuotaWith("0::/\n", {{"/cpu.max", "10000 100000\n"}}), 1);
  EXPECT_EQ(QuotaWith("0::/\n", {}), INT_MAX);
}

TEST(UsableCpusTest, TheOlderHierarchyCountsToo) {
  const auto with = [](const char* quota) {
    return QuotaWith("3:cpuset:/x\n2:cpu,cpuacct:/docker/1\n",
                     {{"/cpu/cpu.cfs_quota_us", quota}, {"/cpu/cpu.cfs_period_us", "100000\n"}});
  };
  EXPECT_EQ(with("200000\n"), 2);
  EXPECT_EQ(with("-1\n"), INT_MAX);
}

}  // namespace
}  // namespace repotxn::storage
