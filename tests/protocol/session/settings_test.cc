// Settings that are refused, reported or unreadable. tests/e2e/git/differential covers the obeyed
// ones.
#include <cstdlib>
#include <fstream>
#include <string>
#include <vector>

#include "absl/strings/str_split.h"
#include "gmock/gmock.h"
#include "objects/child/served_settings.h"
#include "objects/config/parsed_config.h"
#include "objects/git_child.h"
#include "protocol/fetch/fetch_policy.h"
#include "protocol/push/push_policy.h"
#include "protocol/server.h"
#include "tests/daemon/git_client.h"
#include "tests/support/status_matchers.h"
#include "txn/capture.h"
#include "txn/write_snapshot.h"

namespace repotxn::protocol {
namespace {

using absl::StatusCode;
using objects::ParsedConfig;
using objects::SettingSupport;
using repotxn::testing::StatusIs;
using ::testing::Contains;
using ::testing::HasSubstr;
using ::testing::Not;

TEST(ServedSettingsTest, TheManualHasTheSameTable) {
  std::vector<std::string> documented;
  std::ifstream manual(REPOTXN_SOURCE_DIR "/docs/reference/git-settings.md");
  for (std::string line; std::getline(manual, line);) {
    const std::vector<std::string> cells = absl::StrSplit(line, " | ");
    if (!line.starts_with("| `")) continue;
    for (const absl::string_view name : absl::StrSplit(cells[0].substr(2), ", ")) {
      documented.push_back(absl::StrCat(name, " ", cells[1]));
    }
  }
  std::vector<std::string> coded;
  for (const objects::ServedSetting& row : objects::ServedSettings()) {
    const char* treatment = row.support == SettingSupport::kObeyed ? "Obeyed" : "Unsupported";
    if (row.support == SettingSupport::kNoEffect) treatment = "No effect";
    coded.push_back(absl::StrCat("`", row.name, "` ", treatment));
  }
  EXPECT_THAT(documented, ::testing::UnorderedElementsAreArray(coded));
}

TEST(ServedSettingsTest, TheTableHasEveryServerSettingThatGitLists) {
  testing::GitClient git;
  std::vector<std::string> names;
  for (const objects::ServedSetting& row : objects::ServedSettings()) names.emplace_back(row.name);
  for (const char* program :
       {"git", static_cast<const char*>(std::getenv("REPOTXN_CURRENT_GIT"))}) {
    if (program == nullptr) GTEST_SKIP() << "REPOTXN_CURRENT_GIT is not set";
    const std::string keys = git.RunProgram("", {program, "help", "--config"}).out;
    ASSERT_THAT(keys, HasSubstr("receive.denyDeletes"));
    for (const absl::string_view key : absl::StrSplit(keys, '\n')) {
      for (const char* section : {"receive.", "transfer.", "upload", "lsrefs.", "include"}) {
        if (!absl::StartsWith(key, section) || absl::StartsWith(key, "receive.fsck.")) continue;
        EXPECT_THAT(names, Contains(std::string(key)));
      }
    }
  }
}

TEST(ParsedConfigTest, OpensNoIncludedFile) {
  testing::GitClient git;
  std::ofstream(git.Tree("more")) << "[a]\nb = included\n";
  ASSERT_OK_AND_ASSIGN(
      const ParsedConfig config,
      ParsedConfig::Parse("[x \"[include]\"] y = [Include\n[INCLUDE] path = " + git.Tree("more")));
  ASSERT_EQ(config.settings().size(), 2u);
  EXPECT_EQ(config.settings()[0].key, "x.[include].y");
  EXPECT_EQ(config.settings()[0].value, "[Include");
  EXPECT_EQ(config.settings()[1].key, "include.path");
}

TEST(ParsedConfigTest, ContinuesValuesAsGitDoes) {
  ASSERT_OK_AND_ASSIGN(const ParsedConfig config,
                       ParsedConfig::Parse("[a]b=c\\\n\n[receive]\nhideRefs=\\\r\n\trefs/\\\nx\n"
                                           "# comment \\\nhideRefs=\"\" refs/y\n"));
  ASSERT_OK_AND_ASSIGN(const auto hidden, config.HiddenRefs("receive"));
  EXPECT_THAT(hidden, ::testing::ElementsAre("refs/x", "refs/y"));
}

TEST(ParsedConfigTest, RefusesSettingsThatGitWouldCutShort) {
  using namespace std::string_literals;
  for (const std::string& text : {"[receive \"hiderefs\0\"]x = refs/a"s, "[a]b = c\0d"s}) {
    EXPECT_THAT(ParsedConfig::Parse(text), StatusIs(StatusCode::kInvalidArgument));
  }
}

TEST(ParsedConfigTest, KeepsWhiteSpaceInsideAValueAndHidesDespiteItAtTheEnds) {
  ASSERT_OK_AND_ASSIGN(
      const ParsedConfig config,
      ParsedConfig::Parse("[core]hooksPath = /h\t k\t\n[transfer]hideRefs = refs/x \\\n\n"
                          "hideRefs = \frefs/y\v\n"));
  EXPECT_EQ(config.settings().front().value, "/h\t k");
  ASSERT_OK_AND_ASSIGN(const auto hidden, config.HiddenRefs("uploadpack"));
  EXPECT_THAT(hidden, ::testing::ElementsAre("refs/x", "refs/y"));
}

TEST(ParsedConfigTest, KeepsWholeNamesOfSections) {
  const std::string name(300, 'a');
  ASSERT_OK_AND_ASSIGN(const ParsedConfig config,
                       ParsedConfig::Parse("[" + name + "]k\n[A.B \"C\"]k\n[a \"\"]k"));
  EXPECT_TRUE(config.Has(name + ".k"));
  EXPECT_TRUE(config.Has("a.b.C.k"));
  EXPECT_TRUE(config.Has("a..k"));
}

TEST(ParsedConfigTest, RefusesKeysThatWouldExhaustMemory) {
  std::string text = "[" + std::string(1 << 20, 'a') + "]\n";
  for (int i = 0; i < 100; ++i) text += "b\n";
  EXPECT_THAT(ParsedConfig::Parse(text), StatusIs(StatusCode::kInvalidArgument));
}

TEST(StrictPolicyTest, AProtectionThatCannotBeReadIsAnError) {
  for (const char* text :
       {"[receive]denyDeletes=ture", "[receive]denyDeletes=ture\ndenyDeletes=true",
        "[receive]denyDeleteCurrent=wran", "[http]receivepack=nope", "[receive]maxInputSize=1 MB",
        "[transfer]hideRefs", "[receive \"fsck\"]badDate=off", "[core]hooksPath=../hooks",
        "[core]hooksPath=~no-such-user/hooks", "[include]path=x"}) {
    ASSERT_OK_AND_ASSIGN(const ParsedConfig config, ParsedConfig::Parse(text));
    EXPECT_THAT(PushPolicy::Parse(config), StatusIs(StatusCode::kFailedPrecondition)) << text;
  }
}

TEST(FetchPolicyTest, ASessionNeverAdmitsHiddenTipsByDefault) {
  const auto defaults = [](const char* text) {
    return FetchPolicy::Parse(*ParsedConfig::Parse(text))->DefaultsFor(FetchStep::kSession);
  };
  EXPECT_THAT(defaults(""), Contains("uploadpack.allowReachableSHA1InWant=true"));
  EXPECT_THAT(defaults("[transfer]hideRefs=refs/private"), ::testing::IsEmpty());
}

TEST(GitProgramTest, RefusesWhatIsNoSupportedGit) {
  testing::GitClient git;
  const std::string before = objects::GitSearchPath();
  std::ofstream(git.Tree("git")) << "#!/bin/sh\necho git version 2.30.2\n";
  EXPECT_THAT(objects::SetGitProgram(git.Tree("git")), StatusIs(StatusCode::kNotFound));
  ASSERT_TRUE(git.RunProgram("", {"chmod", "+x", git.Tree("git")}).ok());
  EXPECT_THAT(std::string(objects::SetGitProgram(git.Tree("git")).message()), HasSubstr("2.30.2"));
  EXPECT_THAT(objects::SetGitProgram("false"), StatusIs(StatusCode::kFailedPrecondition));
  EXPECT_EQ(objects::GitSearchPath(), before);
}

TEST(GitProgramTest, ChildrenRunTheChosenProgram) {
  testing::GitClient git;
  std::ofstream(git.Tree("git")) << "#!/bin/sh\necho git version 3.0.0\n";
  ASSERT_TRUE(git.RunProgram("", {"chmod", "+x", git.Tree("git")}).ok());
  ASSERT_OK(objects::SetGitProgram(git.Tree("git")));
  objects::GitCommand command;
  command.repository = "/";
  command.arguments = {"version"};
  const auto result = objects::RunGit(command, nullptr, {});
  const std::string hook_path = objects::HookSearchPath();
  ASSERT_OK(objects::SetGitProgram("git"));

  ASSERT_OK(result.status());
  EXPECT_EQ(result->output, "git version 3.0.0\n");
  EXPECT_EQ(hook_path.substr(0, hook_path.find(':')) + "/git", git.Tree("git"));
}

class StoredSettingsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    Open();
    git_.Init("work", {});
    git_.Commit("work", "file", "one");
    git_.Must("work", {"branch", "private/fix"});
    git_.Must("", {"clone", "-q", "--bare", "--no-local", git_.Tree("work"), Incoming()});
  }
  void Open() {
    ASSERT_OK_AND_ASSIGN(store_, txn::Store::Open(git_.Tree("store"), {.create_if_missing = true,
                                                                       .segment_bytes = 1 << 20,
                                                                       .reserve_bytes = 0}));
  }
  std::string Incoming() { return git_.Tree("store/in.git"); }
  txn::AdoptionReport Adopt(const std::string& more_config) {
    std::ofstream(Incoming() + "/config", std::ios::app) << more_config;
    const auto report = store_->Adopt("in.git", path_, {});
    EXPECT_OK(report.status());
    id_ = report.ok() ? report->id : RepositoryId();
    return report.value_or(txn::AdoptionReport());
  }
  absl::Status Put(const std::string& file, const std::string& content, uint32_t mode = 0644) {
    return store_
        ->Run({},
              [&](txn::Transaction& txn) {
                return txn.PutFile(id_, file, {content, mode});
              })
        .status;
  }
  // Leaves a `config` as an older version could have written it.
  void PlantConfig(const std::string& text) {
    store_.reset();
    std::ofstream(git_.Tree("store/repositories/org/.github.git/config")) << text;
    Open();
    ASSERT_OK(store_->CheckFiles(id_, /*accept=*/true));
  }
  // The advertisement, or the error.
  std::string Offer(Service service, const txn::RepositoryPath& path) {
    StringStream stream("");
    const Result result = Server(store_.get(), {.push = {.allows_anonymous = true}})
                              .Advertise({.service = service, .path = path}, stream);
    return result.status.ok() ? stream.output() : result.status.ToString();
  }

