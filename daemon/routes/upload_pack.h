// The HTTP routes of `git fetch` and `git clone`. Thread-safe.
#ifndef REPOTXN_DAEMON_UPLOAD_PACK_H_
#define REPOTXN_DAEMON_UPLOAD_PACK_H_

#include <string>

#include "daemon/http/http_message.h"
#include "protocol/server.h"

namespace repotxn::daemon {

using protocol::UploadPackOptions;

class UploadPack {
 public:
  // `store` and `clock` must outlive it.
  UploadPack(txn::Store* store, storage::Clock* clock, const UploadPackOptions& options)
      : server_(store, {.fetch = options, .clock = clock}) {}

  // Answers GET info/refs. 404 when the repository is absent.
  void Advertise(const txn::RepositoryPath& path, const HttpRequest& request, ResponseWriter& out);
  // Answers POST git-upload-pack.
  void Serve(const txn::RepositoryPath& path, const HttpRequest& request, const BodyReader& body,
             ResponseWriter& out);
  protocol::FetchMetrics Metrics() const { return server_.Metrics(); }
  // Lets go of all pinned snapshots; before the store closes.
  void DropPins() { server_.Shutdown(); }

 private:
  protocol::Server server_;
};

// `Git-Protocol` as far as it may reach a child: `version=1` or `version=2`, else empty.
std::string AcceptedProtocol(absl::string_view header);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_UPLOAD_PACK_H_
