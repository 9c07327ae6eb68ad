// Goal: each command answers with the right exit code and a readable or parseable answer, and
// `verify` tells every fault that is planted in a store on a real disk, changes nothing in its
// repositories, and is content with a store in order.
#include "server/cli/verbs/commands.h"

#include <filesystem>
#include <fstream>
#include <map>
#include <memory>
#include <sstream>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "nlohmann/json.hpp"
#include "storage/kv/metadata_store.h"
#include "storage/posix_file_system.h"
#include "tests/runner/labels.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_directory.h"
#include "txn/format/layout.h"
#include "txn/store.h"

REPOTXN_LABEL("*.VerifyAcceptsEveryStageOfDeletion", kNoSanitizer);

namespace repotxn::cli {
namespace {

namespace fs = std::filesystem;
using ::testing::Contains;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::StartsWith;

struct Answer {
  ExitCode code;
  std::string out;
  std::string err;
};

class CommandsTest : public ::testing::Test {
 protected:
  std::string root() const { return directory_.path() + "/store"; }

  Answer Run(std::vector<std::string> words) {
    words.insert(words.begin(), {"--store", root()});
    std::ostringstream out, err;
    const ExitCode code = Main(words, out, err);
    return {code, out.str(), err.str()};
  }
  nlohmann::json RunJson(std::vector<std::string> words, ExitCode expected) {
    words.push_back("--json");
    const Answer answer = Run(words);
    EXPECT_EQ(answer.code, expected) << answer.out << answer.err;
    return nlohmann::json::parse(answer.out, nullptr, /*allow_exceptions=*/false);
  }

  // A store with two repositories, at rest.
  void MakeStore() {
    ASSERT_EQ(Run({"init"}).code, ExitCode::kOk);
    ASSERT_EQ(Run({"repo", "create", "demo"}).code, ExitCode::kOk);
    ASSERT_EQ(Run({"repo", "create", "group/wide", "--object-format", "sha256"}).code,
              ExitCode::kOk);
  }
  void Write(const std::string& path, const std::string& content) {
    const fs::path full = fs::path(root()) / path;
    fs::create_directories(full.parent_path());
    std::ofstream(full, std::ios::binary) << content;
  }
  // "check subject" of everything that verify finds.
  std::vector<std::string> Findings() {
    const nlohmann::json document = RunJson({"verify"}, ExitCode::kFoundWrong);
    std::vector<std::string> found;
    for (const nlohmann::json& finding : document["findings"]) {
      found.push_back(finding["check"].get<std::string>() + " " +
                      finding["subject"].get<std::string>());
    }
    return found;
  }
  // Path and content of every file below repositories/.
  std::map<std::string, std::string> RepositoryFiles() {
    std::map<std::string, std::string> files;
    for (const auto& entry : fs::recursive_directory_iterator(root() + "/repositories")) {
      std::string content;
      if (entry.is_symlink()) {
        content = fs::read_symlink(entry.path()).string();
      } else if (entry.is_regular_file()) {
        std::ifstream in(entry.path(), std::ios::binary);
        content.assign(std::istreambuf_iterator<char>(in), {});
      }
      files[entry.path().string()] = content;
    }
    return files;
  }