  testing::GitClient git_;
  const txn::RepositoryPath path_ = *txn::RepositoryPath::Parse("org/.github");
  std::unique_ptr<txn::Store> store_;
  RepositoryId id_;
};

TEST_F(StoredSettingsTest, AWriteNamesWhatWouldNotBeObeyed) {
  Adopt("");
  const std::pair<const char*, const char*> refused[] = {
      {"[receive]certNonceSeed=x", "receive.certNonceSeed"},
      {"[RECEIVE]autogc", "receive.autogc"},
      {"[transfer]unpackLimit=100", "transfer.unpackLimit"},
      {"[hook \"lint\"]event=pre-receive", "hook.<name>.event"},
      {"[http]getanyfile=yes", "http.getanyfile"},
      {"[http]uploadpack=flase", "http.uploadpack"},
      {"[receive.fsck]noSuchId=ignore", "receive.fsck.nosuchid"},
      {"[receive.fsck]badDate=off", "receive.fsck.baddate"},
      {"[core]hooksPath=a/../../b", "core.hookspath"}};
  for (const auto& [text, name] : refused) {
    const absl::Status status = Put("config", text);
    EXPECT_THAT(status, StatusIs(StatusCode::kInvalidArgument)) << text;
    EXPECT_THAT(std::string(status.message()), HasSubstr(name));
  }
  EXPECT_THAT(Put("hooks/pre-auto-gc", "", 0755), StatusIs(StatusCode::kInvalidArgument));
  EXPECT_OK(
      Put("config", "[receive]autogc=no\nunpackLimit=1\nown=1\n[http]getanyfile=0\nsslVerify"));
}

