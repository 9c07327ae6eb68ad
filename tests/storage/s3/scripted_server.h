// An HTTP server on loopback whose replies a test writes byte by byte. Thread-safe.
#ifndef REPOTXN_TESTS_STORAGE_S3_SCRIPTED_SERVER_H_
#define REPOTXN_TESTS_STORAGE_S3_SCRIPTED_SERVER_H_

#include <netinet/in.h>
#include <sys/socket.h>

#include <functional>
#include <list>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "storage/os/descriptor.h"
#include "storage/status_macros.h"
#include "tests/support/descriptor_reader.h"
#include "tests/support/require.h"

namespace repotxn::storage::bucket_test {

struct Answer {
  std::string bytes;
  bool closes = false;
};

class ScriptedServer {
 public:
  // Gets the head of a request and the number of earlier ones. Calls do not overlap.
  using Script = std::function<Answer(const std::string& head, size_t index)>;

  explicit ScriptedServer(Script script) : script_(std::move(script)) {
    address_.sin_family = AF_INET;
    address_.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    auto* const address = reinterpret_cast<sockaddr*>(&address_);
    socklen_t size = sizeof(address_);
    Require(bind(listener_.get(), address, size) == 0 && listen(listener_.get(), SOMAXCONN) == 0 &&
            getsockname(listener_.get(), address, &size) == 0);
    acceptor_ = std::thread([this] { Accept(); });
  }
  ~ScriptedServer() {
    shutdown(listener_.get(), SHUT_RDWR);
    acceptor_.join();
    for (const Connection& connection : connections_) shutdown(connection.socket.get(), SHUT_RDWR);
  }

  std::string endpoint() const {
    return absl::StrCat("http://127.0.0.1:", ntohs(address_.sin_port));
  }
  bool IsPeerOf(int fd) const {
    sockaddr_in peer{};
    socklen_t size = sizeof(peer);
    return getpeername(fd, reinterpret_cast<sockaddr*>(&peer), &size) == 0 &&
           peer.sin_port == address_.sin_port;
  }
  std::vector<std::string> heads() {
    const std::lock_guard lock(mutex_);
    return heads_;
  }
  size_t connections() {
    const std::lock_guard lock(mutex_);
    return connections_.size();
  }

 private:
  struct Connection {
    OwnedDescriptor socket;
    std::jthread thread;
  };

  void Accept() {
    for (int fd = 0; (fd = accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC)) >= 0;) {
      const auto serve = [this, fd] {
        for (testing::DescriptorReader reader(fd); Serve(fd, reader).ok();) {
        }
        shutdown(fd, SHUT_RDWR);
      };
      const std::lock_guard lock(mutex_);
      connections_.push_back({OwnedDescriptor(fd), std::jthread(serve)});
    }
  }

  absl::Status Serve(int fd, testing::DescriptorReader& reader) {
    std::string head;
    size_t length = 0;
    for (std::string line; line != "\r"; head += line) {
      REPOTXN_ASSIGN_OR_RETURN(line, reader.ReadLine(1 << 16));
      if (line.starts_with("Content-Length:")) length = std::stoul(line.substr(line.find(' ')));
    }
    if (absl::StrContains(head, "100-continue")) {
      REPOTXN_RETURN_IF_ERROR(WriteDescriptor(fd, "HTTP/1.1 100 Continue\r\n\r\n"));
    }
    REPOTXN_RETURN_IF_ERROR(reader.ReadExactly(length).status());
    std::unique_lock lock(mutex_);
    const Answer answer = script_(head, heads_.size());
    heads_.push_back(head);
    lock.unlock();
    REPOTXN_RETURN_IF_ERROR(WriteDescriptor(fd, answer.bytes));
    return answer.closes ? absl::CancelledError() : absl::OkStatus();
  }

  const Script script_;
  const OwnedDescriptor listener_{socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  sockaddr_in address_{};
  std::mutex mutex_;
  std::vector<std::string> heads_;
  std::list<Connection> connections_;
  std::thread acceptor_;
};

}  // namespace repotxn::storage::bucket_test

#endif  // REPOTXN_TESTS_STORAGE_S3_SCRIPTED_SERVER_H_
