// The permissions of backup directories and exports, also where chmod is refused.
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/syscall.h>

#include <cerrno>
#include <cstddef>
#include <filesystem>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/backup_directory/directory_session.h"
#include "storage/bucket.h"
#include "storage/posix_file_system.h"
#include "tests/runner/labels.h"
#include "tests/txn/git_store.h"
#include "txn/backup.h"
#include "txn/export.h"

REPOTXN_LABEL("*.BackupsAndExportsNeedNoChmod", kThreads);

namespace repotxn::testing {
namespace backup_share_test {

using std::filesystem::perms;

// Makes chmod fail in this thread and its children, as on a share with fixed modes.
bool RefuseChmodInThisThread() {
  std::vector<sock_filter> program = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr))};
  std::vector<uint32_t> calls = {SYS_fchmod, SYS_fchmodat};
#ifdef SYS_chmod
  calls.push_back(SYS_chmod);
#endif
  for (const uint32_t call : calls) {
    program.push_back(BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, call, 0, 1));
    program.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM));
  }
  program.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW));
  const sock_fprog filter = {static_cast<uint16_t>(program.size()), program.data()};
  return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
         prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) == 0;
}

perms BitsOfGroupAndOthers(const std::string& path) {
  return std::filesystem::status(path).permissions() & (perms::group_all | perms::others_all);
}

TEST(BackupShareTest, BackupsAndExportsNeedNoChmod) {
  GitStore world;
  world.git().Run(
      "git init -q -b main work; git -C work commit -q --allow-empty -m first; mkdir -m 700 b out");
  world.Create("app");
  ASSERT_OK(world.Push("work", "main", "app", "refs/heads/main"));
  const std::string top = world.git().path();
  ASSERT_OK_AND_ASSIGN(const auto exported, txn::OpenExport(world.store(), Path("app"), {}));
  bool is_refused = false;
  std::thread([&] {
    is_refused = RefuseChmodInThisThread();
    if (!is_refused) return;
    const auto file = storage::StorePath::Literal("data/file");
    const auto share = txn::backup::OpenBackupDirectory(top + "/b").value();
    EXPECT_OK(share->Mark(file));
    // The modes of a store are data.
    EXPECT_THAT(storage::OpenPosixFileSystem(top + "/b").value()->SetPermissions(file, 0755),
                StatusIs(absl::StatusCode::kPermissionDenied));

    ASSERT_OK_AND_ASSIGN(const auto target, txn::ExportDirectory::Create(top + "/out", {}));
    const txn::ByteSource source = exported->source();
    std::string buffer(4096, '\0');
    while (const size_t size = source(absl::MakeSpan(buffer)).value()) {
      ASSERT_OK(target->Write(buffer.substr(0, size)));
    }
    EXPECT_OK(target->Finish());
  }).join();
  if (!is_refused) GTEST_SKIP() << "not applicable: the kernel has no seccomp filters";
  EXPECT_EQ(world.git().Oid("git -C out rev-parse main"),
            world.git().Oid("git -C work rev-parse main"));
  EXPECT_EQ(BitsOfGroupAndOthers(top + "/out"), perms::none);
}

TEST(BackupShareTest, ANewDirectoryIsNoMoreReadableThanTheStore) {
  GitStore world;
  const std::string top = world.git().path();
  world.git().Run("chmod 755 .; chmod 700 store; mkdir -m 700 closed; mkdir -m 755 closed/s old");
  for (const char* const name : {"/new/b", "/old"}) {
    ASSERT_OK(world.store().backups()->Create(top + name, {}));
  }
  EXPECT_EQ(BitsOfGroupAndOthers(top + "/new/b"), perms::none);
  EXPECT_EQ(BitsOfGroupAndOthers(top + "/old"), static_cast<perms>(0050));
  for (const char* const store : {"/closed/s", "/closed/missing"}) {
    const std::string made = absl::StrCat(top, "/like", store);
    ASSERT_OK(storage::MakeRootDirectoryLike(made, absl::StrCat(top, store)));
    EXPECT_EQ(BitsOfGroupAndOthers(made), perms::none);
  }
}

// The files below `directory` that an account without rights of owner or group can read.
std::string OpenFiles(GitStore& world, const std::string& directory) {
  return world.git().Run(absl::StrCat(
      "find ", directory, " -type d ! -perm -o+x -prune -o -type f -perm -o+r -printf '%P\\n'"));
}

// Writes a store, a backup, a restored store and an export into directories named after `prefix`.
void WriteAllKinds(GitStore& world, const std::string& prefix) {
  const std::string top = absl::StrCat(world.git().path(), "/", prefix);
  ASSERT_OK(txn::Store::Open(top + "store", GitStore::Options()).value()->Close());
  ASSERT_OK(world.store().backups()->Create(top + "backup", {}));
  ASSERT_OK(txn::RestoreBackup(top + "backup", top + "restored", {}));
  ASSERT_OK(txn::ExportRepository(world.store(), Path("app"), top + "export", {}));
}

TEST(BackupShareTest, OthersCanReadNothingInNewOrEmptyDirectories) {
  GitStore world;
  world.Create("app");
  world.git().Run(
      "chmod 755 .; mkdir -m 755 new old; cd old; mkdir -m 777 store backup restored export");

  ASSERT_NO_FATAL_FAILURE(WriteAllKinds(world, "new/"));
  ASSERT_NO_FATAL_FAILURE(WriteAllKinds(world, "old/"));

  EXPECT_EQ(OpenFiles(world, "new old"), "");
  EXPECT_EQ(world.git().Run("stat -c %a new old old/store"), "755\n755\n770\n");
}

TEST(BackupShareTest, ADirectoryThatStaysOpenShowsNoContent) {
  GitStore world;
  world.Create("app");
  world.git().Run("mkdir -m 755 shared; cd shared; mkdir -m 1777 store backup restored bucket");

  ASSERT_NO_FATAL_FAILURE(WriteAllKinds(world, "shared/"));
  ASSERT_OK_AND_ASSIGN(const auto bucket, storage::OpenBucket(absl::StrCat(
                                              "file://", world.git().path(), "/shared/bucket")));
  for (const char* const name : {"object", "below/object"}) {
    ASSERT_OK_AND_ASSIGN(const auto upload, bucket->Put(name, {}));
    ASSERT_OK(upload->Finish());
  }

  EXPECT_EQ(world.git().Run("stat -c %a shared/store"), "1777\n");
  // These hold ids and positions.
  const auto markers = ::testing::MatchesRegex("((store|restored)/(STORE|LOCK|CLEAN)\n)*");
  EXPECT_THAT(OpenFiles(world, "shared"), markers);
}

}  // namespace backup_share_test
}  // namespace repotxn::testing
