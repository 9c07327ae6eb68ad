#include "daemon/routes/owner_call.h"

#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "admin/base/bounded_json.h"
#include "admin/base/error_json.h"
#include "daemon/routes/rest.h"
#include "http/url.h"

namespace repotxn::daemon {
namespace {

HttpRequest OwnerUploadRequest(const HttpRequest& cause, const admin::Call& upload) {
  HttpRequest request;
  request.method = upload.method;
  request.path = absl::StrCat(kRestPrefix, upload.path);
  request.query = upload.query;
  request.raw_target = request.path + http::EncodeQuery(upload.query);
  for (const char* const name : {"authorization", "host"}) {
    if (cause.headers.contains(name)) request.headers[name] = cause.headers.at(name);
  }
  request.headers["content-type"] = "application/octet-stream";
  request.peer = cause.peer;
  request.has_body = true;
  request.deadline = cause.deadline;
  return request;
}

}  // namespace

admin::Reply UploadToOwner(ClusterRole& cluster, const admin::AdminApi& api,
                           const HttpRequest& cause, const admin::Call& upload) {
  std::optional<admin::Reply> served;
  BufferedResponse response;
  cluster.Write(OwnerUploadRequest(cause, upload), upload.input, response,
                [&] { served = api.Handle(upload); });
  if (served) return *std::move(served);

  constexpr size_t kReplyDepthMax = 16;
  absl::StatusOr<admin::Json> body = admin::ParseBoundedJson(response.body(), kReplyDepthMax);
  if (body.ok() && body->is_object()) return {response.status(), *std::move(body)};
  admin::Reply reply = admin::ErrorReply(absl::UnavailableError(absl::StrCat(
      "the owner did not take the upload: ", absl::StripAsciiWhitespace(response.body()))));
  if (response.notes().result == kResultUnknown) reply.body["outcome"] = "unknown";
  return reply;
}

}  // namespace repotxn::daemon
