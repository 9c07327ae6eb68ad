// Goal: nobody gets in who is not the node that he says he is, and a link that is stopped, or whose peer is silent or
// has moved, never holds its callers for longer than they want.
#include "cluster/peers/grpc_peer_link.h"

#include <atomic>
#include <memory>
#include <string>
#include <thread>
#include <utility>

#include "storage/base/sync.h"
#include "tests/cluster/test_certificates.h"
#include "tests/runner/labels.h"
#include "tests/support/notification.h"
#include "tests/support/status_matchers.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::cluster {
namespace {

using testing::IsOk;
using testing::IsOkAndHolds;
using testing::Notification;
using testing::StatusIs;
using testing::TestAuthority;
using wal::ByteSink;
using wal::ByteSource;
using wal::NodeName;
using wal::PeerRequest;

class GrpcPeerLinkTest : public ::testing::Test {
 protected:
  static std::unique_ptr<GrpcPeerLink> Listen(const std::string& name,
                                              const GrpcPeerLink::Certificates& certificates = {}) {
    GrpcPeerLink::Options options;
    options.name = *NodeName::Parse(name);
    options.certificates = certificates;
    auto link = GrpcPeerLink::Create(std::move(options));
    EXPECT_OK(link);
    (*link)->Serve("who", [](const PeerRequest& request, const ByteSource&, const ByteSink&) {
      return request.from.text();
    });
    return *std::move(link);
  }

  // From `caller` to `node`, which listens at `link`'s port.
  static absl::StatusOr<std::string> Ask(GrpcPeerLink& caller, const std::string& node, const GrpcPeerLink& link,
                                         absl::Duration timeout = absl::Seconds(30)) {
    const NodeName name = *NodeName::Parse(node);
    EXPECT_OK(caller.SetPeers({{name, "127.0.0.1:" + std::to_string(link.port())}}));
    return caller.Call(name, "who", "", nullptr, nullptr, timeout);
  }
};

#ifdef REPOTXN_TSAN
TEST_F(GrpcPeerLinkTest, NoSuppressionHidesARaceInAHandler) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  const auto race = [] {
    int64_t unguarded = 0;
    // A relaxed flag orders the two writes in time, but does not synchronize them.
    std::atomic<bool> is_written = false;
    const std::jthread rival([&] {
      while (!is_written.load(std::memory_order_relaxed)) std::this_thread::yield();
      ++unguarded;
    });
    const auto server = Listen("b");
    server->Serve("who", [&](const PeerRequest&, const ByteSource&, const ByteSink&) {
      ++unguarded;
      is_written.store(true, std::memory_order_relaxed);
      return std::string();
    });
    EXPECT_OK(Ask(*Listen("a"), "b", *server));
  };
  EXPECT_DEATH(race(), "ThreadSanitizer: data race");
}
#endif

