// Passes a host's HTTP requests to the routes and the forwarder of repotxnd. Thread-safe.
#ifndef REPOTXN_CAPI_HTTP_CALLS_H_
#define REPOTXN_CAPI_HTTP_CALLS_H_

#include <string>

#include "absl/functional/function_ref.h"
#include "bindings/c/handles.h"
#include "protocol/request.h"
#include "protocol/result.h"

namespace repotxn::capi {

using LocalPush = absl::FunctionRef<protocol::Result(const txn::ByteSource& body)>;

// Returns the result of `local` if this node can commit, after giving `push` its true origin.
// Otherwise it forwards the request, and an OK status means that the client has a response.
protocol::Result PushOnOwner(OpenStore& open, const repotxn_request& given, protocol::Request* push,
                             LocalPush local);

// kInvalidArgument unless `directory` is absolute and outside the store.
absl::Status UseBackupDirectory(OpenStore& open, const std::string& directory);

}  // namespace repotxn::capi

#endif  // REPOTXN_CAPI_HTTP_CALLS_H_
