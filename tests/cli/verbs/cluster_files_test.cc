#include "server/cli/verbs/cluster_files.h"

#include <filesystem>
#include <string>

#include "cluster/base/node_certificate.h"
#include "cluster/node_options.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/refs/run_program.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_directory.h"

namespace repotxn::cli {
namespace {

TEST(ClusterFilesTest, ReadsANodeOrSaysWhatItExpected) {
  EXPECT_EQ(ParsePlannedNode("a=Git.Example.org").value().url(), "https://git.example.org:8470");
  EXPECT_EQ(ParsePlannedNode("a=[fd00::1]:1:2").value().url(), "https://[fd00::1]:2");
  EXPECT_EQ(ParsePlannedNode("a=10.0.0.1:1").value().peer_port, 1);
  for (const char* bad :
       {"a", "a=", "=h", "A=h", "../a=h", "a=h:0", "a=h:65536", "a=h:1:2:3", "a=fd00::1", "a=[h]",
        "a=10.0.0.256", "a=0.0.0.0", "a=h,DNS:b", "a=h\n"}) {
    EXPECT_THAT(std::string(ParsePlannedNode(bad).status().message()),
                ::testing::HasSubstr("expected"))
        << bad;
  }
}

TEST(ClusterFilesTest, ARemoteEtcdNeedsTlsOrAnExplicitHttp) {
  const auto plan = [](const char* endpoints, const char* ca = "") {
    return ReadClusterPlan({{"site", "a=10.0.0.1"}, {{"etcd", endpoints}, {"etcd-ca", ca}}})
        .status();
  };
  for (const char* good : {"https://e:1", "http://e:1", "127.0.0.1:1", "localhost:1", "[::1]:1"}) {
    EXPECT_OK(plan(good)) << good;
  }
  EXPECT_OK(plan("e:1", "ca.pem"));
  for (const char* bad : {"e:1", "https://d:1,e:1"}) {
    EXPECT_THAT(plan(bad).ToString(), ::testing::HasSubstr("write http://e:1 to allow")) << bad;
  }
}

TEST(ClusterFilesTest, AddsANodeToTheSameStoreAndOverwritesNothing) {
  const testing::TempDirectory scratch;
  ClusterPlan plan;
  plan.directory = scratch.path() + "/files";
  plan.nodes = {{"a", "a.example.org"}};
  plan.endpoints = {"https://etcd.example.org:2379"};
  const absl::Time now = absl::FromUnixSeconds(1'800'000'000);
  const auto read = [&](const char* name) { return testing::BytesOfFile(plan.directory + name); };
  ASSERT_OK(WriteClusterFiles(plan, now));
  const std::string key = read("/a/node-a.key");
  EXPECT_TRUE(absl::IsAlreadyExists(WriteClusterFiles(plan, now).status()));

  plan.nodes.push_back({"b", "10.0.0.2"});
  EXPECT_THAT(WriteClusterFiles(plan, now).value(), ::testing::ElementsAre("b"));

  EXPECT_EQ(read("/a/node-a.key"), key);
  ASSERT_OK_AND_ASSIGN(const auto a, cluster::ParseNodeOptions(read("/a/a.json")));
  ASSERT_OK_AND_ASSIGN(const auto b, cluster::ParseNodeOptions(read("/b/b.json")));
  EXPECT_EQ(a.store, b.store);
  EXPECT_EQ(a.listen_address, "0.0.0.0:7400");
  EXPECT_EQ(b.nodes.at(a.self).peer, "a.example.org:7400");
  plan.directory = scratch.path();
  EXPECT_TRUE(absl::IsAlreadyExists(WriteClusterFiles(plan, now).status()));
}

TEST(ClusterFilesTest, ARenewalExtendsTheAuthorityAndWorksBesideOldFiles) {
  const testing::TempDirectory scratch;
  ClusterPlan plan;
  plan.directory = scratch.path() + "/files";
  plan.nodes = {{"a", "10.0.0.1"}, {"b", "10.0.0.2"}};
  const absl::Duration year = absl::Hours(365 * 24);
  const absl::Time now = absl::FromUnixSeconds(1'800'000'000);
  ASSERT_OK(WriteClusterFiles(plan, now - 9 * year));
  std::filesystem::remove_all(plan.directory + "/a");

  ASSERT_OK(WriteClusterFiles(plan, now));

  const auto life = [&](const std::string& node, const std::string& judge) {
    const std::string own = plan.directory + "/" + node + "/node-" + node;
    return cluster::CheckNodeCertificate(
               wal::NodeName::Parse(node).value(),
               testing::BytesOfFile(plan.directory + "/" + judge + "/ca.pem"),
               testing::BytesOfFile(own + ".pem"), testing::BytesOfFile(own + ".key"), now)
               .value() -
           now;
  };
  EXPECT_EQ(life("a", "a"), 10 * year);
  EXPECT_EQ(life("a", "_authority"), 10 * year);
  EXPECT_EQ(life("a", "b"), year);
  EXPECT_EQ(life("b", "a"), year);
}

TEST(ClusterFilesTest, NamesAReaderOnlyInItsOwnFileAndBesideSevenMembers) {
  const testing::TempDirectory scratch;
  ClusterPlan plan;
  plan.directory = scratch.path() + "/files";
  for (const char* name : {"a", "b", "c", "d", "e", "f", "g", "r", "s"}) {
    plan.nodes.push_back({.name = name, .host = name, .is_reader = name[0] >= 'r'});
  }
  plan.endpoints = {"https://etcd.example.org:2379"};
  ASSERT_OK(WriteClusterFiles(plan, absl::FromUnixSeconds(1'800'000'000)));

  const auto read = [&](const char* name) { return testing::BytesOfFile(plan.directory + name); };
  ASSERT_OK_AND_ASSIGN(const auto member, cluster::ParseNodeOptions(read("/a/a.json")));
  ASSERT_OK_AND_ASSIGN(const auto reader, cluster::ParseNodeOptions(read("/r/r.json")));
  EXPECT_TRUE(reader.is_reader && !member.is_reader);
  EXPECT_EQ(member.nodes.size(), 7U);
  EXPECT_EQ(reader.nodes.size(), 8U);
}

}  // namespace
}  // namespace repotxn::cli
