// Requests through the tunnel, over real peer links, and the parts of a delegated read.
#include "server/daemon/cluster/tunnel.h"

#include <atomic>
#include <future>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "objects/git_child.h"
#include "server/daemon/cluster/read_attempt.h"
#include "tests/runner/labels.h"
#include "tests/support/notification.h"
#include "tests/support/status_matchers.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::daemon {
namespace {

using repotxn::testing::StatusIs;

class TunnelTest : public ::testing::Test {
 protected:
  // Has one thread for requests. /slow sends a line and then waits for release_.
  void Start(int calls_max = 8) {
    ASSERT_OK_AND_ASSIGN(receiver_, cluster::GrpcPeerLink::Create({.name = b_}));
    ASSERT_OK_AND_ASSIGN(sender_,
                         cluster::GrpcPeerLink::Create(
                             {.name = *wal::NodeName::Parse("a"),
                              .peers = {{b_, absl::StrCat("127.0.0.1:", receiver_->port())}}}));
    EXPECT_THAT(Probe(), StatusIs(absl::StatusCode::kUnavailable));
    tunnel_ = std::make_unique<TunnelServer>(receiver_.get(), calls_max, kLong);
    EXPECT_THAT(Probe(), StatusIs(absl::StatusCode::kUnavailable));
    options_.connections_max = 1;
    options_.body_bytes_max = 2 << 20;
    options_.end_injected = [this] { tunnel_->Close(); };
    ASSERT_OK_AND_ASSIGN(
        server_,
        HttpServer::Start(options_, [this](const HttpRequest& request, const BodyReader& body,
                                           ResponseWriter& out) { Handle(request, body, out); }));
    tunnel_->Open(server_.get());
    EXPECT_OK(Probe());
  }

  void Handle(const HttpRequest& request, const BodyReader& body, ResponseWriter& out) {
    ++handled_;
    if (request.path == "/slow") {
      out.Start(200, "text/plain", {});
      EXPECT_OK(out.Write("first\n"));
      release_.WaitForNotification();
      return out.Abort();
    }
    const absl::StatusOr<std::string> text = ReadText(body, 4 << 20);
    if (!text.ok()) return out.Reply(400, "text/plain", text.status().ToString());
    out.Reply(201, "text/plain",
              absl::StrCat(request.method, " ", request.path, " ", request.Query("q"), " ",
                           request.peer, " ", request.Header("x-any"), " ", *text),
              {{"X-Reply", "kept"}});
  }

  absl::Status Probe() { return TunnelCall(sender_.get()).Probe(b_, {}, kLong); }

  absl::Status Send(const std::string& target, const BodyReader& body, ResponseWriter& out,
                    absl::Time start_by = absl::InfiniteFuture()) {
    HttpRequest request;
    request.method = "PUT";
    request.raw_target = target;
    request.headers = {{"x-any", "value"}};
    request.peer = "192.0.2.7";
    request.has_body = true;
    request.hops = 1;
    return TunnelCall(sender_.get()).Send(b_, request, body, out, kLong, start_by);
  }

  // Returns once the first line has arrived, while the handler still runs.
  std::future<absl::Status> BeginSlowRequest() {
    class Writer final : public ResponseFilter {
     public:
      Writer(ResponseWriter* out, repotxn::testing::Notification* written)
          : ResponseFilter(out), written_(written) {}
      absl::Status Write(absl::string_view /*bytes*/) override {
        written_->Notify();
        return absl::OkStatus();
      }

     private:
      repotxn::testing::Notification* const written_;
    };
    auto ended = std::async(std::launch::async, [this] {
      BufferedResponse response;
      Writer out(&response, &written_);
      return Send("/slow", objects::TextSource(""), out);
    });
    written_.WaitForNotification();
    return ended;
  }

