// Goal: whoever uses wal::PeerLink gets the same from every implementation: from the one that simulations run on, and
// from gRPC with certificates and without.
#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <utility>

#include "cluster/peers/grpc_peer_link.h"
#include "storage/status_macros.h"
#include "tests/cluster/test_certificates.h"
#include "tests/runner/labels.h"
#include "tests/support/memory_peer_link.h"
#include "tests/support/notification.h"
#include "tests/support/status_matchers.h"
#include "wal/peer_link.h"
#include "wal/transfer/peer_handlers.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::cluster {
namespace {

using testing::IsOk;
using testing::IsOkAndHolds;
using testing::Notification;
using testing::StatusIs;
using wal::ByteSink;
using wal::ByteSource;
using wal::NodeName;
using wal::PeerLink;
using wal::PeerRequest;

constexpr absl::Duration kLinkPatience = absl::Seconds(30);

// Two nodes that know each other.
class TwoNodes {
 public:
  virtual ~TwoNodes() = default;
  virtual PeerLink& a() = 0;
  virtual PeerLink& b() = 0;
  // Node b goes away, with calls under way.
  virtual void Lose() = 0;

  const NodeName name_a = *NodeName::Parse("a");
  const NodeName name_b = *NodeName::Parse("b");
};

class MemoryNodes final : public TwoNodes {
 public:
  PeerLink& a() override { return *a_; }
  PeerLink& b() override { return *b_; }
  void Lose() override { network_.SetDown(name_b, true); }

 private:
  testing::MemoryNetwork network_;
  const std::unique_ptr<PeerLink> a_ = network_.Connect(name_a);
  const std::unique_ptr<PeerLink> b_ = network_.Connect(name_b);
};

class GrpcNodes final : public TwoNodes {
 public:
  GrpcNodes(const GrpcPeerLink::Certificates& of_a, const GrpcPeerLink::Certificates& of_b) {
    a_ = Listen(name_a, of_a);
    b_ = Listen(name_b, of_b);
    const GrpcPeerLink::Addresses addresses = {{name_a, "127.0.0.1:" + std::to_string(a_->port())},
                                               {name_b, "127.0.0.1:" + std::to_string(b_->port())}};
    EXPECT_OK(a_->SetPeers(addresses));
    EXPECT_OK(b_->SetPeers(addresses));
  }
  PeerLink& a() override { return *a_; }
  PeerLink& b() override { return *b_; }
  void Lose() override { b_->Stop(); }

 private:
  static std::unique_ptr<GrpcPeerLink> Listen(const NodeName& name, const GrpcPeerLink::Certificates& certificates) {
    GrpcPeerLink::Options options;
    options.name = name;
    options.certificates = certificates;
    auto link = GrpcPeerLink::Create(std::move(options));
    EXPECT_OK(link);
    return *std::move(link);
  }
  std::unique_ptr<GrpcPeerLink> a_, b_;
};

struct Kind {
  const char* name;
  std::function<std::unique_ptr<TwoNodes>()> make;
};

std::unique_ptr<TwoNodes> CertifiedNodes() {
  const testing::TestAuthority authority;
  return std::make_unique<GrpcNodes>(authority.Issue("a"), authority.Issue("b"));
}

// A source of `bytes` bytes, all `letter`.
ByteSource Letters(int64_t bytes, char letter = 'x') {
  return [left = bytes, letter]() mutable -> absl::StatusOr<std::string> {
    const int64_t next = std::min<int64_t>(left, wal::kPeerChunkBytesMax);
    left -= next;
    return std::string(static_cast<size_t>(next), letter);
  };
}

// Reads to the end, or the error before it.
absl::StatusOr<int64_t> Drain(const ByteSource& source) {
  int64_t bytes = 0;
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string chunk, source());
    if (chunk.empty()) return bytes;
    EXPECT_LE(chunk.size(), wal::kPeerChunkBytesMax);
    bytes += static_cast<int64_t>(chunk.size());
  }
}

class PeerLinkContractTest : public ::testing::TestWithParam<Kind> {
 protected:
  // From a to b.
  absl::StatusOr<std::string> Call(const std::string& method, const std::string& header = "",
                                   const ByteSource& body = nullptr, const ByteSink& reply = nullptr) {
    return nodes_->a().Call(nodes_->name_b, method, header, body, reply, kLinkPatience);
  }

  const std::unique_ptr<TwoNodes> nodes_ = GetParam().make();
};

