// The backup verbs on a store, without one and through a server, and the directories that a server
// refuses. tests/e2e/recovery/backup_restore covers load, kills and clusters.
#include <filesystem>
#include <memory>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/admin/base/retention_record.h"
#include "server/cli/verbs/commands.h"
#include "server/daemon/options/server_options.h"
#include "server/daemon/server.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_directory.h"
#include "txn/repository_objects.h"

namespace repotxn::cli {
namespace backup_verbs_test {

using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::StartsWith;

// In a line, "$" is the test's directory and "SERVER" stands for --server and its URL.
struct Step {
  std::string line;
  ExitCode code = ExitCode::kOk;
  std::string text = {};  // Part of what it prints.
};

class BackupVerbsTest : public ::testing::Test {
 protected:
  std::string At(const std::string& name) const { return directory_.path() + "/" + name; }

  void Serve(const std::string& store, const std::string& backup_directory, bool archive = false) {
    daemon::ServerOptions options;
    options.store = At(store);
    options.access_log = "";
    if (!backup_directory.empty()) options.backup_directory = At(backup_directory);
    options.archive_log = archive;
    options.store_options.archive_interval = absl::Hours(1);
    auto server = daemon::Server::Start(options);
    ASSERT_OK(server.status());
    server_ = *std::move(server);
  }

  void Stop() { server_.reset(); }
  txn::Store& store() { return *server_->store(); }

  // Removes the files below `directory` whose names start with `prefix`.
  void RemoveFiles(const std::string& directory, const std::string& prefix) const {
    std::vector<std::filesystem::path> found;
    for (const auto& entry : std::filesystem::recursive_directory_iterator(At(directory))) {
      if (entry.path().filename().string().starts_with(prefix)) found.push_back(entry.path());
    }
    ASSERT_FALSE(found.empty());
    for (const auto& path : found) std::filesystem::remove(path);
  }

  std::vector<std::string> WordsOf(const std::string& line) const {
    const std::string server = server_ != nullptr ? "--server " + server_->url() : "";
    return absl::StrSplit(absl::StrReplaceAll(line, {{"$", directory_.path()}, {"SERVER", server}}),
                          ' ');
  }

  std::string Output(const std::string& line) const {
    std::ostringstream out;
    EXPECT_EQ(Main(WordsOf(line), out, out), ExitCode::kOk) << line << "\n" << out.str();
    return out.str();
  }

  void Play(const std::vector<Step>& steps) const {
    for (const Step& step : steps) {
      std::ostringstream out;
      EXPECT_EQ(Main(WordsOf(step.line), out, out), step.code) << step.line << "\n" << out.str();
      EXPECT_THAT(out.str(), HasSubstr(step.text)) << step.line;
    }
  }