TEST_F(StoredSettingsTest, AdoptionReportsWhatIsNotObeyedAndServesTheRest) {
  std::ofstream(Incoming() + "/hooks/pre-auto-gc") << "#!/bin/sh\n";
  const txn::AdoptionReport report = Adopt("[receive]\ncertNonceSeed = x\ndenyDeletes\n");
  ASSERT_EQ(report.notes.size(), 2u);
  EXPECT_THAT(report.notes[0].reason, HasSubstr("receive.certNonceSeed"));
  EXPECT_EQ(report.notes[1].path, "hooks/pre-auto-gc");
  EXPECT_THAT(Offer(Service::kReceivePack, path_), HasSubstr("refs/heads/main"));
}

TEST_F(StoredSettingsTest, AdoptionRefusesWhatDisablesAHookOrEveryPush) {
  git_.Must("", {"init", "-q", "--bare", git_.Tree("store/other.git")});
  const std::string checked = "[transfer]fsckObjects\n[receive.fsck]skipList=";
  // An empty reason stands for a repository that can be adopted.
  const std::pair<std::string, std::string> cases[] = {
      {"[core]hooksPath=" + git_.Tree("gone"), "not an existing"},
      {"[core]hooksPath=gone", "not an existing"},
      {"[core]hooksPath=config", "not an existing"},
      {"[core]hooksPath=refs", "Git reserves"},
      {"[core]hooksPath=" + Incoming(), "adoption moves"},
      {"[core]hooksPath=" + git_.Tree("store/other.git/refs"), "adoption moves"},
      {"[core]hooksPath=../hooks", "every push would fail"},
      {"[receive.fsck]badDate=off", "every push would fail"},
      {"[receive]denyDeleteCurrent=wran", "invalid value"},
      {"[receive]keepAlive=soon", "invalid value"},
      {"[receive]maxInputSize=big", "invalid value"},
      {checked + "gone", "every push would fail"},
      {checked + git_.Tree("gone"), "every push would fail"},
      {"[hook \"a\"]command=false\nevent=update", "hook.a.event"},
      {"[hook \"a\"]command=false\nevent=update\nenabled=false", ""},
      {"[hook \"a\"]command=false\nevent=pre-commit", ""},
      {"[receive.fsck]skipList=gone", ""},
      {"[core]hooksPath=gone\nhooksPath=/dev/null", ""},
      {"[core]hooksPath=.", ""},
      {"[core]hooksPath=" + git_.Tree("work"), ""}};
  for (const auto& [text, reason] : cases) {
    std::ofstream(Incoming() + "/config") << text << "\n";
    ASSERT_OK_AND_ASSIGN(const auto report, store_->Adopt("in.git", path_, {.dry_run = true}));
    ASSERT_EQ(report.refusals.size(), reason.empty() ? 0u : 1u) << text;
    if (reason.empty()) continue;
    EXPECT_THAT(report.refusals[0].reason, HasSubstr(reason)) << text;
    EXPECT_THAT(store_->Adopt("in.git", path_, {}), StatusIs(StatusCode::kFailedPrecondition));
  }
}

