// Long calls between the CLI's backend and a server's transport, with scripted routes, and what
// the CLI makes of proxies and broken output.
#include "server/daemon/routes/long_call.h"

#include <algorithm>
#include <fstream>
#include <functional>
#include <memory>
#include <sstream>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/synchronization/notification.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/admin/base/call_stream.h"
#include "server/admin/base/error_json.h"
#include "server/cli/base/answer.h"
#include "server/cli/base/backend.h"
#include "server/cli/base/progress_line.h"
#include "server/cli/base/server_reply.h"
#include "server/cli/verbs/commands.h"
#include "server/daemon/http/http_server.h"
#include "server/http/client.h"
#include "tests/support/status_matchers.h"

namespace repotxn::cli {
namespace long_call_test {

using admin::Call;
using admin::CallKind;
using admin::Reply;
using ::testing::HasSubstr;

class LongCallTest : public ::testing::Test {
 protected:
  void Serve(daemon::HttpHandler handler) {
    daemon::HttpServerOptions options;
    options.request_timeout = absl::Milliseconds(1);
    options.admit = [](const daemon::HttpRequest&) { return daemon::Admission{.is_long = true}; };
    ASSERT_OK_AND_ASSIGN(server_, daemon::HttpServer::Start(options, std::move(handler)));
  }
  void ServeRoute(CallKind kind, const std::function<Reply(const Call&)>& route) {
    Serve([this, kind, route](const daemon::HttpRequest& request, const daemon::BodyReader& body,
                              daemon::ResponseWriter& out) {
      daemon::LongCall running(kind, request, &body, &out, stop_.get_token());
      Call call;
      running.Attach(&call);
      running.Finish(route(call));
    });
  }
  std::string Url() const { return absl::StrCat("http://127.0.0.1:", server_->port()); }
  absl::StatusOr<Reply> Post(Call call) const {
    call.method = "POST";
    return ConnectToServer(Url(), "").value()->Send(call);
  }
  absl::StatusOr<http::ClientResponse> GetPlain() const {
    return http::Client(http::ParseUrl(Url()).value(), {}).Send({});
  }
  ExitCode RunLine(const std::string& line, const std::string& path = "") {
    std::vector<std::string> words = absl::StrSplit(line, ' ');
    words.push_back("--server=" + Url() + path);
    std::ostringstream out;
    const ExitCode code = Main(words, out, out);
    printed_ = out.str();
    return code;
  }
  static bool AwaitCancellation(const Call& call) {
    absl::Notification cancelled;
    const std::stop_callback wake(call.cancellation, [&] { cancelled.Notify(); });
    return cancelled.WaitForNotificationWithTimeout(absl::Seconds(30));
  }

