// Serves pushes and fetches for the C interface.
#include <any>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/time/clock.h"
#include "bindings/c/arguments.h"
#include "bindings/c/handles.h"
#include "bindings/c/http_calls.h"
#include "bindings/c/results.h"
#include "protocol/server.h"
#include "storage/status_macros.h"

struct repotxn_push {
  repotxn::protocol::PendingPush& pending;
  // A policy that ignores this error must not let the ref through that it meant to refuse.
  absl::Status failed_refusal = {};
};

namespace repotxn::capi {
namespace {

class CallbackStream final : public protocol::Stream {
 public:
  CallbackStream(txn::ByteSource read, const repotxn_request& given)
      : read_(std::move(read)), write_(SinkOf(given.write, given.context)) {}

  absl::StatusOr<size_t> Read(absl::Span<char> buffer) override { return read_(buffer); }
  absl::Status Write(absl::string_view bytes) override { return write_(bytes); }

 private:
  const txn::ByteSource read_;
  const txn::ByteSink write_;
};

repotxn_client ClientOf(const protocol::Request& request) {
  return {request.service == protocol::Service::kReceivePack, Borrow(request.path.text()),
          Borrow(request.actor), Borrow(request.origin)};
}

repotxn_pushed_refs PushedRefs(Output& out, const std::vector<protocol::PushedRef>& refs) {
  const auto* items = out.Array(refs, [&](const auto& ref) -> repotxn_pushed_ref {
    return {out.Bytes(ref.name), ToC(ref.old_value), ToC(ref.new_value), out.Bytes(ref.refusal)};
  });
  return {items, refs.size()};
}

protocol::PushCallback PushCallbackOf(repotxn_push_fn callback) {
  if (callback == nullptr) return nullptr;
  return [callback](protocol::PendingPush& pending) {
    Output out;
    const repotxn_client client = ClientOf(pending.request());
    repotxn_tx tx{pending.transaction()};
    repotxn_push push{pending};
    const repotxn_push_info info{&client,
                                 &tx,
                                 ToC(pending.repository()),
                                 PushedRefs(out, pending.refs()),
                                 out.Strings(pending.push_options()),
                                 pending.pack_bytes()};
    absl::Status status =
        TakeError(callback(std::any_cast<void*>(pending.request().context), &push, &info));
    status.Update(push.failed_refusal);
    return status;
  };
}

absl::StatusOr<protocol::PushedRef> RefAt(const repotxn_push& push, size_t index) {
  if (index < push.pending.refs().size()) return push.pending.refs()[index];
  return absl::InvalidArgumentError("invalid ref: expected one of the pushed refs");
}

absl::StatusOr<protocol::Request> RequestOf(const repotxn_request& given,
                                            protocol::Stream& stream) {
  Input in;
  const std::string command = in.Text("command", given.command);
  const std::string git_protocol = in.Text("git_protocol", given.git_protocol);
  protocol::Request request;
  if (given.transport == REPOTXN_GIT_DAEMON) {
    request = in.Parsed(protocol::ReadGitRequest(stream));
  } else if (given.transport == REPOTXN_SSH) {
    request = in.Parsed(protocol::ParseSshCommand(command, git_protocol));
  } else {
    request.service = in.Parsed(protocol::ParseService(command));
    request.path = in.Parsed(txn::RepositoryPath::ParseUrl(in.Text("path", given.path)));
    request.version = protocol::ParseVersion(git_protocol);
  }
  request.actor = in.Text("actor", given.actor);
  request.origin = in.Text("origin", given.origin);
  request.settings.hidden_refs = in.Strings("hidden refs", given.hidden_refs);
  request.deadline = absl::Now() + in.Timeout(given.timeout_ms);
  request.context = given.context;
  request.cancellation = repotxn_cancel::TokenOf(given.cancel);
  REPOTXN_RETURN_IF_ERROR(in.status());
  return request;
}

protocol::Result Serve(repotxn_server& handle, const repotxn_request& given,
                       protocol::Stream&& stream) {
  protocol::Server& server = handle.server;
  absl::StatusOr<protocol::Request> request = RequestOf(given, stream);
  if (given.transport == REPOTXN_GIT_DAEMON || given.transport == REPOTXN_SSH) {
    if (!request.ok()) return {protocol::SendError(request.status(), stream)};
    return server.Serve(*request, stream);
  }
  if (!request.ok()) return {request.status()};
  const auto answer = [&](protocol::Stream& client) {
    return given.transport == REPOTXN_HTTP_GET ? server.Advertise(*request, client)
                                               : server.ServeStateless(*request, client);
  };
  if (given.http == nullptr || request->service != protocol::Service::kReceivePack)
    return answer(stream);
  return PushOnOwner(*handle.open, given, &*request, [&](const txn::ByteSource& body) {
    CallbackStream client(body, given);
    return answer(client);
  });
}

}  // namespace

extern "C" repotxn_error* repotxn_push_refuse(repotxn_push* push, size_t index, repotxn_bytes why) {
  return Call({{"push", push}}, [&]() -> absl::Status {
    Input in;
    const protocol::PushedRef ref = in.Parsed(RefAt(*push, index));
    const std::string reason = in.Text("why", why);
    if (in.status().ok()) push->pending.Refuse(ref, reason);
    push->failed_refusal.Update(in.status());
    return in.status();
  });
}

extern "C" repotxn_error* repotxn_push_is_fast_forward(repotxn_push* push, size_t index,
                                                       bool* result) {
  return Call({{"push", push}, {"result", result}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto ref, RefAt(*push, index));
    REPOTXN_ASSIGN_OR_RETURN(*result, push->pending.IsFastForward(ref));
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_push_new_commits(repotxn_push* push, size_t index,
                                                   repotxn_oids** commits) {
  return Call({{"push", push}, {"commits", commits}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto ref, RefAt(*push, index));
    REPOTXN_ASSIGN_OR_RETURN(const auto found, push->pending.NewCommits({ref}));
    Output out;
    *commits = out.Release(out.Oids(found));
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_push_print(repotxn_push* push, repotxn_bytes text) {
  return Call({{"push", push}, {"text", text}}, [&] {
    push->pending.Print(View(text));
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_server_new(repotxn_store* store,
                                             const repotxn_server_options* options,
                                             repotxn_server** server) {
  return Call({{"store", store}, {"server", server}}, [&] {
    REPOTXN_RETURN_IF_ERROR(store->open->CheckOpen());
    Input in;
    const auto given = in.Sized("options", options);
    protocol::ServerOptions how;
    how.push.create_on_push = given.create_on_push;
    how.push.create_format = in.ObjectFormatOf(given.create_format);
    in.Expect(given.pack_bytes_max >= 0, "pack limit", "a positive size, or 0 for the default");
    if (given.pack_bytes_max > 0) how.push.pack_bytes_max = given.pack_bytes_max;
    how.push.hooks_directory = in.Text("hooks directory", given.hooks_directory);
    how.push.policy = PushCallbackOf(given.policy);
    how.push.before_commit = PushCallbackOf(given.before_commit);
    how.push.allows_anonymous = given.allows_anonymous_pushes;
    how.fetch.allows_stale_reads = given.allows_stale_reads;
    if (given.authorize != nullptr) {
      how.authorize = [authorize = given.authorize](const protocol::Request& request) {
        const repotxn_client client = ClientOf(request);
        return TakeError(authorize(std::any_cast<void*>(request.context), &client));
      };
    }
    const std::string backups = in.Text("backup directory", given.backup_directory);
    REPOTXN_RETURN_IF_ERROR(in.status());
    if (!backups.empty()) REPOTXN_RETURN_IF_ERROR(UseBackupDirectory(*store->open, backups));
    *server =
        new repotxn_server{store->open, protocol::Server(&store->open->store(), how), backups};
    return absl::OkStatus();
  });
}

extern "C" void repotxn_server_free(repotxn_server* server) { delete server; }

extern "C" repotxn_error* repotxn_serve(repotxn_server* server, const repotxn_request* request,
                                        repotxn_served** served) {
  if (served != nullptr) *served = nullptr;
  return Call({{"server", server}, {"request", request}}, [&]() -> absl::Status {
    Input in;
    const auto given = in.Sized("request", request);
    in.Expect(given.transport >= 0 && given.transport <= REPOTXN_HTTP_POST, "transport",
              "git://, SSH, or a GET or POST of HTTP");
    const bool has_callbacks = given.write != nullptr;
    const bool has_descriptors = given.input_fd >= 0 && given.output_fd > 0;
    in.Expect(has_callbacks == (given.read != nullptr) && has_callbacks != has_descriptors,
              "request", "either two descriptors, or the callbacks read and write");
    in.Expect(has_callbacks || given.http == nullptr, "request",
              "the callbacks read and write with http");
    REPOTXN_RETURN_IF_ERROR(in.status());
    const protocol::Result result =
        has_callbacks
            ? Serve(*server, given, CallbackStream(SourceOf(given.read, given.context), given))
            : Serve(*server, given, protocol::DescriptorStream(given.input_fd, given.output_fd));
    if (served != nullptr) {
      Output out;
      const repotxn_outcome* outcome = result.commit ? out.Copy(ToC(*result.commit)) : nullptr;
      *served = out.Release(repotxn_served{PushedRefs(out, result.refs), outcome});
    }
    return result.status;
  });
}

}  // namespace repotxn::capi
