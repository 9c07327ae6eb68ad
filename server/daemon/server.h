// The Git server: a store, its protocols, and the routes to them.
//
// routing.h lists the routes, and docs/server/access.md the rights that they need.
//
// Thread-safe.
#ifndef REPOTXN_DAEMON_SERVER_H_
#define REPOTXN_DAEMON_SERVER_H_

#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/daemon/options/server_options.h"
#include "storage/wait_limit.h"

namespace repotxn::daemon {

class Server {
 public:
  // Opens the store (made when absent) and listens.
  //
  // Errors
  //   kFailedPrecondition  the address is reachable from elsewhere and there is no token file.
  //   kNotFound            the hooks directory does not exist.
  //   kUnavailable         the address is in use, or another process holds the store.
  //   kUnimplemented       there is a cluster file, and this build has no cluster support.
  // and those of the store and of the token file.
  //
  // `restart`: called, from another thread, when a node of a cluster wants to be stopped and started again (cluster/node.h).
  // `cancellation`: ends such a node's copy of the store, with kCancelled.
  static absl::StatusOr<std::unique_ptr<Server>> Start(const ServerOptions& options,
                                                       std::function<void()> restart = [] {},
                                                       storage::CancellationToken cancellation = {});
  // As Stop().
  ~Server();

  // "http://HOST:PORT" with the port that was picked.
  std::string url() const;

  // Open until Stop().
  txn::Store* store();

  // Reads the token file and the certificates again. What cannot be read stays as it was.
  absl::Status Reload();

  // Finishes running requests, bounded by stop_grace, then closes the store. Idempotent; not OK when
  // the store could not be closed cleanly.
  absl::Status Stop();

 private:
  class Impl;
  explicit Server(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

// main() of repotxnd: serves until SIGTERM or SIGINT, and reloads on SIGHUP. Returns the exit code: 0
// after a clean stop, 1 when something failed, 2 for a wrong command line.
int RunDaemon(int argc, char** argv);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_SERVER_H_
