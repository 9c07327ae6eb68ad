#include "cluster/base/node_certificate.h"

#include <string>

#include "absl/time/clock.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/cluster/test_certificates.h"
#include "tests/support/status_matchers.h"

namespace repotxn::cluster {
namespace {

TEST(NodeCertificateTest, NamesWhatTheOtherNodesWouldRefuse) {
  using ::testing::HasSubstr;
  const testing::TestAuthority authority;
  const auto a = authority.Issue("a");
  const auto b = authority.Issue("b");
  const auto for_clients = authority.Issue("a", {"-addext", "extendedKeyUsage=clientAuth"});
  const auto for_servers = authority.Issue("a", {"-addext", "extendedKeyUsage=serverAuth"});
  const auto foreign = testing::TestAuthority().Issue("a");
  const wal::NodeName node = wal::NodeName::Parse("a")->WithDisk(1);
  const absl::Time now = absl::Now() + absl::Hours(1);
  const auto refusal = [&](const std::string& certificate, const std::string& key, absl::Time at) {
    const auto checked = CheckNodeCertificate(node, a.authority, certificate, key, at);
    EXPECT_THAT(checked, testing::StatusIs(absl::StatusCode::kInvalidArgument));
    return std::string(checked.status().message());
  };

  ASSERT_OK_AND_ASSIGN(const absl::Time expiry,
                       CheckNodeCertificate(node, a.authority, a.certificate, a.key, now));
  EXPECT_EQ((expiry - now) / absl::Hours(24), 29);
  EXPECT_THAT(refusal(b.certificate, b.key, now), HasSubstr("DNS:a"));
  EXPECT_THAT(refusal(a.certificate, b.key, now), HasSubstr("does not match its key"));
  EXPECT_THAT(refusal(for_clients.certificate, for_clients.key, now), HasSubstr("serverAuth"));
  EXPECT_THAT(refusal(for_servers.certificate, for_servers.key, now), HasSubstr("clientAuth"));
  EXPECT_THAT(refusal(foreign.certificate, foreign.key, now), HasSubstr("ca file"));
  EXPECT_THAT(refusal(a.certificate, a.key, expiry + absl::Hours(1)), HasSubstr("expired"));
  EXPECT_THAT(refusal(a.certificate, a.key, now - absl::Hours(3)), HasSubstr("not yet valid"));
  EXPECT_THAT(refusal(a.key, a.key, now), HasSubstr("not a PEM certificate"));
  EXPECT_THAT(refusal(a.certificate, "", now), HasSubstr("PEM key"));
}

}  // namespace
}  // namespace repotxn::cluster