TEST_F(StoredSettingsTest, AWriteMayKeepButNotAddOrChangeUnsupportedSettings) {
  const std::string kept = "[receive]\nunpackLimit = 100\nautogc\n";
  Adopt(kept);
  const auto capture = [&](const std::string& key, const std::string& value) {
    const auto body = [&](txn::Transaction& txn) {
      txn::WriteSnapshot* const snapshot = txn.OpenWriteSnapshot({id_}, {}).value();
      git_.Must("", {"config", "-f", snapshot->absolute_path(id_) + "/config", key, value});
      return txn.Capture(snapshot).status();
    };
    return store_->Run({}, body).status;
  };
  EXPECT_OK(capture("receive.denyDeletes", "true"));
  EXPECT_THAT(capture("receive.unpackLimit", "50").ToString(), HasSubstr("receive.unpackLimit"));
  EXPECT_OK(Put("config", kept + "denyNonFastForwards = true\n"));
  EXPECT_THAT(Put("config", kept + "certNonceSeed = x\n").ToString(),
              ::testing::AllOf(HasSubstr("certNonceSeed"), Not(HasSubstr("unpackLimit"))));
  EXPECT_THAT(Put("config", "[receive]unpackLimit = 50"), StatusIs(StatusCode::kInvalidArgument));
  EXPECT_OK(Put("config", "[receive]autogc = true"));
  EXPECT_THAT(Put("config", kept), StatusIs(StatusCode::kInvalidArgument));
}

