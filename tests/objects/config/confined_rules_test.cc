#include "objects/config/confined_rules.h"

#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace repotxn::objects {
namespace {

using ConfinedSettings = std::vector<std::pair<std::string, std::string>>;

TEST(ConfinedRulesTest, BarsSettingsThatNameAProgramOrAnOutsidePath) {
  for (const auto& [key, value] : ConfinedSettings{{"core.hookspath", "mine"},
                                                   {"core.fsmonitor", "sh"},
                                                   {"core.sshcommand", "sh"},
                                                   {"alias.up", "!sh"},
                                                   {"credential.https://a.helper", "sh"},
                                                   {"diff.x.textconv", "sh"},
                                                   {"filter.x.smudge", "sh"},
                                                   {"gc.recentobjectshook", "sh"},
                                                   {"gpg.ssh.program", "sh"},
                                                   {"merge.x.driver", "sh"},
                                                   {"tar.zip.command", "sh"},
                                                   {"remote.m.receivepack", "sh"},
                                                   {"remote.m.url", "ext::sh"},
                                                   {"remote.m.url", "other://host"},
                                                   {"remote.m.pushurl", "FILE:///srv/b.git"},
                                                   {"url./srv/.insteadof", "https://a/"},
                                                   {"protocol.ext.allow", "always"},
                                                   {"include.path", "false"},
                                                   {"receive.fsck.skiplist", "/srv/list"},
                                                   {"mailmap.file", "a/../../b"},
                                                   {"core.attributesfile", "~/a"},
                                                   {"unknown.file", ".."}}) {
    const ParsedConfig::Setting setting = {key, value};
    EXPECT_NE(WhySettingIsBarred(setting, {}), "") << key;
    EXPECT_EQ(WhySettingIsBarred(setting, *ParsedConfig::Parse(FormatConfig({setting}))), "")
        << key;
  }
  EXPECT_THAT(WhySettingIsBarred({"url.https://u:password@a/.insteadof", "b"}, {}),
              ::testing::StartsWith("url.*.insteadof "));
}

TEST(ConfinedRulesTest, AllowsOrdinarySettings) {
  for (const auto& [key, value] : ConfinedSettings{{"core.hookspath", "/dev/null"},
                                                   {"core.fsmonitor", "false"},
                                                   {"advice.ignoredhook", "no"},
                                                   {"gitweb.description", "Wait... a/b"},
                                                   {"http.receivepack", "yes"},
                                                   {"protocol.version", "2"},
                                                   {"receive.fsck.skiplist", "info/skip"},
                                                   {"remote.m.fetch", "+refs/*:refs/*"},
                                                   {"remote.m.url", "https://[::1]/a.git"},
                                                   {"remote.m.url", "git@host:a.git"},
                                                   {"transfer.hiderefs", "!refs/heads"},
                                                   {"forge.class", "Team::App"}}) {
    EXPECT_EQ(WhySettingIsBarred({key, value}, {}), "") << key;
  }
}

TEST(ConfinedRulesTest, BarsHooksAndWhatTheyRead) {
  const ParsedConfig settings = *ParsedConfig::Parse("[core]\nhooksPath = ./policy//\n");
  for (const char* path :
       {"hooks/update", "hooks/a.sample/update", "hooks/update.d/a.sample", "custom_hooks/update",
        "policy/a.sh", "remotes/m", "inner/HEAD", "worktrees/a/gitdir"}) {
    EXPECT_NE(WhyFileIsBarred(path, "", 0644, settings), "") << path;
  }
  for (const std::string directory : {".", "a/../policy"}) {
    const ParsedConfig other = *ParsedConfig::Parse("[core]\nhooksPath = " + directory);
    EXPECT_NE(WhyFileIsBarred("policy/a.sh", "", 0644, other), "") << directory;
  }
  EXPECT_NE(WhyFileIsBarred("bin/tool", "", 0610, settings), "");
  EXPECT_EQ(WhyFileIsBarred("policy2/a.sh", "", 0644, settings), "");
  EXPECT_EQ(WhyFileIsBarred("hooks/update.sample", "", 0755, settings), "");
  EXPECT_EQ(WhyFileIsBarred("description", "", 0755, settings), "");
}

}  // namespace
}  // namespace repotxn::objects
