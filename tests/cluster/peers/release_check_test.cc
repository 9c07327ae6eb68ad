// A node beside others of 0.8.0 and before, which are played by a server that answers as they do.
#include "cluster/peers/release_check.h"

#include <grpcpp/grpcpp.h>

#include <atomic>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "cluster/peer.grpc.pb.h"
#include "cluster/peers/grpc_peer_link.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/runner/labels.h"
#include "tests/support/scripted_clock.h"
#include "tests/support/status_matchers.h"
#include "wal/transfer/peer_handlers.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::cluster {
namespace {

using repotxn::testing::StatusIs;
using ::testing::HasSubstr;

constexpr absl::Duration kReleasePatience = absl::Seconds(30);

class ReleasedNode final : public pb::Peer::Service {
 public:
  grpc::Status Call(grpc::ServerContext* /*context*/,
                    grpc::ServerReaderWriter<pb::CallPart, pb::CallPart>* stream) override {
    pb::CallPart request, reply;
    if (!stream->Read(&request)) return grpc::Status::CANCELLED;
    const absl::StatusOr<std::string> answer = Answer(request.head().method());
    reply.mutable_head()->set_code(static_cast<int>(answer.status().code()));
    reply.mutable_head()->set_message(std::string(answer.status().message()));
    reply.mutable_head()->set_header(answer.value_or(""));
    return stream->Write(reply) ? grpc::Status::OK : grpc::Status::CANCELLED;
  }

  std::atomic<int> level = 7;  // The newest that it reads, which tells the release.
  std::atomic<bool> is_starting = false;

 private:
  absl::StatusOr<std::string> Answer(const std::string& method) const {
    if (!is_starting) {
      if (method == "node.ping") return "";
      if (method == "shared.merge") return absl::UnimplementedError("the row has a newer format");
      if (method == "format.newest_level" && level > 1) return absl::StrCat(level.load());
    }
    return absl::UnimplementedError(level == 1 ? "the node does not answer this method"
                                               : "the node does not support this method");
  }
};

class ReleasedNodeTest : public ::testing::Test {
 protected:
  void SetUp() override {
    int port = 0;
    server_ = grpc::ServerBuilder()
                  .AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &port)
                  .RegisterService(&released_)
                  .BuildAndStart();
    ASSERT_OK_AND_ASSIGN(link_,
                         GrpcPeerLink::Create({.name = *wal::NodeName::Parse("a"),
                                               .peers = {{b_, absl::StrCat("127.0.0.1:", port)}}}));
  }

  absl::Status CallIt(absl::string_view method) {
    return link_->Call(b_, method, "", {}, {}, kReleasePatience).status();
  }

  // What the released node sees when it calls the other.
  absl::Status GetCallFromIt(const std::string& method) {
    const auto stub = pb::Peer::NewStub(grpc::CreateChannel(
        absl::StrCat("127.0.0.1:", link_->port()), grpc::InsecureChannelCredentials()));
    grpc::ClientContext context;
    const auto stream = stub->Call(&context);
    pb::CallPart request, reply;
    request.mutable_head()->set_method(method);
    request.mutable_head()->set_from("b");
    request.mutable_head()->set_to("a");
    request.set_last(true);
    EXPECT_TRUE(stream->Write(request) && stream->Read(&reply) && stream->Finish().ok());
    return {static_cast<absl::StatusCode>(reply.head().code()), reply.head().message()};
  }

  const wal::NodeName b_ = *wal::NodeName::Parse("b");
  ReleasedNode released_;
  std::unique_ptr<grpc::Server> server_;
  std::unique_ptr<GrpcPeerLink> link_;
};

TEST_F(ReleasedNodeTest, IsRefusedByNameInBothDirectionsUntilItIsUpgraded) {
  for (const int level : {1, 3, 5, 6}) {
    SCOPED_TRACE(level);
    released_.level = level;
    released_.is_starting = false;
    EXPECT_TRUE(IsTooOld(CallIt("node.ping")));
    EXPECT_TRUE(wal::IsOfRunningNode(CallIt("node.ping")));
    for (const absl::Status& refusal : {CallIt("node.ping"), GetCallFromIt("link.hello")}) {
      EXPECT_THAT(refusal, StatusIs(absl::StatusCode::kUnavailable));
      EXPECT_THAT(refusal.ToString(), HasSubstr("node b is refused"));
    }

    released_.level = 7;
    released_.is_starting = true;
    EXPECT_OK(GetCallFromIt("link.hello"));
    EXPECT_TRUE(wal::IsStartingOrStopping(CallIt("node.ping")));
  }
  released_.is_starting = false;
  EXPECT_OK(CallIt("node.ping"));
  EXPECT_OK(GetCallFromIt("link.hello"));
}

TEST_F(ReleasedNodeTest, TheLastReleaseLacksOnlyLaterMethods) {
  EXPECT_THAT(CallIt("server.hooks"), StatusIs(absl::StatusCode::kUnimplemented));
  EXPECT_THAT(CallIt("shared.merge"), StatusIs(absl::StatusCode::kUnimplemented));

  released_.is_starting = true;
  EXPECT_THAT(CallIt("server.hooks"), StatusIs(absl::StatusCode::kUnimplemented));
  for (const char* const method : {"shared.merge", "node.etcd", "bucket.fill", "shared.rows"}) {
    EXPECT_TRUE(wal::IsStartingOrStopping(CallIt(method))) << method;
  }
}

// By this code it replaces an owner that has restarted, without waiting for the lease.
TEST_F(ReleasedNodeTest, TheLastReleaseHearsOfAStartAsItExpects) {
  EXPECT_THAT(GetCallFromIt("node.ping"), StatusIs(absl::StatusCode::kUnimplemented));
}

TEST(ReleaseCheckTest, NoticesADowngradeAndRefusesNoSilentNode) {
  testing::ScriptedClock clock;
  ReleaseCheck check(&clock);
  const wal::NodeName node = *wal::NodeName::Parse("b");
  absl::StatusOr<std::string> answer = "7";
  int questions = 0;
  const auto ask = [&](absl::string_view) {
    ++questions;
    return answer;
  };
  EXPECT_OK(check.Check(node, ask));
  EXPECT_OK(check.Check(node, ask));
  EXPECT_EQ(questions, 1);

  answer = "6";
  clock.Advance(ReleaseCheck::kTrustTime);
  EXPECT_OK(check.Recheck(node, ask));
  EXPECT_TRUE(IsTooOld(check.Check(node, ask)));
  EXPECT_TRUE(IsTooOld(check.Recheck(node.WithDisk(7), ask)));

  answer = absl::UnavailableError("timed out");
  EXPECT_OK(check.Recheck(node, ask));
  answer = "6";
  EXPECT_TRUE(IsTooOld(check.Check(node, ask)));
}

}  // namespace
}  // namespace repotxn::cluster
