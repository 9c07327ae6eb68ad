// What recovery does to files that an earlier uid has left to its group.
#include <sys/fsuid.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <string>

#include "absl/cleanup/cleanup.h"
#include "gtest/gtest.h"
#include "storage/posix_file_system.h"
#include "tests/support/status_matchers.h"

namespace repotxn::storage {
namespace {

TEST(NewUidTest, SetsTimesAndModesAsFarAsTheyMatter) {
  std::string directory = ::testing::TempDir() + "new-uid-XXXXXX";
  ASSERT_NE(mkdtemp(directory.data()), nullptr);
  const absl::Cleanup restore = [&directory] {
    setfsuid(geteuid());
    std::filesystem::remove_all(directory);
  };
  std::filesystem::permissions(directory, static_cast<std::filesystem::perms>(0770));
  ASSERT_OK_AND_ASSIGN(const auto fs, OpenPosixFileSystem(directory));
  const StorePath pack = StorePath() / "pack";
  const absl::Time time = absl::FromUnixSeconds(1000);
  ASSERT_OK(WriteFile(*fs, pack, "x", 0664));
  ASSERT_OK(fs->SetModified(pack, time));

  // The call reports no error, but returns the uid that was in effect.
  const uid_t other = geteuid() + 1;
  setfsuid(other);
  if (static_cast<uid_t>(setfsuid(other)) != other) GTEST_SKIP() << "cannot act as another user";

  EXPECT_OK(fs->SetModified(pack, time));
  EXPECT_EQ(fs->Stat(pack).value().modified, time);
  EXPECT_OK(fs->SetModified(pack, time + absl::Hours(1)));
  EXPECT_GE(fs->Stat(pack).value().modified, time + absl::Hours(1));
  EXPECT_OK(fs->SetPermissions(pack, 0444));
  EXPECT_OK(fs->SetPermissions(pack, 0644));
  EXPECT_TRUE(absl::IsPermissionDenied(fs->SetPermissions(pack, 0755)));
  EXPECT_TRUE(absl::IsPermissionDenied(fs->SetPermissions(pack, 0600)));
  EXPECT_OK(fs->Link(pack, StorePath() / "link"));
}

}  // namespace
}  // namespace repotxn::storage
