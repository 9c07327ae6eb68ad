// Git over SSH for a daemon that keeps its store open. The forced command of each key hands the
// session's descriptors to the daemon through a Unix socket.
#ifndef REPOTXN_EXAMPLES_FORGE_SSH_H_
#define REPOTXN_EXAMPLES_FORGE_SSH_H_

#include <repotxn/protocol/server.h>

#include <memory>
#include <string>
#include <thread>

namespace forge {

// The forced command. Returns its exit status.
int Relay(const std::string& socket_path, const std::string& user);

// Whoever can connect to the socket can name any user, so keep it in a private directory.
class SshListener {
 public:
  // `server` must outlive the listener.
  static absl::StatusOr<std::unique_ptr<SshListener>> Start(const std::string& socket_path,
                                                            repotxn::protocol::Server* server);
  SshListener(int socket, repotxn::protocol::Server* server);
  // Waits for the sessions.
  ~SshListener();

 private:
  const int socket_;
  std::thread acceptor_;
};

}  // namespace forge

#endif  // REPOTXN_EXAMPLES_FORGE_SSH_H_