TEST_P(PeerLinkContractTest, RequestComesWithItsSenderAndReplyGoesBack) {
  const std::string header("any\0bytes\xff", 10);
  PeerRequest seen;
  nodes_->b().Serve("ask", [&](const PeerRequest& request, const ByteSource& body, const ByteSink&) {
    seen = request;
    EXPECT_THAT(body(), IsOkAndHolds(std::string()));
    EXPECT_THAT(body(), IsOkAndHolds(std::string()));
    return request.header + "!";
  });

  EXPECT_THAT(Call("ask", header), IsOkAndHolds(header + "!"));

  EXPECT_EQ(seen.method, "ask");
  EXPECT_EQ(seen.from, nodes_->name_a);
  EXPECT_EQ(seen.header, header);
}

TEST_P(PeerLinkContractTest, StreamsGoBothWaysInTurn) {
  nodes_->b().Serve("echo", [](const PeerRequest&, const ByteSource& body,
                               const ByteSink& reply) -> absl::StatusOr<std::string> {
    while (true) {
      REPOTXN_ASSIGN_OR_RETURN(const std::string chunk, body());
      if (chunk.empty()) return "done";
      REPOTXN_RETURN_IF_ERROR(reply(chunk));
    }
  });
  int64_t echoed = 0;
  const ByteSink count = [&](absl::string_view bytes) {
    echoed += static_cast<int64_t>(bytes.size());
    return absl::OkStatus();
  };

  EXPECT_THAT(Call("echo", "", Letters(20 << 20), count), IsOkAndHolds(std::string("done")));

  EXPECT_EQ(echoed, 20 << 20);
}

// Each stream is larger than what may be under way: one alone would stand still.
TEST_P(PeerLinkContractTest, StreamsGoBothWaysAtOnce) {
  nodes_->b().Serve("both", [](const PeerRequest&, const ByteSource& body,
                               const ByteSink& reply) -> absl::StatusOr<std::string> {
    absl::Status written;
    std::thread writer([&] { written = reply(std::string(12 << 20, 'y')); });
    const absl::StatusOr<int64_t> read = Drain(body);
    writer.join();
    REPOTXN_RETURN_IF_ERROR(written);
    REPOTXN_RETURN_IF_ERROR(read.status());
    return std::to_string(*read);
  });
  int64_t received = 0;
  const ByteSink count = [&](absl::string_view bytes) {
    EXPECT_LE(bytes.size(), wal::kPeerChunkBytesMax);
    received += static_cast<int64_t>(bytes.size());
    return absl::OkStatus();
  };

  EXPECT_THAT(Call("both", "", Letters(12 << 20), count), IsOkAndHolds(std::to_string(12 << 20)));

  EXPECT_EQ(received, 12 << 20);
}

TEST_P(PeerLinkContractTest, LargeStreamNeverRunsFarAheadOfItsReader) {
  constexpr int64_t kBytes = 64 << 20;
  std::atomic<int64_t> sent{0};
  int64_t ahead_max = 0;
  nodes_->b().Serve("take", [&](const PeerRequest&, const ByteSource& body,
                                const ByteSink&) -> absl::StatusOr<std::string> {
    int64_t read = 0;
    while (true) {
      REPOTXN_ASSIGN_OR_RETURN(const std::string chunk, body());
      if (chunk.empty()) return std::to_string(read);
      read += static_cast<int64_t>(chunk.size());
      ahead_max = std::max(ahead_max, sent.load() - read);
    }
  });
  const ByteSource letters = Letters(kBytes);
  const ByteSource counted = [&]() -> absl::StatusOr<std::string> {
    absl::StatusOr<std::string> chunk = letters();
    sent += static_cast<int64_t>(chunk->size());
    return chunk;
  };

  EXPECT_THAT(Call("take", "", counted), IsOkAndHolds(std::to_string(kBytes)));

  EXPECT_LE(ahead_max, 8 << 20);
}

// All calls between two nodes may share one connection.
TEST_P(PeerLinkContractTest, HandlerThatDoesNotReadHoldsUpItsOwnCallOnly) {
  Notification begun, released;
  nodes_->b().Serve("idle",
                    [&](const PeerRequest&, const ByteSource& body, const ByteSink&) -> absl::StatusOr<std::string> {
                      begun.Notify();
                      released.WaitForNotification();
                      return std::to_string(Drain(body).value_or(0));
                    });
  nodes_->b().Serve("take",
                    [](const PeerRequest&, const ByteSource& body, const ByteSink&) -> absl::StatusOr<std::string> {
                      return std::to_string(Drain(body).value_or(0));
                    });
  std::thread idle([&] { EXPECT_THAT(Call("idle", "", Letters(12 << 20)), IsOkAndHolds(std::to_string(12 << 20))); });
  begun.WaitForNotification();

  EXPECT_THAT(Call("take", "", Letters(12 << 20)), IsOkAndHolds(std::to_string(12 << 20)));

  released.Notify();
  idle.join();
}

