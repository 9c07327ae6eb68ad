#include "daemon/receive_pack.h"

#include <string>

#include "daemon/git_stream.h"

namespace repotxn::daemon {
namespace {

protocol::Request PushOf(const txn::RepositoryPath& path, absl::string_view actor,
                         const HttpRequest& request) {
  return {.service = protocol::Service::kReceivePack,
          .path = path,
          .actor = std::string(actor),
          .origin = request.peer,
          .deadline = request.deadline};
}

}  // namespace

void ReceivePack::Advertise(const txn::RepositoryPath& path, const HttpRequest& request,
                            ResponseWriter& out) {
  HttpGitStream stream(nullptr, out, "application/x-git-receive-pack-advertisement");
  stream.Finish(server_.Advertise(PushOf(path, "", request), stream));
}

void ReceivePack::Push(const txn::RepositoryPath& path, absl::string_view actor,
                       const HttpRequest& request, const BodyReader& body, ResponseWriter& out) {
  if (request.Header("content-type") != "application/x-git-receive-pack-request") {
    return out.Reply(415, "text/plain",
                     "invalid Content-Type: expected application/x-git-receive-pack-request\n");
  }
  HttpGitStream stream(&body, out, "application/x-git-receive-pack-result");
  stream.Finish(server_.ServeStateless(PushOf(path, actor, request), stream));
}

}  // namespace repotxn::daemon
