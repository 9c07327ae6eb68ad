#include "bindings/c/http_calls.h"

#include <memory>
#include <stop_token>
#include <utility>

#include "bindings/c/arguments.h"
#include "storage/clock.h"
#include "storage/status_macros.h"
#include "txn/backup.h"

#if REPOTXN_DAEMON
#include "bindings/c/host_exchange.h"
#include "server/daemon/base/authorizer.h"
#include "server/daemon/base/error_reply.h"
#include "server/daemon/http/read_ahead.h"
#include "server/daemon/routes/git_routes.h"
#include "server/daemon/routes/placement.h"
#include "server/daemon/routes/rest.h"
#endif

namespace repotxn::capi {

#if REPOTXN_DAEMON
namespace {

// Many HTTP servers discard the rest of a body when the response begins, but a route that pauses in
// an upload reports its progress meanwhile. So this stores that rest first.
class UploadKeeper final : public daemon::ResponseFilter {
 public:
  UploadKeeper(daemon::BodyReader body, daemon::ResponseWriter* out, std::string directory)
      : ResponseFilter(out),
        directory_(std::move(directory)),
        source_([this, read = std::move(body)](absl::Span<char> buffer) {
          absl::StatusOr<size_t> size = read(buffer);
          read_at_ = storage::MonotonicNow();
          return size;
        }) {}

  absl::StatusOr<size_t> Read(absl::Span<char> buffer) {
    return rest_ ? rest_(buffer) : source_(buffer);
  }
  void Start(int status, absl::string_view content_type,
             const daemon::HeaderList& headers) override {
    // Reading stops on a full disk, and the route then fails for its truncated upload.
    constexpr absl::Duration kPatience = absl::Seconds(30);
    read_at_ = storage::MonotonicNow();
    rest_ = daemon::ReadAhead(source_, directory_,
                              [&] { return storage::MonotonicNow() < read_at_ + kPatience; });
    ResponseFilter::Start(status, content_type, headers);
  }

 private:
  const std::string directory_;
  absl::Duration read_at_;
  const daemon::BodyReader source_;
  daemon::BodyReader rest_;
};

void AnswerAdmin(repotxn_server& server, daemon::ClusterRole* role, const daemon::Caller& caller,
                 const daemon::BodyReader& body, HostExchange& exchange) {
  daemon::HttpRequest& request = exchange.request();
  if (role != nullptr) role->AcceptHosted(&request);
  request.route = std::make_shared<daemon::Route>(daemon::RouteOf(
      request, role != nullptr ? role->routes() : absl::Span<const daemon::ClusterRoute>()));
  const daemon::Route& route = *request.route;
  absl::Status allowed = daemon::CheckNotCrossSite(request, route);
  allowed.Update(daemon::CheckNoEncodedSeparator(request));
  if (route.kind != daemon::RequestKind::kRest)
    allowed = absl::NotFoundError("no such endpoint: expected a path below /api/");
  if (!allowed.ok()) return daemon::ReplyJsonError(allowed, exchange);

  const daemon::Placement place{&server.open->store(), role, server.open->root()};
  place.Serve(request, body, exchange,
              [&](const daemon::BodyReader& input, daemon::ResponseWriter& output) {
                daemon::RestApi api(
                    place.store, &server.server,
                    daemon::BackupHostOf(server.backup_directory, place.store_directory, role),
                    role);
                if (!route.streams_body)
                  return api.Handle(route.match, caller, request, input, output);
                UploadKeeper upload(input, &output, place.store_directory);
                api.Handle(route.match, caller, request,
                           std::bind_front(&UploadKeeper::Read, &upload), upload);
              });
}

absl::Status ServeAdmin(repotxn_server& server, const repotxn_request* request) {
  Input in;
  const auto given = in.Sized("request", request);
  HostExchange exchange(given, in);
  const daemon::Caller caller{admin::Right::kAdmin, in.Text("actor", given.actor)};
  REPOTXN_RETURN_IF_ERROR(in.status());
  // Closing a node waits for this call, which may otherwise take hours.
  const std::stop_callback on_close(server.open->closing(), [&exchange] { exchange.Cancel(); });
  return server.open->WithRole([&](daemon::ClusterRole* role) {
    AnswerAdmin(server, role, caller, SourceOf(given.read, given.context), exchange);
    return absl::OkStatus();
  });
}

}  // namespace

protocol::Result PushOnOwner(OpenStore& open, const repotxn_request& given, protocol::Request* push,
                             LocalPush local) {
  Input in;
  HostExchange exchange(given, in);
  if (!in.status().ok()) return {in.status()};
  const auto route = std::make_shared<daemon::Route>();
  route->runs_on_owner = true;
  daemon::HttpRequest& request = exchange.request();
  request.route = route;
  protocol::Result result;
  const absl::Status entered = open.WithRole([&](daemon::ClusterRole* role) {
    if (role != nullptr) role->AcceptHosted(&request);
    push->origin = request.peer;
    const auto serve = [&](const daemon::BodyReader& body, daemon::ResponseWriter&) {
      result = daemon::WatchPush(&open.store(), role, push->path, body, local);
    };
    const daemon::Placement place{&open.store(), role, open.root()};
    place.Serve(request, SourceOf(given.read, given.context), exchange, serve);
    return absl::OkStatus();
  });
  result.status.Update(entered);
  return result;
}

absl::Status UseBackupDirectory(OpenStore& open, const std::string& directory) {
  if (!directory.starts_with('/') || directory.find('\0') != std::string::npos) {
    return absl::InvalidArgumentError("invalid backup directory: expected an absolute path");
  }
  REPOTXN_RETURN_IF_ERROR(admin::BackupPaths::Below(directory, open.root()).status());
  daemon::MakeBackupDirectory(directory, open.root());
  open.store().backups()->Watch(directory, absl::ZeroDuration());
  return absl::OkStatus();
}
#else
namespace {

absl::Status NoAdminApi() {
  return absl::UnimplementedError("no admin API: expected a build with REPOTXN_PROGRAMS=ON");
}

absl::Status ServeAdmin(repotxn_server&, const repotxn_request*) { return NoAdminApi(); }

}  // namespace

// This build has no clusters.
protocol::Result PushOnOwner(OpenStore&, const repotxn_request& given, protocol::Request*,
                             LocalPush local) {
  return local(SourceOf(given.read, given.context));
}

absl::Status UseBackupDirectory(OpenStore&, const std::string&) { return NoAdminApi(); }
#endif

extern "C" repotxn_error* repotxn_serve_admin(repotxn_server* server,
                                              const repotxn_request* request) {
  return Call({{"server", server}, {"request", request}},
              [&] { return ServeAdmin(*server, request); });
}

}  // namespace repotxn::capi
