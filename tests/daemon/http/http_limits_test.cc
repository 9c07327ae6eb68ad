// The queue, the spool, the connection limits and the client, over real sockets.
#include <atomic>
#include <deque>
#include <functional>
#include <random>
#include <string>
#include <thread>
#include <vector>

#include "absl/time/clock.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "objects/git_child.h"
#include "server/daemon/http/access_log.h"
#include "server/daemon/http/connection_table.h"
#include "server/daemon/http/http_server.h"
#include "server/http/client.h"
#include "storage/base/request_slot.h"
#include "tests/daemon/raw_http.h"
#include "tests/runner/labels.h"
#include "tests/support/notification.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_directory.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::daemon {
namespace {

using repotxn::testing::IsOk;
using repotxn::testing::PostHead;
using repotxn::testing::RawConnection;
using repotxn::testing::RawExchange;
using repotxn::testing::StatusIs;
using repotxn::testing::StatusOfAnswer;
using ::testing::ElementsAre;
using ::testing::EndsWith;
using ::testing::HasSubstr;

std::string PatternBytes(size_t size) {
  std::string bytes;
  for (int i = 0; bytes.size() < size; ++i) absl::StrAppend(&bytes, i, std::string(100, ' '));
  bytes.resize(size);
  return bytes;
}

std::string GetAndClose(const std::string& path) {
  return absl::StrCat("GET ", path, " HTTP/1.1\r\nConnection: close\r\n\r\n");
}

// The server has one thread for requests, so a connection that kept it would block the others.
class HttpLimitsTest : public ::testing::Test {
 protected:
  HttpLimitsTest() {
    options_.connections_max = 1;
    options_.spool.directory = directory_.path();
    options_.spool.file_bytes_max = 16 << 20;
    options_.lanes = {{.running_max = 1, .is_reserved = true}};
    options_.admit = [](const HttpRequest& request) {
      return Admission{.lane = request.path == "/probe" ? 1U : 0U,
                       .buffered_bytes = INT64_MAX,
                       .drops_body = request.path == "/dropped",
                       .runs_while_stopping = request.query.contains("late")};
    };
  }
  void TearDown() override { Release(); }

  void Serve() {
    auto server = HttpServer::Start(
        options_, [this](const HttpRequest& request, const BodyReader& body, ResponseWriter& out) {
          if (request.path == "/hold") {
            holding_.Notify();
            release_.WaitForNotificationWithTimeout(absl::Seconds(60));
          } else if (request.path == "/yield") {
            EXPECT_TRUE(storage::RequestSlot::OfThisThread()->Yield());
            yielded_.Notify();
            holding_.WaitForNotificationWithTimeout(absl::Seconds(60));
            storage::RequestSlot::OfThisThread()->Regain();
          } else if (request.path == "/large") {
            out.Start(200, "text/plain", {});
            EXPECT_THAT(out.Write(large_), IsOk());
            return;
          }
          const absl::StatusOr<std::string> text = ReadText(body, SIZE_MAX);
          out.Reply(text.ok() ? 200 : 400, "text/plain",
                    absl::StrCat(text.value_or(""), "#", ++served_));
        });
    ASSERT_THAT(server, IsOk());
    server_ = *std::move(server);
  }
  int port() const { return server_->port(); }
  RawConnection& Connect(const std::string& bytes) {
    connections_.emplace_back(port()).Send(bytes);
    return connections_.back();
  }
  void Hold() {
    Connect(GetAndClose("/hold"));
    ASSERT_TRUE(holding_.WaitForNotificationWithTimeout(absl::Seconds(60)));
  }
  void Release() {
    if (!std::exchange(is_released_, true)) release_.Notify();
  }
  void Await(const std::function<bool(const HttpServerStats&)>& condition) {
    const absl::Time end = absl::Now() + absl::Seconds(60);
    while (!condition(server_->Stats()) && absl::Now() < end) std::this_thread::yield();
    ASSERT_TRUE(condition(server_->Stats()));
  }
  http::Url Address() const { return {.host = "127.0.0.1", .port = port()}; }