  std::string printed_;
  storage::CancellationSource stop_;
  absl::Notification ended_;
  std::unique_ptr<daemon::HttpServer> server_;
};

TEST_F(LongCallTest, AStoppingServerCancelsACallThatHasOutlastedTheRequestTimeout) {
  ServeRoute(CallKind::kLong, [](const Call& call) {
    absl::SleepFor(absl::Milliseconds(5));
    call.progress({"step\n", 1, 2, storage::Progress::Unit::kBytes});
    return Reply{409, {{"cancelled", AwaitCancellation(call)}}};
  });
  std::string seen;
  Call call;
  call.progress = [&](const storage::Progress& progress) {
    seen = FormatProgress(progress, 80);
    stop_.request_stop();
  };
  ASSERT_OK_AND_ASSIGN(const Reply reply, Post(call));
  EXPECT_EQ(seen, "step?: 50% (1 B of 2 B)");
  EXPECT_EQ(reply.status, 409);
  EXPECT_EQ(reply.body["cancelled"], true);
}

TEST_F(LongCallTest, AClientThatHangsUpCancelsASilentCall) {
  storage::CancellationSource leave;
  ServeRoute(CallKind::kLong, [&](const Call& call) {
    leave.request_stop();
    if (AwaitCancellation(call)) ended_.Notify();
    return Reply();
  });
  Call call;
  call.cancellation = leave.get_token();
  EXPECT_TRUE(IsOutcomeUnknown(Post(call).status()));
  EXPECT_TRUE(ended_.WaitForNotificationWithTimeout(absl::Seconds(30)));
}

TEST_F(LongCallTest, ADownloadThatFailsIsBrokenWithAndWithoutAStream) {
  const std::string content = std::string(300'000, '\n') + R"({"status":200,"reply":{}})";
  ServeRoute(CallKind::kDownload, [&](const Call& call) {
    EXPECT_OK(call.output(content));
    return admin::ErrorReply(absl::DataLossError("bad pack"));
  });
  std::string received;
  Call call;
  call.output = [&](absl::string_view bytes) {
    absl::StrAppend(&received, bytes);
    return absl::OkStatus();
  };
  ASSERT_OK_AND_ASSIGN(const Reply reply, Post(call));
  EXPECT_TRUE(received == content);
  EXPECT_EQ(reply.body["error"]["message"], "bad pack");
  EXPECT_FALSE(GetPlain().ok());
}

TEST_F(LongCallTest, AnUploadArrivesWholeOrIsRefusedEarly) {
  constexpr size_t kAccepted = 3 << 20;
  ServeRoute(CallKind::kUpload, [&](const Call& call) {
    std::vector<char> buffer(10'000);
    size_t total = 0;
    for (size_t size = 1; size > 0 && total <= kAccepted; total += size) {
      size = call.input(absl::MakeSpan(buffer)).value_or(0);
      call.progress({"receiving"});
    }
    return total > kAccepted ? admin::ErrorReply(absl::AlreadyExistsError("taken"))
                             : Reply{201, {{"bytes", total}}};
  });
  size_t left = kAccepted;
  Call call;
  call.input = [&](absl::Span<char> buffer) {
    const size_t size = std::min(left, buffer.size());
    std::fill_n(buffer.data(), size, 'x');
    left -= size;
    return size;
  };
  EXPECT_EQ(Post(call).value().body["bytes"], kAccepted);
  left = size_t{3} << 30;
  EXPECT_EQ(Post(call).value().body["error"]["message"], "taken");
  EXPECT_GT(left, size_t{1} << 30);
  call.input = [](absl::Span<char>) { return absl::NotFoundError("local file"); };
  EXPECT_EQ(Post(call).status(), absl::NotFoundError("local file"));
}

TEST_F(LongCallTest, AWriteCountsAsRefusedOnlyIfTheResponseShowsIt) {
  using enum ExitCode;
  struct Case {
    int status;
    std::string type, body;
    ExitCode of_write, of_read;
  };
  const std::string stream(admin::kCallStreamType);
  const std::vector<Case> cases = {
      {502, "text/html", "<html><title>Bad\x1b[2J Gateway</title>", kUnknown, kCannotOpen},
      {503, "text/plain", "no healthy upstream", kUnknown, kCannotOpen},
      {504, "application/json", R"({"error":"timed out"})", kUnknown, kCannotOpen},
      {200, "text/html", "<html>Sign in</html>", kUnknown, kCannotOpen},
      {200, stream, std::string(admin::kKeepAliveLine), kUnknown, kCannotOpen},
      {200, stream, "{\"status\":7}\n", kUnknown, kCannotOpen},
      {503, "text/plain", "the server is stopping\n", kRefused, kRefused},
      {403, "application/json", R"({"message":"\u001b[2J"})", kRefused, kRefused},
      {302, "text/html", "", kRefused, kRefused},
  };
  for (const Case& test : cases) {
    SCOPED_TRACE(test.body);
    Serve([&](const daemon::HttpRequest& request, const daemon::BodyReader&,
              daemon::ResponseWriter& out) {
      EXPECT_EQ(request.path, "/git/api/repositories/d");
      out.Reply(test.status, test.type, test.body);
    });
    EXPECT_EQ(RunLine("repo delete d", "/git"), test.of_write) << printed_;
    EXPECT_EQ(RunLine("repo show d", "/git/"), test.of_read) << printed_;
    EXPECT_THAT(printed_, ::testing::Not(HasSubstr("\x1b")));
  }
  ASSERT_TRUE(server_->Stop(absl::Seconds(30)));
}

TEST_F(LongCallTest, AComparisonThatLeavesOutANodeIsAProblem) {
  ServeRoute(CallKind::kLong, [](const Call&) {
    return Reply{200, Json::parse(R"({"identical":true,"late":[{"name":"c"}],"summary":""})")};
  });
  EXPECT_EQ(RunLine("cluster verify"), ExitCode::kFoundWrong);
}

TEST(CommandOutputTest, LostOutputIsAFailure) {
  std::ofstream full("/dev/full");
  std::ostringstream err;
  EXPECT_EQ(Main({"--version"}, full, err), ExitCode::kOutputLost);
  EXPECT_THAT(err.str(), HasSubstr("No space left"));
}

TEST(CommandOutputTest, TextCannotDriveATerminal) {
  EXPECT_EQ(Printable("é漢😀\x1b\xc2\x9b\x9b\xe2\x80\xae\xc0\x8a\n"),
            R"(é漢😀\x1b\xc2\x9b\x9b\xe2\x80\xae\xc0\x8a\x0a)");
  std::ostringstream out;
  WriteJson(out, "é\xc2\x9b\x7f");
  EXPECT_EQ(out.str(), "\"é\\u009b\\u007f\"\n");
}

}  // namespace long_call_test
}  // namespace repotxn::cli