  testing::TempDirectory directory_;
};

TEST_F(CommandsTest, CreatesListsAndShowsRepositories) {
  MakeStore();

  const Answer list = Run({"repo", "list"});
  EXPECT_EQ(list.code, ExitCode::kOk);
  EXPECT_THAT(list.out, HasSubstr("sha1  demo\n"));
  EXPECT_THAT(list.out, HasSubstr("sha256  group/wide\n"));

  const nlohmann::json shown = RunJson({"repo", "show", "group/wide.git"}, ExitCode::kOk);
  EXPECT_EQ(shown["path"], "group/wide");
  EXPECT_EQ(shown["format"], "sha256");
  EXPECT_EQ(shown["head"], "ref: refs/heads/main");
  EXPECT_THAT(shown["refs"], IsEmpty());
  EXPECT_EQ(shown["id"].get<std::string>().size(), 32u);
}

TEST_F(CommandsTest, ExitCodesTellUsageAbsenceAndRefusalApart) {
  EXPECT_EQ(Run({"frobnicate"}).code, ExitCode::kUsage);
  EXPECT_EQ(Run({"repo", "list"}).code, ExitCode::kCannotOpen);
  EXPECT_EQ(Run({"verify"}).code, ExitCode::kCannotOpen);
  EXPECT_FALSE(fs::exists(root())) << "a question made a store";
  MakeStore();
  std::string format;
  std::getline(std::ifstream(fs::path(root()) / "STORE"), format);
  EXPECT_EQ(format, "repotxn store, format 7");

  EXPECT_EQ(Run({"init"}).code, ExitCode::kRefused);
  EXPECT_EQ(Run({"repo", "create", "demo"}).code, ExitCode::kRefused);
  EXPECT_EQ(Run({"repo", "create", "demo/below"}).code, ExitCode::kRefused);
  EXPECT_EQ(Run({"repo", "show", "absent"}).code, ExitCode::kRefused);
  EXPECT_EQ(Run({"verify", "absent"}).code, ExitCode::kRefused);
  const nlohmann::json error = RunJson({"repo", "show", "absent"}, ExitCode::kRefused);
  EXPECT_EQ(error["error"]["code"], "not_found");
}

TEST_F(CommandsTest, ListsAndDropsConsumers) {
  MakeStore();
  {
    auto store = txn::Store::Open(root(), {});
    ASSERT_THAT(store, testing::IsOk());
    ASSERT_THAT((*store)->CreateConsumer("webhook", {}), testing::IsOk());
    for (const char* group : {"one", "two"}) {
      ASSERT_TRUE((*store)->Run({}, [&](txn::Transaction& txn) { return txn.EnsureGroup(group); }).committed());
    }
    ASSERT_THAT((*store)->CreateConsumer("mail", {}), testing::IsOk());
    ASSERT_THAT((*store)->Close(), testing::IsOk());
  }

  const nlohmann::json list = RunJson({"consumers", "list"}, ExitCode::kOk);
  ASSERT_EQ(list["consumers"].size(), 2u);
  EXPECT_EQ(list["consumers"][0]["name"], "mail");
  EXPECT_EQ(list["consumers"][0]["lag_entries"], 0);
  EXPECT_EQ(list["consumers"][0]["dropped"], false);
  EXPECT_EQ(list["consumers"][1]["lag_entries"], 2);
  EXPECT_THAT(Run({"consumers", "list"}).out,
              HasSubstr("  behind by 2 entries, "));
  EXPECT_EQ(Run({"verify"}).code, ExitCode::kOk);
  EXPECT_EQ(Run({"consumers", "drop", "webhook"}).code, ExitCode::kOk);
  EXPECT_EQ(RunJson({"consumers", "drop", "webhook"}, ExitCode::kRefused)["error"]["code"], "not_found");
  EXPECT_EQ(RunJson({"consumers", "list"}, ExitCode::kOk)["consumers"].size(), 1u);
  EXPECT_EQ(Run({"consumers", "drop"}).code, ExitCode::kUsage);
}

TEST_F(CommandsTest, VerifyIsContentWithAStoreAtRestAndLeavesItsRepositoriesAlone) {
  MakeStore();
  const auto before = RepositoryFiles();

  const Answer verify = Run({"verify"});
  const nlohmann::json document = RunJson({"verify"}, ExitCode::kOk);

  EXPECT_EQ(verify.code, ExitCode::kOk) << verify.out;
  EXPECT_THAT(verify.out, HasSubstr("everything is fine"));
  EXPECT_EQ(document["looked_at"]["repositories"], 2);
  EXPECT_EQ(document["looked_at"]["fsck"], 2);
  EXPECT_GE(document["looked_at"]["refs"], 2);
  EXPECT_EQ(RepositoryFiles(), before);
}

// B8: without the clean marker nothing else is judged, nothing is mended, and recover puts it
// right.
TEST_F(CommandsTest, VerifyOfACrashedStoreAsksForRecoveryAndMendsNothing) {
  MakeStore();
  fs::remove(root() + "/CLEAN");
  Write("staging/half-done", "x");

  EXPECT_THAT(Findings(), ::testing::ElementsAre("clean-marker CLEAN"));
  EXPECT_TRUE(fs::exists(root() + "/staging/half-done"));
  const nlohmann::json recovered = RunJson({"recover"}, ExitCode::kOk);
  EXPECT_EQ(recovered["was_clean"], false);
  EXPECT_EQ(Run({"verify"}).code, ExitCode::kOk);
  EXPECT_FALSE(fs::exists(root() + "/staging/half-done"));
}

// CORE-17, C011
TEST_F(CommandsTest, VerifyTellsLeftOversBeforeOpeningWipesThem) {
  MakeStore();
  Write("staging/half-done", "x");
  Write("snapshots/old/HEAD", "x");
  Write("lost-found/thing", "x");
  Write("stranger", "x");

  const std::vector<std::string> found = Findings();

  for (const char* expected : {"left-over staging/half-done", "left-over snapshots/old",
                               "left-over lost-found/thing", "layout stranger"}) {
    EXPECT_THAT(found, Contains(expected));
  }
}

// C001, C002, C074
TEST_F(CommandsTest, VerifyTellsLocksInRepositoriesAndWhatTheCatalogueDoesNotKnow) {
  MakeStore();
  Write("repositories/demo.git/packed-refs.lock", "");
  fs::create_symlink("@id/00/nothing.git", root() + "/repositories/ghost.git");
  fs::remove(root() + "/repositories/group/wide.git");

  const std::vector<std::string> found = Findings();

  EXPECT_THAT(found, Contains(::testing::EndsWith("packed-refs.lock")));
  EXPECT_THAT(found, Contains("catalogue repositories/ghost.git"));
  EXPECT_THAT(found, Contains("catalogue group/wide"));
}

// C158: damage is found without anybody happening to read that object.
TEST_F(CommandsTest, VerifyTellsARefThatNamesAnObjectThatIsNotThere) {
  MakeStore();
  Write("repositories/demo.git/refs/heads/main", "1234567890123456789012345678901234567890\n");
  EXPECT_THAT(Findings(), Contains("fsck demo"));
}

// C106, C107: a log that lost its end looks whole; the clean marker knows better.
TEST_F(CommandsTest, VerifyTellsADamagedLogAndDoesNotOpenTheStore) {
  MakeStore();
  for (const auto& entry : fs::directory_iterator(root() + "/log")) {
    std::fstream file(entry.path(), std::ios::in | std::ios::out | std::ios::binary);
    file.seekp(0);
    file << std::string(200, 'x');
  }

  EXPECT_THAT(Findings(), Contains(StartsWith("log ")));
  EXPECT_TRUE(fs::exists(root() + "/CLEAN")) << "the store was opened";
  EXPECT_EQ(Run({"log", "verify"}).code, ExitCode::kFoundWrong);
}

TEST_F(CommandsTest, LogVerifyCountsWhatAClosedStoreRetains) {
  MakeStore();
  const nlohmann::json document = RunJson({"log", "verify"}, ExitCode::kOk);
  EXPECT_TRUE(document["ok"].get<bool>());
  EXPECT_GE(document["log"]["segments"], 1);
  EXPECT_EQ(document["log"]["torn_bytes"], 0);
}

// LOG-05
TEST_F(CommandsTest, RefusesAStoreThatSomebodyHasOpen) {
  MakeStore();
  auto store = txn::Store::Open(root(), txn::StoreOptions());
  ASSERT_OK(store.status());

  const Answer verify = Run({"verify"});

  EXPECT_EQ(verify.code, ExitCode::kCannotOpen);
  EXPECT_THAT(verify.err, HasSubstr("in use"));
  EXPECT_EQ(Run({"log", "verify"}).code, ExitCode::kCannotOpen);
  EXPECT_OK((*store)->Close());
}

TEST_F(CommandsTest, HelpAndVersionNeedNoStore) {
  std::ostringstream out, err;
  EXPECT_EQ(Main({"--version"}, out, err), ExitCode::kOk);
  EXPECT_THAT(out.str(), StartsWith("repotxn "));
  EXPECT_EQ(Main({"--help"}, out, err), ExitCode::kOk);
  EXPECT_THAT(out.str(), HasSubstr("usage:"));
  EXPECT_EQ(err.str(), "");
}

TEST_F(CommandsTest, AdoptSaysWhenItFindsNothing) {
  MakeStore();
  fs::create_directories(root() + "/incoming");
  EXPECT_EQ(Run({"adopt", "--tree", "incoming"}).out, "no bare repositories found in incoming\n");
  EXPECT_THAT(Run({"adopt", "--tree", "s/incoming"}).err, HasSubstr("relative to the store's root"));
  EXPECT_THAT(Run({"adopt", "x.git", "x"}).err, HasSubstr("relative to the store's root"));
}

TEST_F(CommandsTest, AdoptRefusesPathsThatAreTakenOrReserved) {
  MakeStore();
  const auto make_bare = [this](const std::string& directory) {
    ASSERT_EQ(std::system(("git init -q --bare '" + root() + "/" + directory + "'").c_str()), 0);
  };
  make_bare("one/demo.git");
  EXPECT_EQ(Run({"adopt", "--dry-run", "--tree", "one"}).code, ExitCode::kRefused);
  EXPECT_EQ(Run({"adopt", "--tree", "one"}).code, ExitCode::kRefused);
  EXPECT_THAT(Run({"adopt", "--tree", "one", "api"}).err, HasSubstr("reserved"));
  EXPECT_THAT(Run({"adopt", "one/demo.git", "api/demo"}).err, HasSubstr("reserved"));

  make_bare("two/api/x.git");
  make_bare("two/y.git");
  fs::create_symlink("y.git/HEAD", root() + "/two/note");
  EXPECT_THAT(Run({"adopt", "--dry-run", "--tree", "two"}).out, HasSubstr("1 can be adopted, 1 skipped"));
  EXPECT_THAT(Run({"adopt", "--tree", "two"}).out, HasSubstr("1 adopted, 1 skipped"));

  // An embedder need not serve the REST interface.
  ASSERT_OK_AND_ASSIGN(const auto store, txn::Store::Open(root(), {}));
  EXPECT_OK(store->Adopt("one/demo.git", txn::RepositoryPath::Parse("api/demo").value(), {}).status());
  EXPECT_OK(store->Close());
}

TEST_F(CommandsTest, AdoptsAPlainRepositoryAndGivesItBack) {
  MakeStore();
  fs::create_directories(root() + "/incoming");
  ASSERT_EQ(std::system(("git init -q --bare '" + root() + "/incoming/old.git'").c_str()), 0);
  Write("incoming/old.git/FETCH_HEAD", "");
  Write("incoming/broken.git/HEAD", "nonsense\n");
  fs::create_directories(root() + "/incoming/broken.git/objects");
  fs::create_directories(root() + "/incoming/broken.git/refs");

  const nlohmann::json plan = RunJson({"adopt", "--dry-run", "--tree", "incoming"}, ExitCode::kFoundWrong);
  ASSERT_EQ(plan["repositories"].size(), 2u);
  EXPECT_FALSE(plan["repositories"][0]["adopted"].get<bool>());
  EXPECT_TRUE(fs::exists(root() + "/incoming/old.git/FETCH_HEAD"));

  EXPECT_EQ(Run({"adopt", "incoming/broken.git", "broken"}).code, ExitCode::kRefused);
  const nlohmann::json done = RunJson({"adopt", "incoming/old.git", "group/old"}, ExitCode::kOk);
  EXPECT_TRUE(done["repositories"][0]["adopted"].get<bool>());
  EXPECT_EQ(done["repositories"][0]["set_aside"][0]["path"], "FETCH_HEAD");
  EXPECT_FALSE(fs::exists(root() + "/incoming/old.git"));
  EXPECT_THAT(Run({"repo", "list"}).out, HasSubstr("group/old"));
  EXPECT_EQ(Run({"reconcile"}).code, ExitCode::kOk);

  EXPECT_EQ(Run({"unadopt", "incoming/back.git", "group/old"}).code, ExitCode::kOk);
  EXPECT_TRUE(fs::exists(root() + "/incoming/back.git/FETCH_HEAD"));
  EXPECT_THAT(Run({"repo", "list"}).out, ::testing::Not(HasSubstr("group/old")));
}

TEST_F(CommandsTest, VerifyAcceptsEveryStageOfDeletion) {
  MakeStore();
  const std::string id = RunJson({"repo", "show", "demo"}, ExitCode::kOk)["id"];
  const std::vector<std::vector<std::string>> steps = {
      {"repo", "delete", "demo"},        {"repo", "create", "demo"},        {"repo", "undelete", id, "back"},
      {"repo", "move", "back", "moved"}, {"repo", "pool", "moved", "pool"}, {"repo", "fork", "--plain", "moved", "fork"},
      {"repo", "delete", "fork"},        {"repo", "delete", "moved"},       {"repo", "delete", "pool"}};
  for (const std::vector<std::string>& step : steps) {
    SCOPED_TRACE(step[1] + " " + step[2]);
    RunJson(step, ExitCode::kOk);
    RunJson({"verify"}, ExitCode::kOk);
  }

  txn::StoreOptions options;
  options.background_thread = false;
  options.undelete_retention = absl::ZeroDuration();
  {
    ASSERT_OK_AND_ASSIGN(const auto store, txn::Store::Open(root(), options));
    EXPECT_THAT(store->ListDeletedRepositories().value(), ::testing::SizeIs(3));
    // Purges of linked repositories can conflict within one round.
    for (int round = 0; round < 3; ++round) ASSERT_OK(store->RunBackgroundWork());
    EXPECT_THAT(store->ListDeletedRepositories().value(), IsEmpty());
    ASSERT_OK(store->Close());
  }
  RunJson({"verify"}, ExitCode::kOk);
}

TEST_F(CommandsTest, VerifyAcceptsADeletedForkWhoseSourceHasLeft) {
  MakeStore();
  RunJson({"repo", "fork", "--plain", "demo", "fork"}, ExitCode::kOk);
  RunJson({"repo", "delete", "fork"}, ExitCode::kOk);
  EXPECT_EQ(Run({"unadopt", "out.git", "demo"}).code, ExitCode::kRefused);
  {
    // Earlier releases let the source go. Without the rows of the links, this one does too.
    const auto disk = storage::OpenPosixFileSystem(root()).value();
    const auto rows = storage::MetadataStore::Open(disk.get(), txn::layout::Metadata()).value();
    storage::MetadataBatch batch;
    batch.DeleteRange("l/", storage::PrefixEnd("l/"));
    ASSERT_OK(rows->Write(batch, storage::MetadataSync::kSynced));
    ASSERT_OK(rows->Close());
  }
  RunJson({"unadopt", "out.git", "demo"}, ExitCode::kOk);
  fs::remove_all(root() + "/out.git");
  EXPECT_THAT(RunJson({"verify"}, ExitCode::kOk).dump(), HasSubstr("not checked"));
}

TEST_F(CommandsTest, VerifyFindsDamageInADeletedRepository) {
  MakeStore();
  const fs::path directory = fs::canonical(root() + "/repositories/demo.git");
  RunJson({"repo", "delete", "demo"}, ExitCode::kOk);
  Write(directory / "refs/heads/main", std::string(40, '1') + "\n");
  EXPECT_THAT(Findings(), Contains(StartsWith("fsck demo (deleted, id ")));
  fs::remove_all(directory);
  EXPECT_THAT(Findings(), Contains(StartsWith("catalogue demo (deleted, id ")));
}

}  // namespace
}  // namespace repotxn::cli
