#include "server/daemon/routes/rest.h"

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/admin/base/bounded_json.h"
#include "server/admin/routes/openapi.h"
#include "server/daemon/base/error_reply.h"
#include "server/daemon/base/hosted_request.h"
#include "server/daemon/routes/long_call.h"
#include "server/http/url.h"
#include "storage/log.h"
#include "storage/posix_file_system.h"
#include "txn/format/layout.h"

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
  if (request.hosted != nullptr) {
    call.cancellation = request.hosted->cancellation;
    call.context = request.hosted->context;
    call.hidden_refs = request.hosted->hidden_refs;
  }
  return call;
}

HttpRequest OwnerUploadRequest(const HttpRequest& cause, const admin::Call& upload) {
  HttpRequest request;
  request.method = upload.method;
  request.path = absl::StrCat(kRestPrefix, upload.path);
  request.query = upload.query;
  request.raw_target = request.path + http::EncodeQuery(upload.query);
  for (const char* const name : {"authorization", "host"}) {
    if (cause.headers.contains(name)) request.headers[name] = cause.headers.at(name);
  }
  request.hosted = cause.hosted;
  if (cause.hosted != nullptr) {
    // A host may take its credentials from any header.
    request.headers = cause.headers;
    for (const char* const name : {"accept", "accept-encoding", "idempotency-key"}) request.headers.erase(name);
  }
  request.headers["content-type"] = "application/octet-stream";
  request.peer = cause.peer;
  request.has_body = true;
  request.deadline = cause.deadline;
  return request;
}

// Sends an upload that this node makes itself to the owner, and returns the reply; `api` gives it if
// this node is the owner. Another node checks the token of the client's request `cause`. If it does
// not answer, the reply is 503 and may have an unknown outcome.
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

}  // namespace

void MakeBackupDirectory(const std::string& directory, const std::string& store) {
  if (const absl::Status made = storage::MakeRootDirectoryLike(directory, store); !made.ok()) {
    storage::LogError(absl::StrCat("cannot create the backup directory ", directory, ": ",
                                   absl::StripPrefix(made.message(), "cannot create the store's root directory: ")));
  }
}

admin::BackupHost BackupHostOf(const std::string& directory, const std::string& store, ClusterRole* cluster) {
  admin::BackupHost host;
  if (directory.empty()) return host;
  host.paths = admin::BackupPaths::Below(directory, store).value_or(admin::BackupPaths());
  host.scratch_directory = absl::StrCat(store, "/", txn::layout::Staging().text());
  if (cluster != nullptr) host.catch_up = [cluster] { return cluster->CatchUp(); };
  return host;
}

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
  if (cluster_ != nullptr && call.path == admin::kOpenApiResource) {
    std::vector<admin::RouteRule> rules;
    for (const ClusterRoute& route : cluster_->routes()) {
      rules.push_back({route.method, route.path, nullptr, route.needs, admin::PrefixRule::kStore});
    }
    admin::Reply reply = api_.Handle(match, call, backup_host_);
    if (reply.ok()) admin::DescribeRoutes(rules, reply.body);
    return ReplyJson(reply, out);
  }
  const admin::CallKind kind = match.rule != nullptr ? match.rule->traits.kind : admin::CallKind::kShort;
  if (request.has_body && kind != admin::CallKind::kUpload) {
    absl::StatusOr<std::string> text = ReadText(body, admin::kBodyBytesMax);
    if (!text.ok()) return ReplyJsonError(text.status(), out);
    call.body = *std::move(text);
  }
  // A merge or a diff can keep Git busy for minutes, and its client's retry would start another.
  const bool is_content = match.rule != nullptr && match.rule->traits.is_content;
  if (is_content && request.hosted == nullptr) call.cancellation = request.cancellation;
  call.takes_text = kind == admin::CallKind::kShort;
  if (kind == admin::CallKind::kShort) return ReplyJson(api_.Handle(match, call, backup_host_), out);
  // Like a fetch, a download of content may finish while the server stops.
  LongCall running(kind, request, &body, &out, is_content ? call.cancellation : stop_.get_token());
  running.Attach(&call);
  admin::BackupHost host = backup_host_;
  if (cluster_ != nullptr) {
    host.send_to_owner = [&](const admin::Call& upload) { return UploadToOwner(*cluster_, api_, request, upload); };
  }
  running.Finish(api_.Handle(match, call, host));
}

}  // namespace repotxn::daemon
