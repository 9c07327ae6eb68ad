// The backup verbs on a store, without one and through a server, and the directories that a server
// refuses. tests/e2e/backup_restore covers load, kills and clusters.
#include <filesystem>
#include <memory>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "cli/commands.h"
#include "daemon/server.h"
#include "daemon/server_options.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_directory.h"

namespace repotxn::cli {
namespace backup_verbs_test {

using ::testing::HasSubstr;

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
    options.archive_interval = absl::Hours(1);
    auto server = daemon::Server::Start(options);
    ASSERT_OK(server.status());
    server_ = *std::move(server);
  }

  std::vector<std::string> WordsOf(const std::string& line) const {
    const std::string server = server_ != nullptr ? "--server " + server_->url() : "";
    return absl::StrSplit(absl::StrReplaceAll(line, {{"$", directory_.path()}, {"SERVER", server}}),
                          ' ');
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
        {"backup list $/b", kRefused, "does not exist"}});
  EXPECT_TRUE(std::filesystem::is_empty(At("")));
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
          {"SERVER backup restore --repository a", kOk, "deleted or moved later"},
          {"SERVER key get k --repository a", archive ? kOk : kRefused}});
  }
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
