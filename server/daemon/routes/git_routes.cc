#include "server/daemon/routes/git_routes.h"

#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "server/daemon/routes/git_stream.h"
#include "services/bucket_cache.h"
#include "txn/calls/moved_path.h"

namespace repotxn::daemon {
namespace {

// `Git-Protocol` as far as it may reach a child: `version=1` or `version=2`, else empty.
std::string AcceptedProtocol(absl::string_view header) {
  for (const absl::string_view word : absl::StrSplit(header, ':')) {
    if (word == "version=1" || word == "version=2") return std::string(word.data(), word.size());
  }
  return "";
}

protocol::RequestSettings SettingsFor(const Caller& caller) {
  return {.conceals_hidden_refs = caller.right < Right::kAdmin};
}

protocol::Request FetchOf(const txn::RepositoryPath& path, const Caller& caller,
                          const HttpRequest& request) {
  return {.service = protocol::Service::kUploadPack,
          .path = path,
          .version = protocol::ParseVersion(AcceptedProtocol(request.Header("git-protocol"))),
          .deadline = request.deadline,
          .settings = SettingsFor(caller)};
}

// Libraries that pose as Git name version 1.0 or 2.0.
bool ChoosesObjectFormat(absl::string_view user_agent) {
  if (!absl::ConsumePrefix(&user_agent, "git/")) return false;
  const std::pair<absl::string_view, absl::string_view> words = absl::StrSplit(user_agent, '.');
  std::pair<int, int> version;
  return absl::SimpleAtoi(words.first, &version.first) &&
         absl::SimpleAtoi(words.second, &version.second) && version >= std::pair(2, 28);
}

protocol::Request PushOf(const txn::RepositoryPath& path, const Caller& caller,
                         const HttpRequest& request) {
  return {.service = protocol::Service::kReceivePack,
          .path = path,
          .actor = caller.name,
          .origin = request.peer,
          .deadline = request.deadline,
          .transaction = request.transaction,
          .chooses_object_format = ChoosesObjectFormat(request.Header("user-agent")),
          .settings = SettingsFor(caller)};
}

void NotePushFailure(txn::Store* store, ClusterRole* cluster, const txn::RepositoryPath& path,
                     const absl::Status& failure, int64_t bytes) {
  // Another owner would have the same bucket.
  if (failure.ok() || cluster == nullptr || txn::IsEvicted(failure)) return;
  // A damaged base object makes a valid pack look invalid or incomplete. The scrubber tells which
  // it is.
  if (absl::IsDataLoss(failure) || absl::IsInvalidArgument(failure) ||
      absl::IsFailedPrecondition(failure))
    store->SuspectDamage(path);
  cluster->NoteWriteFailure(failure, bytes);
}

// Tells the caller where a repository has moved, if the token covers that path.
protocol::Result ResultFor(const Caller& caller, protocol::Result result) {
  const std::optional<std::string> moved_to = txn::NewPathNamedBy(result.status);
  if (moved_to && caller.prefix.Covers(*moved_to))
    result.status = absl::Status(result.status.code(), result.status.message());
  return result;
}

}  // namespace

protocol::Result WatchPush(txn::Store* store, ClusterRole* cluster, const txn::RepositoryPath& path,
                           const BodyReader& body,
                           absl::FunctionRef<protocol::Result(const BodyReader&)> serve) {
  int64_t bytes = 0;
  bool is_body_broken = false;
  const BodyReader counted = [&](absl::Span<char> buffer) {
    absl::StatusOr<size_t> size = body(buffer);
    bytes += static_cast<int64_t>(size.value_or(0));
    is_body_broken = !size.ok();
    return size;
  };
  protocol::Result result = serve(counted);
  if (!is_body_broken && !result.committed())
    NotePushFailure(store, cluster, path, result.status, bytes);
  return result;
}

void GitRoutes::Advertise(bool is_upload, const txn::RepositoryPath& path, const Caller& caller,
                          const HttpRequest& request, ResponseWriter& out) {
  HttpGitStream stream(nullptr, out,
                       is_upload ? "application/x-git-upload-pack-advertisement"
                                 : "application/x-git-receive-pack-advertisement");
  const protocol::Result result = server_.Advertise(
      is_upload ? FetchOf(path, caller, request) : PushOf(path, caller, request), stream);
  if (!is_upload) NotePushFailure(store_, cluster_, path, result.status, 0);
  stream.Finish(ResultFor(caller, result));
}

void GitRoutes::Fetch(const txn::RepositoryPath& path, const Caller& caller,
                      const HttpRequest& request, const BodyReader& body, ResponseWriter& out) {
  if (request.Header("content-type") != "application/x-git-upload-pack-request") {
    return out.Reply(415, "text/plain",
                     "invalid Content-Type: expected application/x-git-upload-pack-request\n");
  }
  HttpGitStream stream(&body, out, "application/x-git-upload-pack-result");
  stream.Finish(server_.ServeStateless(FetchOf(path, caller, request), stream));
}

void GitRoutes::Push(const txn::RepositoryPath& path, const Caller& caller,
                     const HttpRequest& request, const BodyReader& body, ResponseWriter& out) {
  if (request.Header("content-type") != "application/x-git-receive-pack-request") {
    return out.Reply(415, "text/plain",
                     "invalid Content-Type: expected application/x-git-receive-pack-request\n");
  }
  WatchPush(store_, cluster_, path, body, [&](const BodyReader& counted) {
    HttpGitStream stream(&counted, out, "application/x-git-receive-pack-result");
    protocol::Result result = server_.ServeStateless(PushOf(path, caller, request), stream);
    stream.Finish(ResultFor(caller, result));
    return result;
  });
}

}  // namespace repotxn::daemon