TEST_P(PeerLinkContractTest, ErrorsOfHandlersComeBackAsTheyWere) {
  nodes_->b().Serve("fail",
                    [](const PeerRequest& request, const ByteSource&, const ByteSink&) -> absl::StatusOr<std::string> {
                      return absl::Status(static_cast<absl::StatusCode>(std::stoi(request.header)), "because");
                    });
  for (int code = 1; code <= 16; ++code) {
    const absl::StatusOr<std::string> answer = Call("fail", std::to_string(code));

    EXPECT_THAT(answer, StatusIs(static_cast<absl::StatusCode>(code)));
    EXPECT_EQ(answer.status().message(), "because");
  }
}

// A large transfer that is refused is not sent.
TEST_P(PeerLinkContractTest, RefusalNeedsNotWaitForTheBody) {
  nodes_->b().Serve("refuse",
                    [](const PeerRequest&, const ByteSource&, const ByteSink&) -> absl::StatusOr<std::string> {
                      return absl::FailedPreconditionError("stale epoch");
                    });
  for (int round = 0; round < 50; ++round) {
    const ByteSource endless = [] { return std::string(wal::kPeerChunkBytesMax, 'x'); };

    EXPECT_THAT(Call("refuse", "", endless), StatusIs(absl::StatusCode::kFailedPrecondition));
  }
}

