// The HTTP routes of `git push`. Thread-safe.
#ifndef REPOTXN_DAEMON_RECEIVE_PACK_H_
#define REPOTXN_DAEMON_RECEIVE_PACK_H_

#include <cstdint>
#include <functional>
#include <utility>

#include "daemon/http/http_message.h"
#include "protocol/server.h"

namespace repotxn::daemon {

using protocol::ReceivePackOptions;

class ReceivePack {
 public:
  // Gets the error of a failed request, and how many bytes of its body were read.
  using FailureObserver = std::function<void(const absl::Status&, int64_t)>;

  // `store` must outlive it. With `on_failure`, a failure that damage may have caused also starts a
  // scrub.
  ReceivePack(txn::Store* store, const ReceivePackOptions& options,
              FailureObserver on_failure = nullptr)
      : store_(store), on_failure_(std::move(on_failure)), server_(store, {.push = options}) {}

  // Answers GET info/refs. 404 when the repository is absent and not created by pushes.
  void Advertise(const txn::RepositoryPath& path, const HttpRequest& request, ResponseWriter& out);
  // Answers POST git-receive-pack. `actor` is who pushes, for the log; may be empty.
  void Push(const txn::RepositoryPath& path, absl::string_view actor, const HttpRequest& request,
            const BodyReader& body, ResponseWriter& out);
  // Commits what the background jobs of hooks have written; before the store closes.
  void Shutdown() { server_.Shutdown(); }

 private:
  void NoteFailure(const txn::RepositoryPath& path, const absl::Status& failure, int64_t bytes);

  txn::Store* const store_;
  const FailureObserver on_failure_;
  protocol::Server server_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_RECEIVE_PACK_H_
