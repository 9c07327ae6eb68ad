#include "daemon/routes/receive_pack.h"

#include <string>

#include "daemon/routes/git_stream.h"

namespace repotxn::daemon {
namespace {

protocol::Request PushOf(const txn::RepositoryPath& path, absl::string_view actor,
                         const HttpRequest& request) {
  return {.service = protocol::Service::kReceivePack,
          .path = path,
          .actor = std::string(actor),
          .origin = request.peer,
          .deadline = request.deadline,
          .transaction = request.transaction};
}

}  // namespace

void ReceivePack::Advertise(const txn::RepositoryPath& path, const HttpRequest& request,
                            ResponseWriter& out) {
  HttpGitStream stream(nullptr, out, "application/x-git-receive-pack-advertisement");
  const protocol::Result result = server_.Advertise(PushOf(path, "", request), stream);
  NoteFailure(path, result.status, 0);
  stream.Finish(result);
}

void ReceivePack::Push(const txn::RepositoryPath& path, absl::string_view actor,
                       const HttpRequest& request, const BodyReader& body, ResponseWriter& out) {
  if (request.Header("content-type") != "application/x-git-receive-pack-request") {
    return out.Reply(415, "text/plain",
                     "invalid Content-Type: expected application/x-git-receive-pack-request\n");
  }
  int64_t bytes = 0;
  bool is_body_broken = false;
  const BodyReader counted = [&](absl::Span<char> buffer) {
    absl::StatusOr<size_t> size = body(buffer);
    bytes += static_cast<int64_t>(size.value_or(0));
    is_body_broken = !size.ok();
    return size;
  };
  HttpGitStream stream(&counted, out, "application/x-git-receive-pack-result");
  const protocol::Result result = server_.ServeStateless(PushOf(path, actor, request), stream);
  if (!is_body_broken && !result.committed()) NoteFailure(path, result.status, bytes);
  stream.Finish(result);
}

void ReceivePack::NoteFailure(const txn::RepositoryPath& path, const absl::Status& failure,
                              int64_t bytes) {
  if (failure.ok() || on_failure_ == nullptr) return;
  // A damaged base object makes a valid pack look invalid or incomplete. The scrubber tells which
  // it is.
  if (absl::IsDataLoss(failure) || absl::IsInvalidArgument(failure) ||
      absl::IsFailedPrecondition(failure))
    store_->SuspectDamage(path);
  on_failure_(failure, bytes);
}

}  // namespace repotxn::daemon
