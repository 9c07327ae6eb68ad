#include "daemon/routes/upload_pack.h"

#include "absl/strings/str_split.h"
#include "daemon/routes/git_stream.h"

namespace repotxn::daemon {
namespace {

protocol::Request FetchOf(const txn::RepositoryPath& path, const HttpRequest& request) {
  return {.service = protocol::Service::kUploadPack,
          .path = path,
          .version = protocol::ParseVersion(AcceptedProtocol(request.Header("git-protocol"))),
          .deadline = request.deadline};
}

}  // namespace

std::string AcceptedProtocol(absl::string_view header) {
  for (const absl::string_view word : absl::StrSplit(header, ':')) {
    if (word == "version=1" || word == "version=2") return std::string(word.data(), word.size());
  }
  return "";
}

void UploadPack::Advertise(const txn::RepositoryPath& path, const HttpRequest& request,
                           ResponseWriter& out) {
  HttpGitStream stream(nullptr, out, "application/x-git-upload-pack-advertisement");
  stream.Finish(server_.Advertise(FetchOf(path, request), stream));
}

void UploadPack::Serve(const txn::RepositoryPath& path, const HttpRequest& request,
                       const BodyReader& body, ResponseWriter& out) {
  if (request.Header("content-type") != "application/x-git-upload-pack-request") {
    return out.Reply(415, "text/plain",
                     "invalid Content-Type: expected application/x-git-upload-pack-request\n");
  }
  HttpGitStream stream(&body, out, "application/x-git-upload-pack-result");
  stream.Finish(server_.ServeStateless(FetchOf(path, request), stream));
}

}  // namespace repotxn::daemon