 private:
  testing::TempDirectory directory_;
  std::unique_ptr<daemon::Server> server_;
};

using enum ExitCode;

TEST_F(BackupVerbsTest, RejectsBadCommandLines) {
  Play({{"backup create $/b", kUsage, "--store is missing"},
        {"--store $/s backup create", kUsage, "needs DIR"},
        {"backup list", kUsage, "needs DIR"},
        {"backup restore $/b", kUsage, "TARGET"},
        {"backup restore $/b $/\xff", kUsage, "UTF-8"},
        {"--store $/s backup restore $/b $/t", kUsage, "not both"},
        {"backup restore $/b --repository a", kUsage, "--server or --store"},
        {"backup restore $/b $/t --repository a", kUsage, "takes no TARGET"},
        {"backup restore $/b --to a", kUsage, "--to requires --repository"},
        {"backup restore $/b $/t --at soon", kUsage, "--at"},
        {"backup prune $/b --keep 0", kUsage, "--keep"},
        {"backup prune $/b --keep-within 7", kUsage, "--keep-within"},
        {"backup list $/b", kRefused, "does not exist\n"},
        {"--store $/s repo undelete a", kUsage, "repo undelete ID PATH"},
        {"--server http://127.0.0.1:1 --token-file $/t status", kUsage, "/t: No such file"}});
  EXPECT_TRUE(std::filesystem::is_empty(At("")));
}

TEST_F(BackupVerbsTest, AFileUrlIsItsPathAndOtherUrlsAreChecked) {
  Serve("s", "b");
  Play({{"SERVER backup create file://$/b/sub", kOk, "created backup"},
        {"SERVER backup create file://$/other", kRefused, "not allowed"},
        {"SERVER backup create gs://other", kRefused, "not allowed"},
        {"backup verify $/b/sub", kOk, "problems: 0"},
        {"backup restore file://$/b/sub gs://a", kRefused, "must be on a disk"},
        {"backup restore file://$/b/sub $/b/sub/t", kRefused, "outside the backup directory"},
        {"backup restore file://$/b/sub $/t", kOk, "restored"},
        {"--store $/t backup create file://$/t/b", kRefused, "inside the store"},
        {"backup list file://b", kRefused, "absolute path"},
        {"backup list gs://a", kRefused, "not supported"}});
  for (const std::string typo : {"s3:/a/b", "S3:a", "s3//a", "s3;//a", "file:/a", "gs:/a"}) {
    Play({{"--store $/t backup create " + typo, kRefused, "s3://NAME/PREFIX"},
          {"SERVER backup create " + typo, kRefused, "not allowed"}});
  }
}

TEST_F(BackupVerbsTest, RestoresWithoutTheStoreAndNamesDamage) {
  Play({{"--store $/s init"},
        {"--store $/s repo create a"},
        {"--store $/s backup create $/s/inside", kRefused, "inside the store"},
        {"--store $/s backup create $/b", kOk, "LSN 1 "},
        {"--store $/s key put k newer"},
        {"--store $/s backup create $/b", kOk, "LSN 2 "},
        {"backup restore $/b $/s", kRefused},
        {"--store $/s backup restore $/b --repository a --to copy", kOk, "restored copy"}});
  std::filesystem::remove_all(At("s"));
  Play({{"backup restore $/b $/old --at 1", kOk, "as of LSN 1,"},
        {"--store $/old key get k", kRefused},
        {"backup prune $/b --keep 1 --dry-run", kOk, "would remove"},
        {"backup prune $/b --keep 1", kOk, "backups kept: 1"},
        {"--store $/s backup verify $/b", kOk, "problems: 0"},
        {"--store $/s backup restore $/b", kOk, "new incarnation"},
        {"--store $/s key get k", kOk, "newer"}});
  const std::filesystem::path data = *std::filesystem::directory_iterator(At("b/data"));
  std::filesystem::remove(data);
  std::filesystem::create_directory(At("empty"));
  Play({{"backup list $/b", kOk, "damaged"},
        {"backup verify $/b", kFoundWrong, data.filename()},
        {"backup restore $/b $/t", kRefused, data.filename()},
        {"backup verify $/empty", kFoundWrong, "no backup"}});
}

TEST_F(BackupVerbsTest, RehearsesARestoreAndLeavesDamageToTheOperator) {
  Serve("s", "b");
  Play({{"SERVER repo create a"},
        {"SERVER backup create"},
        {"SERVER backup verify --scratch x", kUsage, "requires --restore"},
        {"SERVER backup verify --restore --scratch none", kRefused, "scratch directory"},
        {"SERVER status"},
        {"SERVER backup verify --restore", kOk, "restored to scratch space as of LSN 1,"},
        {"SERVER backup restore --repository a --dry-run", kRefused, "--to NEW-PATH"},
        {"SERVER backup restore --repository a --to c --dry-run", kOk, "would restore c"},
        {"SERVER repo show c", kRefused},
        {"SERVER repo create b"}});
  Stop();
  std::filesystem::remove(At("s/repositories/a.git/config"));
  Play({{"--store $/s backup create $/b", kRefused, "Damaged: a"},
        {"backup verify $/b --restore --scratch $", kFoundWrong, "problems: 1"},
        {"backup restore $/b $/t", kRefused, "--at 1, which drops every change from LSN 2"},
        {"backup restore $/b $/t --at 1 --dry-run", kOk, "the directory goes on to LSN 2"},
        {"backup restore $/b $/t --allow-damaged", kFoundWrong, "damaged: a from backup"},
        {"--store $/t repo show b"}});
}

TEST_F(BackupVerbsTest, RestoresARepositoryIntoARunningStore) {
  Serve("s", "b", /*archive=*/true);
  Play({{"SERVER repo create a"},
        {"SERVER backup create"},
        {"SERVER file put a hooks/update #!/bin/sh --mode 0755"}});
  // More keys than one page of the scan.
  for (int n = 100; n < 230; ++n) {
    Play({{absl::StrCat("SERVER key put k", n, " v", n, " --repository a")}});
  }
  Play({{"SERVER backup restore --repository a", kRefused, "--to NEW-PATH"},
        {"SERVER backup restore --repository a --to api/a", kRefused, "reserved"},
        {"SERVER backup restore --repository none", kRefused, "no repository none"},
        {"SERVER backup restore --repository a --to b --at 9999", kRefused, "9999"},
        {"SERVER backup restore --repository a --to b", kOk, "as of LSN 132,"},
        {"SERVER --json file get b hooks/update", kOk, "0755"},
        {"SERVER backup restore --repository a --to early --at 1"},
        {"SERVER file get early hooks/update", kRefused}});
  for (int n = 100; n < 230; ++n) {
    Play({{absl::StrCat("SERVER key get k", n, " --repository b"), kOk, absl::StrCat("v", n)}});
  }
  EXPECT_TRUE(std::filesystem::is_empty(At("s/staging")));

  Serve("other", "");
  Play({{"SERVER backup create", kRefused, "--backup-directory"},
        {"SERVER backup restore $/b --repository a", kOk, "on this machine"},
        {"SERVER key get k229 --repository a", kOk, "v229"},
        {"SERVER backup restore $/b --repository a", kRefused, "--to NEW-PATH"}});
}

TEST_F(BackupVerbsTest, ADeletedRepositoryComesBackAsItLastWas) {
  for (const bool archive : {true, false}) {
    Serve(absl::StrCat("s", archive), absl::StrCat("b", archive), archive);
    Play({{"SERVER repo create a"},
          {"SERVER backup create"},
          {"SERVER key put k last --repository a"},
          {"SERVER repo delete a"},
          {"SERVER repo purge a"},
          {"SERVER backup create"},
          {"SERVER backup restore --repository a --at now", kRefused, "no repository a"},
          {"SERVER backup restore --repository a --to c", kOk,
           archive ? "as of LSN 2," : "later changes are not in it"},
          {"SERVER backup restore --repository a", kOk, "deleted or moved later"},
          {"SERVER key get k --repository a", archive ? kOk : kRefused}});
  }
}

TEST_F(BackupVerbsTest, ADeletedRepositoryIsNotRestoredFromBeforeAGap) {
  Serve("s", "b", /*archive=*/true);
  // The restores put each entry into an archive file of its own.
  const Step archive = {"SERVER backup restore --repository none", kRefused};
  Play({{"--store $/other init"},
        {"SERVER repo create a"},
        {"SERVER backup create", kOk, "directory: /"},
        {"SERVER key put k 2 --repository a"},
        archive,
        {"SERVER key put k 3 --repository a"},
        archive,
        {"SERVER repo delete a"},
        {"SERVER backup create"}});
  // The second file is there only if the backup has archived it.
  for (const char* const file : {"3-3-", "4-4-"}) {
    RemoveFiles("b/archive", file);
    Play({{"backup restore $/b $/t --at 3", kRefused, "not in the archive"},
          {"--store $/other backup restore $/b --repository a", kRefused, "use --at 2"}});
  }
  Play({{"SERVER backup restore --repository a --at 2", kOk, "as of LSN 2,"}});
}

TEST_F(BackupVerbsTest, AnEarlierHistoryStandsInForWhatTheNewestLacks) {
  Serve("s", "b", /*archive=*/true);
  Play({{"SERVER repo create a"},
        {"SERVER backup create"},
        {"SERVER repo create b"},
        {"SERVER key put k old --repository b"},
        {"SERVER repo delete b"}});
  Stop();
  Play({{"backup restore $/b $/new --at 1"}, {"--store $/new backup create $/b"}});
  Serve("new", "b", /*archive=*/true);
  Play({{"backup restore $/b $/t --at 3", kOk, "as of LSN 3,"},
        {"backup restore $/b $/u --at 5", kRefused, "Restorable"},
        {"SERVER backup restore --repository b", kOk, "earlier incarnation"},
        {"SERVER key get k --repository b", kOk, "old"},
        {"SERVER backup restore --repository b --to c --at 3", kOk, "as of LSN 3,"}});
}

TEST_F(BackupVerbsTest, APathThatWasUsedAgainNamesBothRepositories) {
  Serve("s", "b", /*archive=*/true);
  Play({{"SERVER repo create a"},
        {"SERVER backup create"},
        {"SERVER key put k old --repository a"},
        {"SERVER repo delete a"},
        {"SERVER repo create a"},
        {"SERVER backup restore --repository a --to b", kOk, "to restore that one, use --at"},
        {"SERVER backup create"},
        {"SERVER backup restore --repository a --to c", kOk, ".2\n"},
        {"SERVER backup list --repositories", kOk, "LSN 1 to 2  until"},
        {"backup list $/b --repositories", kOk, "restore with --at 2\nrepository a "},
        {"backup list $/b --repositories", kOk, "LSN 4 to 5\nrepository b "},
        {"SERVER backup restore --repository a --to old --at 2"},
        {"SERVER key get k --repository old", kOk, "old"}});
  EXPECT_THAT(Output("SERVER backup restore --repository b --to d"), Not(HasSubstr("warning")));
}

TEST_F(BackupVerbsTest, PruningRefusesMinutesThatCouldBeMonths) {
  Play({{"--store $/s init"}, {"--store $/s backup create $/b"}});
  for (const std::string time : {"6m", "1y6m"}) {
    Play({{"backup prune $/b --keep-within " + time, kUsage, "6mo for months"}});
  }
  Play({{"backup restore $/b $/t --at 6m", kUsage, "5min or 5mo"}});
  for (const std::string time : {"6min", "6mo", "1h30m", "500ms"}) {
    EXPECT_THAT(Output("backup prune $/b --keep-within " + time), StartsWith("backups kept: 1"));
  }
}

TEST_F(BackupVerbsTest, AnExpungeHasItsOwnExitCodeWhileBackupsMayHaveTheObjects) {
  Serve("s", "b");
  const std::string expunge = "SERVER objects expunge a ";
  Play({{"SERVER repo create a"}, {"SERVER backup create"}});
  const std::string blob = [&] {
    const auto txn = store().Begin({}).value();
    const RepositoryId id = txn->OpenRepository(*txn::RepositoryPath::Parse("a")).value();
    const ObjectId oid = txn->Objects(id).value()->WriteBlob("secret").value();
    EXPECT_OK(txn->Commit().status);
    return oid.ToHex();
  }();
  Play({{"SERVER backup create"},
        {expunge + blob, kLeftInBackups, "The backups still have them"},
        {expunge + blob + " --dry-run --json", kLeftInBackups},
        {"SERVER backup create --full"},
        {"SERVER backup prune --keep 1"},
        {expunge + blob}});
  std::filesystem::rename(At("b"), At("unmounted"));
  Play({{expunge + blob, kLeftInBackups, "The backups may still have them"}});
}

TEST_F(BackupVerbsTest, AFailedVerifyShowsUntilTheDamageIsGone) {
  Serve("s", "b");
  Play({{"SERVER repo create a"}, {"SERVER backup create"}});
  const std::filesystem::path data = *std::filesystem::directory_iterator(At("b/data"));
  Play({{"SERVER repo create b"}, {"SERVER backup create --full"}});
  std::filesystem::rename(data, At("kept"));
  Play({{"SERVER backup verify", kFoundWrong}});
  Stop();
  Serve("s", "b");
  Play({{"SERVER status", kFoundWrong, data.filename()}});
  std::filesystem::rename(At("kept"), data);
  Play({{"SERVER backup verify"}, {"SERVER status"}});

  for (const auto& file : std::filesystem::directory_iterator(At("b/data"))) {
    if (file.path() != data) std::filesystem::resize_file(file.path(), 0);
  }
  Play({{"backup restore $/b $/t", kRefused, "use --backup 2"},
        {"SERVER backup verify", kFoundWrong},
        {"SERVER backup create"},
        {"SERVER backup prune --keep 1"},
        {"SERVER backup verify"},
        {"SERVER status"}});

  Serve("empty", "b");
  Play({{"SERVER backup create", kRefused, "backup restore"},
        {"SERVER backup prune --keep 1", kRefused, "another store"}});
}

TEST_F(BackupVerbsTest, ARestoredStoreKeepsTheServersRetention) {
  Play({{"--store $/s init"}});
  txn::StoreOptions options;
  options.unreachable_grace = absl::Hours(1000);
  options.outcome_retention = absl::Hours(2000);
  options.ref_history_objects_kept = absl::Hours(3000);
  ASSERT_OK(admin::RecordRetention(At("s"), options));
  Play({{"--store $/s backup create $/b"},
        {"backup restore $/b $/t", kOk, "later changes are not in it"},
        {"--store $/t verify"}});
  const admin::RecordedRetention restored = admin::ReadRecordedRetention(At("t"));
  EXPECT_EQ(restored.unreachable_grace, options.unreachable_grace);
  EXPECT_EQ(restored.outcome_retention, options.outcome_retention);
  EXPECT_EQ(restored.ref_history_objects_kept, options.ref_history_objects_kept);
}

TEST_F(BackupVerbsTest, ARefusedDeletionNamesTheFork) {
  Serve("s", "");
  Play({{"SERVER repo create a"},
        {"SERVER repo fork --plain a team/fork"},
        {"SERVER repo delete a", kRefused, "team/fork"}});
}

TEST_F(BackupVerbsTest, AServerStaysBelowItsBackupDirectory) {
  std::filesystem::create_directory(At("real"));
  std::filesystem::create_directory(At("real2"));
  std::filesystem::create_directory_symlink(At("real"), At("b"));
  std::filesystem::create_directory_symlink(At("real2"), At("real/link"));
  Serve("real/s", "b");
  Play({{"SERVER backup create one"},
        {"SERVER backup create $/b/one/"},
        {"SERVER backup list $/real/./one", kOk, "restorable"},
        {"SERVER backup restore one restored", kOk, "real/restored"}});
  for (const std::string verb : {"create", "list", "verify", "prune", "restore one"}) {
    const std::string line = "SERVER backup " + verb;
    Play({{line + " ../real2", kRefused, "not allowed"},
          {line + " $/real2", kRefused, "not allowed"},
          {line + " $/b/../real2", kRefused, "not allowed"},
          {line + " link", kRefused, "symbolic link"},
          {line + " link/below", kRefused, "symbolic link"},
          {line + " s/lost-found", kRefused, "inside the store"}});
  }
  EXPECT_TRUE(std::filesystem::is_empty(At("real2")));
}

TEST_F(BackupVerbsTest, ServerOptionsAreChecked) {
  std::filesystem::create_directory(At("s"));
  std::filesystem::create_directory_symlink(At("s"), At("link"));
  const std::pair<const char*, const char*> cases[] = {
      {"--archive-log", "needs --backup-directory"},
      {"--backup-directory $/s", "inside the store"},
      {"--backup-directory file://$/s/b", "inside the store"},
      {"--backup-directory gs://b", "not supported"},
      {"--bucket-endpoint localhost", "http://"},
      {"--backup-directory $/link/new", "inside the store"},
      {"--backup-directory $/new/../s/b", "inside the store"},
      {"--backup-directory $/s2 --archive-log --archive-interval 1m", "OK"}};
  for (const auto& [options, text] : cases) {
    const auto line = daemon::ParseCommandLine(
        WordsOf(absl::StrCat("serve --store $/s --listen 127.0.0.1:0 ", options)));
    EXPECT_THAT(line.status().ToString(), HasSubstr(text)) << options;
  }
}

}  // namespace backup_verbs_test
}  // namespace repotxn::cli
