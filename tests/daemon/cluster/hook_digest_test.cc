#include "server/daemon/cluster/hook_digest.h"

#include <cstdint>
#include <filesystem>
#include <fstream>
#include <string>

#include "absl/time/time.h"
#include "gtest/gtest.h"
#include "storage/os/host_file.h"
#include "tests/support/scripted_clock.h"
#include "tests/support/temp_directory.h"

namespace repotxn::daemon {
namespace {

class HookDigestTest : public ::testing::Test {
 protected:
  static constexpr int64_t kHookBytes = 1 << 20;

  void Install(char filling) const {
    std::ofstream(hook_ + ".new") << std::string(kHookBytes, filling);
    std::filesystem::permissions(hook_ + ".new", std::filesystem::perms::owner_all);
    std::filesystem::rename(hook_ + ".new", hook_);
  }

  bool ReadsTheHook() {
    const auto bytes_read = [] {
      std::string name;
      int64_t bytes = 0;
      std::ifstream("/proc/thread-self/io") >> name >> bytes;
      return bytes;
    };
    const int64_t before = bytes_read();
    digest_.Get();
    return bytes_read() - before >= kHookBytes;
  }

  const repotxn::testing::TempDirectory directory_;
  const std::string hook_ = directory_.path() + "/pre-receive";
  repotxn::testing::ScriptedClock clock_;
  HookDigest digest_{directory_.path(), &clock_};
};

TEST_F(HookDigestTest, ReadsAHookOnlyWhileItIsNewOrAfterAChange) {
  EXPECT_EQ(digest_.Get(), "");
  Install('a');
  clock_.SetWallClock(storage::StampOfHostFile(hook_).value().changed);
  const std::string first = digest_.Get();
  EXPECT_TRUE(ReadsTheHook());

  clock_.Advance(absl::Minutes(1));
  EXPECT_TRUE(ReadsTheHook());
  EXPECT_FALSE(ReadsTheHook());
  EXPECT_EQ(digest_.Get(), first);

  Install('b');
  EXPECT_NE(digest_.Get(), first);
  EXPECT_EQ(digest_.Get(), HookDigest(directory_.path(), &clock_).Get());
}

}  // namespace
}  // namespace repotxn::daemon
