#include "storage/os/host_file.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace repotxn::storage {
namespace {

TEST(HostFileTest, ReadsUpToItsBoundAndNamesTheCause) {
  const std::string license = REPOTXN_SOURCE_DIR "/LICENSE";
  const std::string content = ReadHostFile(license).value_or("");
  EXPECT_THAT(content, ::testing::HasSubstr("END OF TERMS AND CONDITIONS"));
  EXPECT_EQ(ReadHostFile(license, content.size()).value_or(""), content);
  EXPECT_TRUE(absl::IsInvalidArgument(ReadHostFile(license, content.size() - 1).status()));

  EXPECT_EQ(ReadHostFile("/dev/null").value_or("failed"), "");
  EXPECT_EQ(ReadHostFile("/dev/zero", 10).status(),
            absl::InvalidArgumentError("/dev/zero is too large: expected at most 10 bytes"));
  EXPECT_EQ(ReadHostFile("/dev").status(), absl::NotFoundError("cannot read /dev: Is a directory"));
  EXPECT_EQ(ReadHostFile("/dev/absent").status(),
            absl::NotFoundError("cannot read /dev/absent: No such file or directory"));
}

}  // namespace
}  // namespace repotxn::storage
