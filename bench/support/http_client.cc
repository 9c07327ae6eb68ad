#include "bench/support/http_client.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include "absl/strings/str_cat.h"

namespace repotxn::bench {

absl::StatusOr<std::string> PostToGit(int port, const std::string& path, const std::string& service,
                                      const std::string& body) {
  const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address = {};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<uint16_t>(port));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  const std::string request = absl::StrCat(
      "POST ", path, "/", service, " HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n",
      "Content-Type: application/x-", service, "-request\r\nContent-Length: ", body.size(),
      "\r\n\r\n", body);
  std::string answer;
  bool is_sent = connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof(address)) == 0;
  for (size_t sent = 0; is_sent && sent < request.size();) {
    const ssize_t n = send(fd, request.data() + sent, request.size() - sent, MSG_NOSIGNAL);
    is_sent = n > 0;
    sent += is_sent ? static_cast<size_t>(n) : 0;
  }
  char buffer[16384];
  for (ssize_t n = 0; is_sent && (n = recv(fd, buffer, sizeof(buffer), 0)) > 0;) {
    answer.append(buffer, static_cast<size_t>(n));
  }
  close(fd);
  if (!is_sent) return absl::UnavailableError("the server does not listen");
  return answer;
}

}  // namespace repotxn::bench
