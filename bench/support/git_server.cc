#include "bench/support/git_server.h"

#include <array>
#include <filesystem>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "bench/support/disk.h"
#include "bench/support/git_peer.h"
#include "server/daemon/http/http_server.h"
#include "server/daemon/server.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

class OurServer final : public GitServer {
 public:
  explicit OurServer(std::string root) : root_(std::move(root)) {}

  absl::Status Start() {
    daemon::ServerOptions options;
    options.store = root_;
    options.push.create_on_push = true;
    options.access_log = root_ + ".log";
    REPOTXN_ASSIGN_OR_RETURN(server_, daemon::Server::Start(options));
    const std::string url = server_->url();
    return absl::SimpleAtoi(url.substr(url.rfind(':') + 1), &port_)
               ? absl::OkStatus()
               : absl::InternalError("the server's URL has no port");
  }
  int port() const override { return port_; }
  absl::Status Stop() override { return server_->Stop(); }
  std::string Directory(absl::string_view name) const override {
    return absl::StrCat(root_, "/repositories", PathOf(name));
  }

 private:
  const std::string root_;
  std::unique_ptr<daemon::Server> server_;
  int port_ = 0;
};

class StockServer final : public GitServer {
 public:
  StockServer(std::string root, bool keeps_packs) : root_(std::move(root)), keeps_packs_(keeps_packs) {}

  absl::Status Start() {
    const auto serve = [this](const daemon::HttpRequest& request, const daemon::BodyReader& body,
                              daemon::ResponseWriter& out) { Serve(request, body, out); };
    REPOTXN_ASSIGN_OR_RETURN(server_, daemon::HttpServer::Start({}, serve));
    return absl::OkStatus();
  }
  absl::Status Create(absl::string_view name) override {
    const std::string directory = Directory(name);
    std::filesystem::create_directories(directory);
    return RunGit({"init", "-q", "--bare", "-b", "main", directory}).status();
  }
  // Every request reads all refs, so Git would slow down as loose ones pile up.
  absl::Status Maintain() override {
    for (const auto& repository : std::filesystem::directory_iterator(root_ + "/bench")) {
      REPOTXN_RETURN_IF_ERROR(RunGit({"--git-dir=" + repository.path().string(), "-c", "pack.writeReverseIndex=true",
                                      "-c", "pack.writeBitmapLookupTable=true", "gc", "-q"})
                                  .status());
    }
    return SyncFileSystem(root_);
  }
  int port() const override { return server_->port(); }
  absl::Status Stop() override {
    return server_->Stop(absl::Seconds(10)) ? absl::OkStatus()
                                            : absl::UnavailableError("requests were broken off");
  }
  std::string Directory(absl::string_view name) const override { return root_ + PathOf(name); }

 private:
  void Serve(const daemon::HttpRequest& request, const daemon::BodyReader& body,
             daemon::ResponseWriter& out) const {
    const absl::StatusOr<std::string> input = ReadAll(body);
    if (!input.ok()) return out.Reply(400, "text/plain", input.status().ToString());
    AnswerByBackend(request, *input, out);
  }
  // As a web server runs a CGI program.
  void AnswerByBackend(const daemon::HttpRequest& request, const std::string& input,
                       daemon::ResponseWriter& out) const {
    const size_t query = request.raw_target.find('?');
    const auto answer = RunGit(
        Settings({"http-backend"}), input,
        {"GIT_PROJECT_ROOT=" + root_, "GIT_HTTP_EXPORT_ALL=1", "REQUEST_METHOD=" + request.method,
         "PATH_INFO=" + request.path, "REMOTE_ADDR=127.0.0.1",
         "QUERY_STRING=" + (query == std::string::npos ? "" : request.raw_target.substr(query + 1)),
         "CONTENT_TYPE=" + std::string(request.Header("content-type")),
         absl::StrCat("CONTENT_LENGTH=", input.size()),
         "GIT_PROTOCOL=" + std::string(request.Header("git-protocol"))});
    if (!answer.ok()) return out.Reply(500, "text/plain", answer.status().ToString());
    const size_t end = answer->find("\r\n\r\n");
    const std::string head = answer->substr(0, end);
    const size_t type = head.find("Content-Type: ");
    if (end == std::string::npos || type == std::string::npos || absl::StartsWith(head, "Status")) {
      return out.Reply(404, "text/plain", head);
    }
    const size_t from = type + std::string("Content-Type: ").size();
    out.Reply(200, head.substr(from, head.find('\r', from) - from), answer->substr(end + 4));
  }
  std::vector<std::string> Settings(const std::vector<std::string>& command) const {
    std::vector<std::string> words = {"-c", "core.fsync=all",        "-c", "receive.autogc=false",
                                      "-c", "http.receivepack=true", "-c", "core.fsyncMethod=batch"};
    if (keeps_packs_) words.insert(words.end(), {"-c", "receive.unpackLimit=1"});
    words.insert(words.end(), command.begin(), command.end());
    return words;
  }
  static absl::StatusOr<std::string> ReadAll(const daemon::BodyReader& body) {
    std::string all;
    std::array<char, 16384> buffer;
    while (true) {
      REPOTXN_ASSIGN_OR_RETURN(const size_t n, body(absl::MakeSpan(buffer)));
      if (n == 0) return all;
      all.append(buffer.data(), n);
    }
  }

  const std::string root_;
  const bool keeps_packs_;
  std::unique_ptr<daemon::HttpServer> server_;
};

template <typename T>
absl::StatusOr<std::unique_ptr<GitServer>> Started(std::unique_ptr<T> server) {
  REPOTXN_RETURN_IF_ERROR(server->Start());
  return std::unique_ptr<GitServer>(std::move(server));
}

}  // namespace

std::string GitServer::PathOf(absl::string_view name) {
  return absl::StrCat("/bench/", name, ".git");
}
std::string GitServer::UrlOf(absl::string_view name) const {
  return absl::StrCat("http://127.0.0.1:", port(), PathOf(name));
}

absl::StatusOr<std::unique_ptr<GitServer>> StartOurServer(const std::string& root) {
  return Started(std::make_unique<OurServer>(root));
}
absl::StatusOr<std::unique_ptr<GitServer>> StartStockServer(const std::string& root, bool keeps_packs) {
  return Started(std::make_unique<StockServer>(root, keeps_packs));
}

}  // namespace repotxn::bench
