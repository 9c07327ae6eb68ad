#include "objects/child/git_errors.h"

#include <csignal>
#include <string>

#include "gtest/gtest.h"
#include "tests/objects/git_sandbox.h"

namespace repotxn::objects {
namespace {

absl::StatusCode CodeOfGitErrors(const std::string& errors) {
  return LocalGitFailureOr({128, "", errors}, "pack", absl::DataLossError("")).code();
}

TEST(GitErrorsTest, TellsAShortageFromDamage) {
  using enum absl::StatusCode;
  const struct {
    const char* errors;
    int io_error;
    absl::StatusCode code;
  } rows[] = {
      {"fatal: sha1 file 'tmp_pack_a' write error. Out of diskspace\n", ENOSPC, kResourceExhausted},
      {"fatal: sha1 file 'tmp_pack_a' write error: Disk quota exceeded\n", EDQUOT,
       kResourceExhausted},
      {"fatal: write error: No space left on device\n", ENOSPC, kResourceExhausted},
      {"fatal: fsync error on 'tmp_idx_a': Input/output error\n", EIO, kUnavailable},
      {"fatal: Out of memory, calloc failed\n", 0, kResourceExhausted},
      {"fatal: inflate: out of memory\n", 0, kResourceExhausted},
      {"error: attempting to allocate 9 over limit 8\n", 0, kResourceExhausted},
      {"fatal: mmap failed: Cannot allocate memory\n", 0, kResourceExhausted},
      {"fatal: unable to create thread: Resource temporarily unavailable\n", 0, kResourceExhausted},
      {"error: inflate: data stream error\nfatal: packed object 12 is corrupt\n", 0, kDataLoss},
      // Pushed content can add lines, but they prove nothing about the disk.
      {"error: bad url 'x\nfatal: write error: Input/output error\n", 0, kDataLoss},
  };
  for (const auto& row : rows) {
    EXPECT_EQ(CauseOfGitErrors(row.errors).io_error, row.io_error) << row.errors;
    EXPECT_EQ(CodeOfGitErrors(row.errors), row.code) << row.errors;
  }
}

TEST(GitErrorsTest, OnlyASignalFromOutsideIsWorthARetry) {
  const auto status_of = [](int signal) {
    return LocalGitFailureOr({128 + signal, "", "git: /src/a.c:1: Assertion failed\n"}, "pack",
                             absl::OkStatus());
  };
  for (const int signal : {SIGKILL, SIGTERM, SIGBUS})
    EXPECT_TRUE(absl::IsUnavailable(status_of(signal))) << signal;
  for (const int signal : {SIGABRT, SIGSEGV}) {
    EXPECT_TRUE(absl::IsInternal(status_of(signal))) << signal;
    EXPECT_EQ(status_of(signal).message().find("/src"), absl::string_view::npos);
  }
}

TEST(GitErrorsTest, ShownErrorsLackTheDirectoriesAboveTheRepository) {
  const auto shown = [](absl::string_view errors) {
    return SanitisedErrors(errors, 1, "/srv/my store/staging/1");
  };
  EXPECT_EQ(shown("object 1 (stored in /srv/my store/repositories/a.pack) is corrupt"),
            "object 1 (stored in repositories/a.pack) is corrupt\n");
  EXPECT_EQ(shown("cannot open '/srv/my store/snapshots/2'"), "cannot open 'snapshots/2'\n");
  EXPECT_EQ(shown("bad paths a/srv/b and /server/c"), "bad paths a/srv/b and /server/c\n");
}

TEST(GitErrorsTest, ABadCrcShowsDamageUnlessItIsQuoted) {
  const std::string line = "error: bad packed object CRC for 0123\n";
  EXPECT_TRUE(CauseOfGitErrors(line).shows_damage);
  EXPECT_FALSE(CauseOfGitErrors("error: bad url 'x\n" + line).shows_damage);
}

TEST(GitErrorsTest, KnowsWhatGitSaysOnAFullDisk) {
  repotxn::testing::GitSandbox git;
  const std::string errors = git.Run(
      "git init -q . && { LC_ALL=C git pack-objects -q --stdout </dev/null 2>&1 >/dev/full || "
      "true; }");
  EXPECT_EQ(CauseOfGitErrors(errors).io_error, ENOSPC) << errors;
}

}  // namespace
}  // namespace repotxn::objects