TEST_F(StoredSettingsTest, AnOlderFileStopsOnlyWhatItMayProtect) {
  Adopt("");
  PlantConfig("[receive]\ndenyDeletes = ture\n");
  EXPECT_THAT(Offer(Service::kReceivePack, path_),
              HasSubstr("invalid value of receive.denydeletes"));
  EXPECT_THAT(Offer(Service::kUploadPack, path_), HasSubstr("refs/heads/main"));

  PlantConfig("[include]\npath = " + git_.Tree("more"));
  EXPECT_THAT(Offer(Service::kReceivePack, path_), HasSubstr("include.path"));
  EXPECT_THAT(Offer(Service::kUploadPack, path_), HasSubstr("refs/heads/main"));
  std::ofstream(git_.Tree("more")) << "[http]\nuploadpack = false\n";
  EXPECT_THAT(Offer(Service::kUploadPack, path_), HasSubstr("PERMISSION_DENIED"));

  ASSERT_OK(Put("config", ""));
  EXPECT_THAT(Offer(Service::kReceivePack, path_), HasSubstr("refs/heads/main"));
}

TEST_F(StoredSettingsTest, AForkLeavesOutHiddenRefs) {
  Adopt("");
  ASSERT_OK(Put("config", "[core]repositoryformatversion=1\n[extensions]worktreeConfig"));
  ASSERT_OK(Put("config.worktree", "[uploadpack]hideRefs=refs/heads/private"));
  const txn::RepositoryPath fork = *txn::RepositoryPath::Parse(".me/.dotfiles");
  ASSERT_OK(store_
                ->Run({},
                      [&](txn::Transaction& txn) {
                        return txn.ForkRepository(id_, fork, {.network = false}).status();
                      })
                .status);
  EXPECT_THAT(Offer(Service::kUploadPack, fork), HasSubstr("refs/heads/main"));
  EXPECT_THAT(Offer(Service::kUploadPack, fork), Not(HasSubstr("private")));
}

TEST(DotNamesTest, NoneLeavesOrCollidesWithTheStore) {
  for (const char* text : {".", "..", "a/../b", "a/./b", ".git", "a/.GIT/b", ".repotxn-probe"}) {
    EXPECT_THAT(txn::RepositoryPath::Parse(text), StatusIs(StatusCode::kInvalidArgument)) << text;
  }
  EXPECT_FALSE(txn::RepositoryPath::ParseUrl("/a/...git").ok());
}

}  // namespace
}  // namespace repotxn::protocol