  static constexpr absl::Duration kLong = absl::Seconds(30);
  const wal::NodeName b_ = *wal::NodeName::Parse("b");
  HttpServerOptions options_;
  std::atomic<int> handled_{0};
  repotxn::testing::Notification written_, release_;
  std::unique_ptr<cluster::GrpcPeerLink> receiver_, sender_;
  std::unique_ptr<TunnelServer> tunnel_;
  std::unique_ptr<HttpServer> server_;
};

TEST_F(TunnelTest, PreservesRequestsResponsesAndBodyErrors) {
  ASSERT_NO_FATAL_FAILURE(Start());
  const std::string large(1 << 20, 'x');
  const std::string echo = "PUT /a b 1 192.0.2.7 value ";
  const std::vector<std::pair<BodyReader, std::string>> cases = {
      {objects::TextSource(""), echo},
      {objects::TextSource(large), echo + large},
      {objects::TextSource(std::string(3 << 20, 'x')),
       "RESOURCE_EXHAUSTED: the body is too large: expected at most 2097152 bytes"},
      {[](absl::Span<char>) { return absl::InvalidArgumentError("bad gzip"); },
       "INVALID_ARGUMENT: bad gzip"},
  };
  for (const auto& [body, expected] : cases) {
    BufferedResponse out;
    ASSERT_OK(Send("/a%20b?q=1", body, out));
    EXPECT_TRUE(out.body() == expected) << out.body().substr(0, 100);
    if (out.status() == 400) continue;
    EXPECT_EQ(out.status(), 201);
    EXPECT_THAT(out.headers(), ::testing::IsSupersetOf(HeaderList{{"X-Reply", "kept"},
                                                                  {"Content-Type", "text/plain"}}));
  }
  server_->Stop(kLong);
  EXPECT_THAT(Probe(), StatusIs(absl::StatusCode::kUnavailable));
}

TEST_F(TunnelTest, StreamsAndLeavesLinkThreadsForOthers) {
  ASSERT_NO_FATAL_FAILURE(Start(/*calls_max=*/1));
  std::future<absl::Status> slow = BeginSlowRequest();
  EXPECT_THAT(Probe(), StatusIs(absl::StatusCode::kUnavailable));
  release_.Notify();
  EXPECT_THAT(slow.get(), StatusIs(absl::StatusCode::kAborted));
}

TEST_F(TunnelTest, QueuedRequestEndsWithItsTimeoutDeadlineOrClient) {
  class LeftClient final : public ResponseFilter {
   public:
    using ResponseFilter::ResponseFilter;
    ClientState client_state() override { return ClientState::kClosed; }
  };
  options_.queue_timeout = absl::Milliseconds(500);
  ASSERT_NO_FATAL_FAILURE(Start());
  std::future<absl::Status> slow = BeginSlowRequest();
  BufferedResponse unused, refused;
  LeftClient left(&unused);
  EXPECT_THAT(Send("/", objects::TextSource(""), left), StatusIs(absl::StatusCode::kCancelled));
  EXPECT_THAT(Send("/", objects::TextSource(""), unused, absl::InfinitePast()),
              StatusIs(absl::StatusCode::kDeadlineExceeded));
  EXPECT_OK(Send("/", objects::TextSource(""), refused));
  EXPECT_EQ(refused.status(), 503);
  release_.Notify();
  slow.wait();
  server_->Stop(kLong);
  EXPECT_EQ(handled_, 1);
}

TEST(ReadAttemptTest, WithholdsOnlyFailures) {
  using enum HeldResponse::Failure;
  struct Case {
    int status;
    std::string body;
    HeldResponse::Failure failure;
  };
  for (const Case& test :
       std::vector<Case>{{200, "0008NAK\n", kNone},
                         {200, "0000", kNone},
                         {200, "0020ERR upload-pack: other", kNone},
                         {200, "0049ERR upload-pack: not our ref 12", kUnknownWant},
                         {404, "not found", kNone},
                         {400, "invalid", kBadRequest},
                         {503, "behind", kServerError}}) {
    SCOPED_TRACE(test.body);
    BufferedResponse out;
    HeldResponse held(&out);
    held.Start(test.status, "text/plain", {});
    for (const char byte : test.body) ASSERT_OK(held.Write({&byte, 1}));
    EXPECT_EQ(held.failure(), test.failure);
    EXPECT_EQ(out.is_started(), test.failure == kNone && test.body != "0000");
    held.Release();
    EXPECT_EQ(out.status(), test.status);
    EXPECT_EQ(out.body(), test.body);
  }
}

TEST(ReadAttemptTest, ReplaysABodyWithinItsLimit) {
  const std::string text(10'000, 'x');
  const BodyReader source = objects::TextSource(text), too_large = objects::TextSource(text);
  ReplayableBody body(&source, text.size());
  EXPECT_FALSE(ReadText(body.NewReader(), 1).ok());  // Reads a part.
  for (int i = 0; i < 2; ++i) EXPECT_EQ(ReadText(body.NewReader(), text.size()).value_or(""), text);
  EXPECT_THAT(ReadText(ReplayableBody(&too_large, 100).NewReader(), text.size()).status(),
              StatusIs(absl::StatusCode::kResourceExhausted));
}

}  // namespace
}  // namespace repotxn::daemon
