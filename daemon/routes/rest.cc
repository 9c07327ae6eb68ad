#include "daemon/routes/rest.h"

#include <string>
#include <utility>

#include "absl/strings/strip.h"
#include "daemon/base/error_reply.h"
#include "daemon/routes/long_call.h"
#include "daemon/routes/owner_call.h"

namespace repotxn::daemon {
namespace {

// Without the body.
admin::Call ToCall(const HttpRequest& request) {
  admin::Call call;
  call.method = request.method;
  call.path = std::string(absl::StripPrefix(request.path, kRestPrefix));
  call.query = request.query;
  call.request_id = std::string(request.Header("idempotency-key"));
  call.origin = request.peer;
  call.deadline = request.deadline;
  return call;
}

}  // namespace

void RestApi::Handle(const admin::RouteMatch& match, const Caller& caller, const HttpRequest& request,
                     const BodyReader& body, ResponseWriter& out) {
  admin::Call call = ToCall(request);
  call.actor = caller.name;
  call.prefix = caller.prefix;
  call.right = caller.right;
  if (cluster_ != nullptr && match.rule != nullptr && match.rule->traits.shows_cluster) {
    admin::Reply reply = api_.Handle(match, call, backup_host_);
    if (reply.ok()) cluster_->AddToStatus(reply.body);
    return ReplyJson(reply, out);
  }
  const admin::CallKind kind = match.rule != nullptr ? match.rule->traits.kind : admin::CallKind::kShort;
  if (request.has_body && kind != admin::CallKind::kUpload) {
    absl::StatusOr<std::string> text = ReadText(body, admin::kBodyBytesMax);
    if (!text.ok()) return ReplyJsonError(text.status(), out);
    call.body = *std::move(text);
  }
  if (kind == admin::CallKind::kShort) return ReplyJson(api_.Handle(match, call, backup_host_), out);
  LongCall running(kind, request, &body, &out, stop_.get_token());
  running.Attach(&call);
  admin::BackupHost host = backup_host_;
  if (cluster_ != nullptr) {
    host.send_to_owner = [&](const admin::Call& upload) { return UploadToOwner(*cluster_, api_, request, upload); };
  }
  running.Finish(api_.Handle(match, call, host));
}

}  // namespace repotxn::daemon
