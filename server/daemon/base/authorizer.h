// Decides whether a request may use its route, and owns the server's current tokens.
//
// Thread-safe.
#ifndef REPOTXN_DAEMON_AUTHORIZER_H_
#define REPOTXN_DAEMON_AUTHORIZER_H_

#include <memory>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/daemon/base/access.h"
#include "server/daemon/base/routing.h"
#include "server/daemon/http/http_message.h"
#include "storage/base/sync.h"

namespace repotxn::daemon {

struct Authorization {
  Caller caller;
  // OK, kUnauthenticated or kPermissionDenied.
  absl::Status status;
};

class Authorizer {
 public:
  // Without a token file, every local client has the right admin, but no proxy or foreign web page
  // has. Returns the errors of AccessList::Load().
  static absl::StatusOr<std::unique_ptr<Authorizer>> Open(const std::string& token_file);

  // Reads the token file again. After an error the previous tokens stay in force. Requests that are
  // already authorized are not affected.
  absl::Status Reload();

  // AccessList::Digest() of the tokens in force.
  std::string TokenDigest() const;

  // Checks the right, and the path prefix of Git and store-wide routes. Does no I/O. For other REST
  // routes the prefix also applies to the body and the reply, so pass the caller on to RestApi.
  Authorization Authorize(const HttpRequest& request, const Route& route) const;

 private:
  Authorizer() = default;
  std::shared_ptr<const AccessList> CurrentTokens() const ABSL_LOCKS_EXCLUDED(mutex_);

  std::string token_file_;
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::shared_ptr<const AccessList> tokens_ ABSL_GUARDED_BY(mutex_);
};

// Returns kPermissionDenied if another site makes a browser call the API with Basic credentials.
absl::Status CheckNotCrossSite(const HttpRequest& request, const Route& route);

// Replies with 401 or 403 to a request whose Authorization::status is not OK.
void ReplyDenied(const absl::Status& status, ResponseWriter& out);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_AUTHORIZER_H_