  const std::string large_ = PatternBytes(3 << 20);
  repotxn::testing::TempDirectory directory_;
  repotxn::testing::Notification holding_;
  repotxn::testing::Notification release_;
  repotxn::testing::Notification yielded_;
  bool is_released_ = false;
  std::atomic<int> served_{0};
  HttpServerOptions options_;
  std::unique_ptr<HttpServer> server_;
  std::deque<RawConnection> connections_;
};

TEST_F(HttpLimitsTest, IdleAndSlowClientsOccupyNoThread) {
  Serve();
  Connect("");
  Connect("GET / HTTP/1.1\r\nX: ");
  RawConnection& uploader =
      Connect(PostHead("/", absl::StrCat("Content-Length: ", large_.size() + 1, "\r\n")) + large_);
  RawConnection& reader = Connect("GET /large HTTP/1.0\r\n\r\n");
  Await([&](const auto& stats) { return stats.spooled_bytes > std::ssize(large_); });

  EXPECT_THAT(RawExchange(port(), GetAndClose("/")), EndsWith("#1"));
  uploader.Send("!");
  EXPECT_TRUE(uploader.Read().ends_with(large_ + "!#2"));
  EXPECT_TRUE(reader.Read().ends_with("\r\n\r\n" + large_));
  Await([](const auto& stats) { return stats.spooled_bytes == 0; });
}

TEST_F(HttpLimitsTest, BodiesStreamWhenTheSpoolIsFullOrUnusable) {
  options_.spool.file_bytes_max = 2 << 20;
  for (const std::string& directory : {directory_.path(), directory_.path() + "/absent"}) {
    options_.spool.directory = directory;
    Serve();
    const auto response = http::Client(Address(), {}).Send({.method = "POST", .body = large_});
    ASSERT_THAT(response, IsOk());
    EXPECT_TRUE(response->body.starts_with(large_ + "#"));
  }
}

TEST_F(HttpLimitsTest, RequestsWaitInOrderUntilTheQueueIsFull) {
  options_.queue_length_max = 2;
  Serve();
  Hold();
  RawConnection& first = Connect(GetAndClose("/"));
  Await([](const auto& stats) { return stats.waiting_requests == 1; });
  RawConnection& second = Connect(GetAndClose("/"));
  Await([](const auto& stats) { return stats.waiting_requests == 2; });

  const std::string refused = RawExchange(port(), GetAndClose("/"));
  EXPECT_EQ(StatusOfAnswer(refused), 503);
  EXPECT_THAT(refused, HasSubstr("Retry-After"));
  EXPECT_EQ(server_->Stats().queue_refusals, 1);
  EXPECT_THAT(RawExchange(port(), GetAndClose("/probe")), EndsWith("#1"));
  Release();
  EXPECT_THAT(first.Read(), EndsWith("#3"));
  EXPECT_THAT(second.Read(), EndsWith("#4"));
}

TEST_F(HttpLimitsTest, AHandlerThatYieldsLetsOthersRunAndThenQueuesAgain) {
  Serve();
  RawConnection& yielding = Connect(GetAndClose("/yield"));
  ASSERT_TRUE(yielded_.WaitForNotificationWithTimeout(absl::Seconds(60)));
  Hold();
  Await([](const auto& stats) { return stats.waiting_requests == 1; });
  Release();
  EXPECT_THAT(yielding.Read(), EndsWith("#2"));
  EXPECT_THAT(RawExchange(port(), GetAndClose("/")), EndsWith("#3"));
}

TEST_F(HttpLimitsTest, ARequestThatWaitsTooLongIsRefusedAndNeverRuns) {
  options_.queue_timeout = absl::Milliseconds(20);
  options_.spool.directory = "";
  Serve();
  Hold();
  EXPECT_EQ(StatusOfAnswer(RawExchange(port(), GetAndClose("/"))), 503);
  // This one waits with a body that does not fit in memory.
  const auto response = http::Client(Address(), {}).Send({.method = "POST", .body = large_});
  ASSERT_THAT(response, IsOk());
  EXPECT_EQ(response->status, 503);
  Release();
  EXPECT_TRUE(server_->Stop(absl::Seconds(60)));
  EXPECT_EQ(served_, 1);
}

TEST_F(HttpLimitsTest, AQueuedRequestWhoseClientLeavesNeverRuns) {
  Serve();
  Hold();
  RawConnection& whole = Connect(GetAndClose("/"));
  Await([](const auto& stats) { return stats.waiting_requests == 1; });
  whole.EndSending();
  EXPECT_EQ(whole.Read(), "");
  RawConnection& cut = Connect(PostHead("/", "Content-Length: 9\r\n") + "abc");
  cut.EndSending();
  EXPECT_EQ(StatusOfAnswer(cut.Read()), 400);
  Release();
  EXPECT_TRUE(server_->Stop(absl::Seconds(60)));
  EXPECT_EQ(served_, 1);
}

TEST_F(HttpLimitsTest, OnlyChosenRequestsRunWhileTheServerStops) {
  Serve();
  Hold();
  std::thread stopper([this] { EXPECT_TRUE(server_->Stop(absl::Seconds(60))); });
  int status = 200;
  while (status == 200) status = StatusOfAnswer(RawExchange(port(), GetAndClose("/probe")));
  EXPECT_EQ(status, 503);
  EXPECT_EQ(StatusOfAnswer(RawExchange(port(), GetAndClose("/probe?late"))), 200);
  Release();
  stopper.join();
}

TEST_F(HttpLimitsTest, ADroppedBodyIsNotWaitedFor) {
  Serve();
  const std::string answer = RawExchange(
      port(), "POST /dropped HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 9\r\n\r\n");
  EXPECT_EQ(StatusOfAnswer(answer), 400);
  EXPECT_THAT(answer, HasSubstr("Connection: close"));
}

TEST_F(HttpLimitsTest, ALargeResponseToAnUnreadBodyDoesNotDeadlock) {
  options_.spool.directory = "";
  Serve();
  const auto response =
      http::Client(Address(), {}).Send({.method = "POST", .target = "/large", .body = large_});
  ASSERT_THAT(response, IsOk());
  EXPECT_TRUE(response->body == large_);
}

TEST_F(HttpLimitsTest, TheOldestIdleConnectionMakesRoom) {
  options_.open_connections_max = 3;
  Serve();
  Hold();
  RawConnection& older = Connect("");
  RawConnection& newer = Connect("");
  EXPECT_EQ(StatusOfAnswer(RawExchange(port(), GetAndClose("/probe"))), 200);
  EXPECT_EQ(older.Read(), "");
  EXPECT_EQ(server_->Stats().dropped_connections, 1);
  newer.Send(GetAndClose("/probe"));
  EXPECT_EQ(StatusOfAnswer(newer.Read()), 200);
  Release();
  EXPECT_EQ(StatusOfAnswer(connections_.front().Read()), 200);
}

TEST_F(HttpLimitsTest, AnIncompleteHeadTimesOut) {
  options_.idle_timeout = absl::Milliseconds(20);
  Serve();
  EXPECT_EQ(Connect("GET / HT").Read(), "");
}

TEST_F(HttpLimitsTest, ARequestCanGrantALongerPauseBeforeTheNext) {
  options_.idle_timeout = absl::Seconds(1);
  options_.admit = [](const HttpRequest& request) {
    return Admission{.next_pause_max =
                         request.path == "/list" ? absl::Hours(1) : absl::ZeroDuration()};
  };
  Serve();
  RawConnection packing(port());
  packing.Send("GET /list HTTP/1.1\r\n\r\n");
  // This returns when the server closes a connection that became idle later.
  EXPECT_EQ(StatusOfAnswer(Connect("GET / HTTP/1.1\r\n\r\n").Read()), 200);
  packing.Send(GetAndClose("/"));
  EXPECT_THAT(packing.Read(), HasSubstr("Connection: close"));
}

TEST_F(HttpLimitsTest, AnswersPipelinedRequestsInOrderAndHeadWithoutABody) {
  Serve();
  const std::string answer =
      RawExchange(port(),
                  "HEAD /large HTTP/1.1\r\n\r\nPOST / HTTP/1.1\r\nContent-Length: 1\r\n\r\na"
                  "HEAD / HTTP/1.1\r\nConnection: close\r\n\r\n");
  const std::string head = "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\n";
  EXPECT_EQ(answer, head + "Transfer-Encoding: chunked\r\n\r\n" + head +
                        "Content-Length: 3\r\n\r\na#1" + head +
                        "Content-Length: 2\r\nConnection: close\r\n\r\n");
}

TEST_F(HttpLimitsTest, ReportsEveryRequestOnceEvenIfNoHandlerRan) {
  std::vector<int> statuses;
  options_.on_finish = [&](const FinishedRequest& done) {
    statuses.push_back(done.transfer.status);
  };
  Serve();
  RawExchange(port(), GetAndClose("/"));
  RawExchange(port(), "GET / HTTP/1.1\r\nX: " + std::string(100'000, 'x'));
  RawExchange(port(), "nonsense\r\n\r\n");
  EXPECT_TRUE(server_->Stop(absl::Seconds(60)));
  EXPECT_THAT(statuses, ::testing::UnorderedElementsAre(200, 431, 400));
}

TEST_F(HttpLimitsTest, TheClientReconnectsAfterTheServerClosedItsConnection) {
  Serve();
  options_.port = port();
  http::Client client(Address(), {.keeps_alive = true});
  EXPECT_EQ(client.Send({}).value().body, "#1");
  EXPECT_EQ(server_->Stats().open_connections, 1);
  server_.reset();
  EXPECT_THAT(client.Send({}), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_FALSE(client.may_have_sent());
  Serve();
  EXPECT_EQ(
      client.Send({.method = "DELETE", .body_source = objects::TextSource("ab")}).value().body,
      "ab#2");
}

TEST_F(HttpLimitsTest, TheClientCanBeCancelledAndTimesOut) {
  Serve();
  http::Client client(Address(), {.read_timeout = absl::InfiniteDuration()});
  std::thread canceller([&] {
    holding_.WaitForNotificationWithTimeout(absl::Seconds(60));
    client.Cancel();
  });
  EXPECT_THAT(client.Send({.target = "/hold"}), StatusIs(absl::StatusCode::kCancelled));
  EXPECT_TRUE(client.may_have_sent());
  canceller.join();
  EXPECT_THAT(http::Client(Address(), {.read_timeout = absl::Milliseconds(10)}).Send({}),
              StatusIs(absl::StatusCode::kDeadlineExceeded));
}

TEST(HttpExchangeTest, AShortReplyIsSentOnlyAfterItsHandlerHasReturned) {
  int wakes = 0;
  HttpExchange exchange({}, nullptr, [&wakes] { ++wakes; });
  const auto handler = [&](const HttpRequest&, const BodyReader&, ResponseWriter& out) {
    out.Reply(200, "text/plain", "done");
    EXPECT_EQ(exchange.head(), nullptr);
  };
  exchange.Run(handler, /*body_bytes_max=*/0);
  ASSERT_NE(exchange.head(), nullptr);
  EXPECT_EQ(exchange.head()->body, "done");
  EXPECT_EQ(wakes, 1);
}

TEST(SpoolBufferTest, BehavesLikeAQueueOfBytes) {
  const repotxn::testing::TempDirectory directory;
  Spool spool({.directory = directory.path(), .file_bytes_max = 4000});
  std::mt19937 random(7);  // NOLINT(cert-msc32-c,cert-msc51-cpp)
  int64_t peak = 0;
  {
    SpoolBuffer buffer(100, &spool);
    std::string model;
    for (int step = 0; step < 3000; ++step) {
      std::string bytes(1 + random() % 200, static_cast<char>(step));
      if (random() % 2 == 0) {
        model += bytes.substr(0, buffer.Put(bytes, /*may_use_file=*/random() % 2 == 0));
      } else {
        bytes.resize(buffer.Take(absl::MakeSpan(bytes)).value());
        ASSERT_EQ(bytes.empty(), model.empty());
        ASSERT_EQ(bytes, model.substr(0, bytes.size()));
        model.erase(0, bytes.size());
      }
      ASSERT_EQ(buffer.empty(), model.empty());
      peak = std::max(peak, spool.file_bytes());
    }
  }
  EXPECT_THAT(peak, ::testing::AllOf(::testing::Gt(900), ::testing::Le(1000)));
  EXPECT_EQ(spool.file_bytes(), 0);
}

TEST(RequestQueueTest, AFullLaneDoesNotBlockAnotherAndTheOldestRequestStartsFirst) {
  RequestQueue queue({{.running_max = 1}, {.running_max = 2}}, /*running_max=*/2,
                     /*waiting_max=*/2);
  std::vector<int> started;
  const auto add = [&](size_t lane, int name) {
    return queue.Add(lane, [&started, name] { started.push_back(name); });
  };
  const RequestQueue::Ticket running = add(0, 1).value();
  add(0, 2);
  add(1, 3);
  const RequestQueue::Ticket cancelled = add(1, 4).value();
  add(1, 5);
  EXPECT_FALSE(add(1, 6).has_value());
  EXPECT_FALSE(queue.IsWaiting(0, running));
  EXPECT_TRUE(queue.IsWaiting(1, cancelled));
  queue.Cancel(1, cancelled);
  queue.Finish(0);
  queue.Finish(1);
  EXPECT_THAT(started, ElementsAre(1, 3, 2, 5));
}

TEST(ConnectionTableTest, OnlyConnectionsWithAnIncompleteHeadMakeRoomForAnother) {
  struct Fake final : ConnectionTable::Entry {
    void Close() override { std::exchange(table, nullptr)->Remove(this); }
    ConnectionTable* table = nullptr;
  };
  ConnectionTable table(/*connections_max=*/10, /*head_bytes_max=*/100);
  std::vector<std::shared_ptr<Fake>> connections;
  for (const size_t head_bytes : {0U, 40U, 40U, 40U}) {
    const auto& added = connections.emplace_back(std::make_shared<Fake>());
    added->table = &table;
    table.Add(added);
    table.SetHeadBytes(added.get(), head_bytes);
  }
  EXPECT_EQ(table.size(), 3);
  EXPECT_EQ(connections[1]->table, nullptr);
  table.CloseAll();
}

TEST(AccessLogTest, TextFromTheClientStaysInItsField) {
  HttpRequest request;
  request.method = "GET";
  request.path = "/a\n\"\x1b\xff\xe2\x80\xa8";
  const RequestNotes notes = {.user = "b\",\"lsn\":1", .lsn = 7};
  const TransferRecord transfer = {.status = 403, .bytes_sent = 3, .is_complete = true};
  EXPECT_EQ(AccessLogLine({request, notes, transfer, absl::Microseconds(1500)}, absl::UnixEpoch()),
            R"({"time":"1970-01-01T00:00:00.000Z","user":"b\",\"lsn\":1","method":"GET",)"
            R"("path":"/a\n\"\u001b\\xff\u2028","status":403,"result":"denied","lsn":7,)"
            R"("duration_ms":1.5,"queue_ms":0.0,"bytes_in":0,"bytes_out":3})");
}

}  // namespace
}  // namespace repotxn::daemon
