#include "server/daemon/cluster/hook_agreement.h"

#include <filesystem>
#include <fstream>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/runner/labels.h"
#include "tests/support/etcd_cluster.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_directory.h"

REPOTXN_LABEL("HookAgreementOfNodesTest.*", kThreads);

namespace repotxn::daemon {
namespace {

// One character for each member: its hooks, "-" for none, "?" if it has never answered, and "o" for
// one that abstains. Returns whether the first one takes pushes.
bool FirstTakesPushes(const std::string& members) {
  const auto digest = [](char hooks) { return hooks == '-' ? "" : std::string(1, hooks); };
  HookVotes votes;
  char name = 'a';
  for (const char hooks : members) {
    if (hooks == '?' || hooks == 'o') {
      ++(hooks == '?' ? votes.unknown : votes.abstaining);
    } else {
      votes.digests[wal::NodeName::Parse(std::string(1, name++)).value()] = digest(hooks);
    }
  }
  return OutvotedBy(votes, digest(members.front())).empty();
}

TEST(HookAgreementTest, NodeTakesPushesUnlessAMajorityMayHaveOtherHooks) {
  for (const char* members : {"1", "-", "111", "112", "11-", "--1", "11?", "1??", "-??", "1oo",
                              "-oo", "12", "1-", "1-?", "12o", "123", "1122", "11122"}) {
    EXPECT_TRUE(FirstTakesPushes(members)) << members;
  }
  for (const char* members :
       {"122", "-11", "1--", "12?", "-1?", "-1o", "-1", "-12", "11222", "1122?"}) {
    EXPECT_FALSE(FirstTakesPushes(members)) << members;
  }
}

// A node that is open and has no HookAgreement is in the last step of a server's start.
class HookAgreementOfNodesTest : public ::testing::Test {
 protected:
  void SetUp() override {
    auto etcd = repotxn::testing::EtcdCluster::Start({});
    if (absl::IsNotFound(etcd.status())) GTEST_SKIP() << "etcd is not installed";
    ASSERT_OK(etcd);
    etcd_ = *std::move(etcd);
    options_.store = storage::NewId<StoreId>(*storage::SystemRandom());
    options_.endpoints = etcd_->endpoints();
    options_.lease = absl::Minutes(1);  // A slow machine must not make a node look silent.
    for (const char* const name : {"a", "b", "c"}) {
      options_.nodes[*wal::NodeName::Parse(name)] = {absl::StrCat("127.0.0.1:", etcd_->ClaimPort()),
                                                     "url"};
    }
  }

  absl::StatusOr<std::unique_ptr<cluster::Node>> Open(const std::string& name,
                                                      bool is_server = true) {
    cluster::NodeOptions options = options_;
    options.self = *wal::NodeName::Parse(name);
    if (is_server) options.embedder_methods.emplace_back(kHooksMethod);
    return cluster::Node::Open(directory_.path() + "/" + name, {.create_if_missing = true}, options,
                               [] { ADD_FAILURE() << "unexpected restart"; });
  }

  // Returns a directory with one hook.
  std::string Hooks(const std::string& version) {
    const std::string directory = directory_.path() + "/hooks-" + version;
    std::filesystem::create_directory(directory);
    std::ofstream(directory + "/pre-receive") << "#!/bin/sh\necho " << version << "\n";
    std::filesystem::permissions(directory + "/pre-receive", std::filesystem::perms::owner_all);
    return directory;
  }

  const repotxn::testing::TempDirectory directory_;
  std::unique_ptr<repotxn::testing::EtcdCluster> etcd_;
  cluster::NodeOptions options_;
};

TEST_F(HookAgreementOfNodesTest, AStartingMemberMayHaveAnyHooks) {
  ASSERT_OK_AND_ASSIGN(const auto a, Open("a"));
  ASSERT_OK_AND_ASSIGN(const auto b, Open("b"));
  ASSERT_OK_AND_ASSIGN(const auto c, Open("c"));
  const std::string newer = Hooks("new");
  HookAgreement of_c(c.get(), newer);
  EXPECT_THAT(of_c.Check().ToString(), ::testing::HasSubstr("until a majority"));

  const HookAgreement of_b(b.get(), Hooks("old"));
  EXPECT_THAT(of_c.Check().ToString(), ::testing::HasSubstr("differ from those of b"));

  const HookAgreement of_a(a.get(), newer);
  EXPECT_OK(of_c.Check());
}

TEST_F(HookAgreementOfNodesTest, AnEmbeddedMemberAbstains) {
  ASSERT_OK_AND_ASSIGN(const auto a, Open("a", /*is_server=*/false));
  ASSERT_OK_AND_ASSIGN(const auto b, Open("b"));
  ASSERT_OK_AND_ASSIGN(const auto c, Open("c"));
  const HookAgreement of_b(b.get(), Hooks("old"));
  EXPECT_OK(HookAgreement(c.get(), Hooks("new")).Check());
}

}  // namespace
}  // namespace repotxn::daemon