TEST_P(PeerLinkContractTest, UnknownNodesAndMethodsAreToldApart) {
  EXPECT_THAT(Call("nothing"), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_TRUE(wal::IsStartingOrStopping(Call("nothing").status()));
  EXPECT_THAT(nodes_->a().Call(*NodeName::Parse("stranger"), "nothing", "", nullptr, nullptr, kLinkPatience),
              StatusIs(absl::StatusCode::kNotFound));
}

TEST_P(PeerLinkContractTest, TooLongHeaderIsNotSent) {
  nodes_->b().Serve("length", [](const PeerRequest& request, const ByteSource&, const ByteSink&) {
    return std::to_string(request.header.size());
  });

  EXPECT_THAT(Call("length", std::string(wal::kPeerHeaderBytesMax, 'h')), IsOkAndHolds(std::to_string(1 << 20)));
  EXPECT_THAT(Call("length", std::string(wal::kPeerHeaderBytesMax + 1, 'h')),
              StatusIs(absl::StatusCode::kInvalidArgument));
}

TEST_P(PeerLinkContractTest, StreamThatNobodyAskedForIsAnError) {
  nodes_->b().Serve("talk",
                    [](const PeerRequest&, const ByteSource&, const ByteSink& reply) -> absl::StatusOr<std::string> {
                      REPOTXN_RETURN_IF_ERROR(reply("bytes"));
                      return "";
                    });

  EXPECT_THAT(Call("talk"), StatusIs(absl::StatusCode::kInvalidArgument));
}

// A stream that was cut must not look like one that has ended.
TEST_P(PeerLinkContractTest, CallerThatGivesUpEndsTheStreamWithAnError) {
  absl::StatusOr<int64_t> drained;
  Notification begun, ended;
  nodes_->b().Serve("take",
                    [&](const PeerRequest&, const ByteSource& body, const ByteSink&) -> absl::StatusOr<std::string> {
                      begun.Notify();
                      drained = Drain(body);
                      ended.Notify();
                      return "";
                    });
  int chunks = 0;
  const ByteSource failing = [&]() -> absl::StatusOr<std::string> {
    if (++chunks <= 3) return "bytes";
    // A call that is given up early enough reaches no handler.
    begun.WaitForNotification();
    return absl::DataLossError("damaged file");
  };

  EXPECT_THAT(Call("take", "", failing), StatusIs(absl::StatusCode::kDataLoss));

  ended.WaitForNotification();
  EXPECT_THAT(drained, StatusIs(absl::StatusCode::kUnavailable));
}

TEST_P(PeerLinkContractTest, CallerThatFailsAtOnceGetsItsOwnError) {
  nodes_->b().Serve("take",
                    [](const PeerRequest&, const ByteSource& body, const ByteSink&) -> absl::StatusOr<std::string> {
                      return Drain(body).status();
                    });
  const ByteSource failing = [] { return absl::DataLossError("damaged file"); };

  EXPECT_THAT(Call("take", "", failing), StatusIs(absl::StatusCode::kDataLoss));
}

TEST_P(PeerLinkContractTest, CallerThatCannotTakeTheReplyEndsTheCall) {
  absl::Status written;
  Notification ended;
  nodes_->b().Serve("talk",
                    [&](const PeerRequest&, const ByteSource&, const ByteSink& reply) -> absl::StatusOr<std::string> {
                      while (written.ok()) written = reply("bytes");
                      absl::Status last = written;
                      ended.Notify();
                      return last;
                    });
  const ByteSink full = [](absl::string_view) { return absl::ResourceExhaustedError("disk full"); };

  EXPECT_THAT(Call("talk", "", nullptr, full), StatusIs(absl::StatusCode::kResourceExhausted));

  ended.WaitForNotification();
  EXPECT_THAT(written, StatusIs(absl::StatusCode::kUnavailable));
}

TEST_P(PeerLinkContractTest, NodeThatGoesAwayInTheMiddleIsUnavailable) {
  absl::StatusOr<int64_t> drained;
  Notification begun;
  std::thread losing([&] {
    begun.WaitForNotification();
    nodes_->Lose();
  });
  nodes_->b().Serve("take",
                    [&](const PeerRequest&, const ByteSource& body, const ByteSink&) -> absl::StatusOr<std::string> {
                      EXPECT_OK(body());
                      begun.Notify();
                      drained = Drain(body);
                      return "";
                    });
  const ByteSource endless = [] { return std::string(1000, 'x'); };

  EXPECT_THAT(Call("take", "", endless), StatusIs(absl::StatusCode::kUnavailable));
  losing.join();

  EXPECT_THAT(drained, StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_THAT(Call("take"), StatusIs(absl::StatusCode::kUnavailable));
}

TEST_P(PeerLinkContractTest, OnlyANodeWhoseConnectionsAreRefusedIsGone) {
  EXPECT_FALSE(nodes_->a().IsGone(nodes_->name_b, kLinkPatience));
  EXPECT_FALSE(nodes_->a().IsGone(*NodeName::Parse("stranger"), kLinkPatience));

  nodes_->Lose();

  EXPECT_TRUE(nodes_->a().IsGone(nodes_->name_b, kLinkPatience));
}

TEST_P(PeerLinkContractTest, ReplacedHandlerIsLeftBeforeItsSuccessorIsTold) {
  Notification begun;
  std::atomic<bool> is_running{false};
  nodes_->b().Serve("take",
                    [&](const PeerRequest&, const ByteSource& body, const ByteSink&) -> absl::StatusOr<std::string> {
                      is_running = true;
                      begun.Notify();
                      const absl::StatusOr<int64_t> drained = Drain(body);
                      is_running = false;
                      return drained.status();
                    });
  std::thread caller([&] {
    const ByteSource endless = [] { return std::string(1000, 'x'); };
    EXPECT_THAT(Call("take", "", endless), StatusIs(absl::StatusCode::kUnavailable));
  });
  begun.WaitForNotification();

  nodes_->b().Serve("take", [](const PeerRequest&, const ByteSource&, const ByteSink&) { return std::string("new"); });

  EXPECT_FALSE(is_running);
  caller.join();
  EXPECT_THAT(Call("take"), IsOkAndHolds(std::string("new")));
  nodes_->b().Serve("take", nullptr);
  EXPECT_TRUE(wal::IsStartingOrStopping(Call("take").status()));
}

TEST_P(PeerLinkContractTest, ANodeThatPassesOnAnErrorIsNotTakenForStarting) {
  nodes_->b().Serve("relay", [this](const PeerRequest& request, const ByteSource&, const ByteSink&) {
    return nodes_->b().Call(request.from, "nothing", "", nullptr, nullptr, kLinkPatience);
  });

  const absl::Status relayed = Call("relay").status();

  EXPECT_THAT(relayed, StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_FALSE(wal::IsStartingOrStopping(relayed));
}

TEST_P(PeerLinkContractTest, NodesCallEachOtherInsideACall) {
  nodes_->a().Serve("inner", [](const PeerRequest& request, const ByteSource&, const ByteSink&) {
    return request.from.text() + " asked";
  });
  nodes_->b().Serve("outer", [&](const PeerRequest& request, const ByteSource&, const ByteSink&) {
    return nodes_->b().Call(request.from, "inner", "", nullptr, nullptr, kLinkPatience);
  });

  EXPECT_THAT(Call("outer"), IsOkAndHolds(std::string("b asked")));
}

INSTANTIATE_TEST_SUITE_P(
    Links, PeerLinkContractTest,
    ::testing::Values(Kind{"Memory", [] { return std::make_unique<MemoryNodes>(); }},
                      Kind{"Grpc", [] { return std::make_unique<GrpcNodes>(GrpcPeerLink::Certificates(),
                                                                           GrpcPeerLink::Certificates()); }},
                      Kind{"GrpcWithCertificates", CertifiedNodes}),
    [](const auto& kind) { return std::string(kind.param.name); });

}  // namespace
}  // namespace repotxn::cluster