TEST_F(GrpcPeerLinkTest, OnlyNodesOfTheAuthorityAreHeard) {
  const TestAuthority authority, another;
  const auto server = Listen("b", authority.Issue("b"));
  const auto node = Listen("a", authority.Issue("a"));
  const auto stranger = Listen("a", another.Issue("a"));
  const auto nobody = Listen("a");
  // Trusts the server, but has a certificate that the server does not trust.
  GrpcPeerLink::Certificates mixed = another.Issue("a");
  mixed.authority = authority.Issue("a").authority;
  const auto half_stranger = Listen("a", mixed);

  EXPECT_THAT(Ask(*node, "b", *server), IsOkAndHolds(std::string("a")));
  EXPECT_THAT(Ask(*stranger, "b", *server), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_THAT(Ask(*half_stranger, "b", *server), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_THAT(Ask(*nobody, "b", *server), StatusIs(absl::StatusCode::kUnavailable));
}

TEST_F(GrpcPeerLinkTest, NodesWithDifferentEtcdPrefixesRefuseEachOther) {
  const auto server = Listen("b");
  ASSERT_OK_AND_ASSIGN(const auto caller, GrpcPeerLink::Create({.name = *NodeName::Parse("a"), .etcd_prefix = "/team/"}));

  EXPECT_THAT(Ask(*caller, "b", *server).status().ToString(), ::testing::HasSubstr("different etcd prefixes"));
  EXPECT_THAT(Ask(*server, "a", *caller).status().ToString(), ::testing::HasSubstr("different etcd prefixes"));
}

TEST_F(GrpcPeerLinkTest, NobodySpeaksInAnothersName) {
  const TestAuthority authority;
  const auto server = Listen("b", authority.Issue("b"));
  const auto impostor = Listen("a", authority.Issue("c"));

  EXPECT_THAT(Ask(*impostor, "b", *server), StatusIs(absl::StatusCode::kPermissionDenied));
}

TEST_F(GrpcPeerLinkTest, NobodyAnswersInAnothersName) {
  const TestAuthority authority;
  const auto impostor = Listen("b", authority.Issue("b"));
  const auto caller = Listen("a", authority.Issue("a"));

  EXPECT_THAT(Ask(*caller, "c", *impostor), StatusIs(absl::StatusCode::kUnavailable));
}

TEST_F(GrpcPeerLinkTest, CertificatesMayBeFiles) {
  const TestAuthority authority;
  authority.Issue("b");
  const auto server = Listen("b", {authority.Path("authority.pem"), authority.Path("b.pem"), authority.Path("b.key")});
  const auto caller = Listen("a", authority.Issue("a"));

  EXPECT_THAT(Ask(*caller, "b", *server), IsOkAndHolds(std::string("a")));

  GrpcPeerLink::Options options;
  options.name = *NodeName::Parse("b");
  options.certificates = {authority.Path("authority.pem"), authority.Path("missing.pem"), authority.Path("b.key")};
  EXPECT_THAT(GrpcPeerLink::Create(options), StatusIs(absl::StatusCode::kNotFound));
  options.certificates = {authority.Path("authority.pem"), authority.Path("b.pem"), authority.Path("authority.key")};
  EXPECT_THAT(GrpcPeerLink::Create(options), StatusIs(absl::StatusCode::kUnavailable));
}

// Address and certificate are the node's; who answers is a disk.
TEST_F(GrpcPeerLinkTest, AnswersForNoOtherDiskOfItsNode) {
  const NodeName b = *NodeName::Parse("b");
  const TestAuthority authority;
  const auto caller = Listen("a.0000000b", authority.Issue("a"));
  const auto server = Listen("b.0000000a", authority.Issue("b"));
  ASSERT_OK(caller->SetPeers({{b, "127.0.0.1:" + std::to_string(server->port())}}));

  EXPECT_THAT(caller->Call(b.WithDisk(10), "who", "", nullptr, nullptr, absl::Seconds(30)), IsOkAndHolds(std::string("a.0000000b")));
  for (const NodeName& other : {b, b.WithDisk(11)}) {
    EXPECT_THAT(caller->Call(other, "who", "", nullptr, nullptr, absl::Seconds(30)), StatusIs(absl::StatusCode::kUnavailable));
  }
}

TEST_F(GrpcPeerLinkTest, WithoutCertificatesNothingLeavesTheMachine) {
  GrpcPeerLink::Options options;
  options.name = *NodeName::Parse("a");
  options.listen_address = "0.0.0.0:0";
  EXPECT_THAT(GrpcPeerLink::Create(options), StatusIs(absl::StatusCode::kInvalidArgument));

  const auto link = Listen("a");
  const NodeName b = *NodeName::Parse("b");
  for (const char* address : {"192.0.2.1:7000", "127.0.0.1.example.org:7000", "localhost:7000", ":7000"}) {
    EXPECT_THAT(link->SetPeers({{b, address}}), StatusIs(absl::StatusCode::kInvalidArgument)) << address;
  }
  EXPECT_OK(link->SetPeers({{b, "[::1]:7000"}}));
}

TEST_F(GrpcPeerLinkTest, TakenAddressIsNotShared) {
  const auto first = Listen("a");
  GrpcPeerLink::Options options;
  options.name = *NodeName::Parse("b");
  options.listen_address = "127.0.0.1:" + std::to_string(first->port());

  EXPECT_THAT(GrpcPeerLink::Create(options), StatusIs(absl::StatusCode::kUnavailable));
}

TEST_F(GrpcPeerLinkTest, NodeThatMovedIsFoundAtItsNewAddress) {
  const auto caller = Listen("a");
  auto server = Listen("b");
  EXPECT_THAT(Ask(*caller, "b", *server), IsOk());
  const auto moved = Listen("b");
  server = nullptr;

  EXPECT_THAT(caller->Call(*NodeName::Parse("b"), "who", "", nullptr, nullptr, absl::Seconds(30)),
              StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_THAT(Ask(*caller, "b", *moved), IsOk());
  EXPECT_OK(caller->SetPeers({}));
  EXPECT_THAT(caller->Call(*NodeName::Parse("b"), "who", "", nullptr, nullptr, absl::Seconds(30)),
              StatusIs(absl::StatusCode::kNotFound));
}

TEST_F(GrpcPeerLinkTest, RestartedNodeIsReachedAsSoonAsItHasCalled) {
  const auto caller = Listen("a");
  auto server = Listen("b");
  GrpcPeerLink::Options options;
  options.name = *NodeName::Parse("b");
  options.listen_address = "127.0.0.1:" + std::to_string(server->port());
  const auto greet = [&] { return caller->Call(options.name, kLinkHelloMethod, "", nullptr, nullptr, absl::Seconds(30)); };
  ASSERT_OK(Ask(*caller, "b", *server));

  for (int restart = 0; restart < 5; ++restart) {
    server = nullptr;
    // The first call finds the connection closed, and the second one fails to make another.
    for (int call = 0; call < 2; ++call) ASSERT_THAT(greet(), StatusIs(absl::StatusCode::kUnavailable));
    ASSERT_OK_AND_ASSIGN(server, GrpcPeerLink::Create(options));
    ASSERT_OK(Ask(*server, "a", *caller));

    EXPECT_THAT(greet(), IsOkAndHolds("b"));
  }
}

TEST_F(GrpcPeerLinkTest, SilentNodeIsGivenUp) {
  // Outlives the handler, which may still be on its way when its call has been given up.
  Notification released;
  const auto caller = Listen("a");
  const auto server = Listen("b");
  server->Serve("who", [&](const PeerRequest&, const ByteSource&, const ByteSink&) {
    released.WaitForNotification();
    return std::string();
  });

  EXPECT_THAT(Ask(*caller, "b", *server, absl::Milliseconds(50)), StatusIs(absl::StatusCode::kUnavailable));

  released.Notify();
}

TEST_F(GrpcPeerLinkTest, StopEndsCallsOnBothSides) {
  Notification begun;
  const auto caller = Listen("a");
  const auto server = Listen("b");
  server->Serve("who", [&](const PeerRequest&, const ByteSource& body, const ByteSink&) {
    begun.Notify();
    // Until the stream fails: the caller sends for ever.
    absl::StatusOr<std::string> chunk;
    while ((chunk = body()).ok()) {
    }
    return chunk;
  });
  EXPECT_OK(caller->SetPeers({{*NodeName::Parse("b"), "127.0.0.1:" + std::to_string(server->port())}}));
  std::thread calling([&] {
    const ByteSource endless = [] { return std::string(1000, 'x'); };
    EXPECT_THAT(caller->Call(*NodeName::Parse("b"), "who", "", endless, nullptr, absl::InfiniteDuration()),
                StatusIs(absl::StatusCode::kUnavailable));
  });
  begun.WaitForNotification();

  caller->Stop();
  calling.join();
  server->Stop();

  EXPECT_THAT(caller->Call(*NodeName::Parse("b"), "who", "", nullptr, nullptr, absl::Seconds(1)),
              StatusIs(absl::StatusCode::kUnavailable));
}

TEST_F(GrpcPeerLinkTest, MoreCallsThanThreadsAreRefused) {
  GrpcPeerLink::Options options;
  options.name = *NodeName::Parse("b");
  options.calls_max = 1;
  ASSERT_OK_AND_ASSIGN(const auto server, GrpcPeerLink::Create(options));
  const auto caller = Listen("a");
  // While it is answered, another call is made; this one's thread is the only one.
  server->Serve("who", [&](const PeerRequest&, const ByteSource&, const ByteSink&) {
    server->Serve("other", [](const PeerRequest&, const ByteSource&, const ByteSink&) { return std::string(); });
    const auto inner = caller->Call(*NodeName::Parse("b"), "other", "", nullptr, nullptr, absl::Seconds(30));
    return std::string(absl::IsUnavailable(inner.status()) ? "refused" : "answered");
  });

  EXPECT_THAT(Ask(*caller, "b", *server), IsOkAndHolds(std::string("refused")));
}

}  // namespace
}  // namespace repotxn::cluster
