// The HTTP routes of `git push`. Thread-safe.
#ifndef REPOTXN_DAEMON_RECEIVE_PACK_H_
#define REPOTXN_DAEMON_RECEIVE_PACK_H_

#include "daemon/http_message.h"
#include "protocol/server.h"

namespace repotxn::daemon {

using protocol::ReceivePackOptions;

class ReceivePack {
 public:
  // `store` must outlive it.
  ReceivePack(txn::Store* store, const ReceivePackOptions& options)
      : server_(store, {.push = options}) {}

  // Answers GET info/refs. 404 when the repository is absent and not created by pushes.
  void Advertise(const txn::RepositoryPath& path, const HttpRequest& request, ResponseWriter& out);
  // Answers POST git-receive-pack. `actor` is who pushes, for the log; may be empty.
  void Push(const txn::RepositoryPath& path, absl::string_view actor, const HttpRequest& request,
            const BodyReader& body, ResponseWriter& out);
  // Commits what the background jobs of hooks have written; before the store closes.
  void Shutdown() { server_.Shutdown(); }

 private:
  protocol::Server server_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_RECEIVE_PACK_H_
