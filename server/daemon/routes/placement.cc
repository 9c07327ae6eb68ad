#include "server/daemon/routes/placement.h"

#include <string>

#include "server/admin/routes/routes.h"
#include "server/daemon/base/error_reply.h"
#include "server/daemon/http/read_ahead.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

// Nothing has been written to `out` after an error.
absl::Status PlaceRead(const Placement& place, const HttpRequest& request, const BodyReader& body,
                       ResponseWriter& out, ClusterRole::LocalRead local) {
  const Route& route = *request.route;
  REPOTXN_ASSIGN_OR_RETURN(const ReadDemand demand, ReadDemandOf(request, *place.store));
  // A push's advertisement catches up by itself, and a second read of etcd would slow every push.
  const bool is_for_push = route.is_git() && !route.is_upload;
  if (place.cluster != nullptr && !route.is_node_local && !is_for_push) {
    return place.cluster->Read(route, request, demand, body, out, local);
  }
  const absl::Duration lease =
      place.cluster != nullptr ? place.cluster->lease() : absl::ZeroDuration();
  REPOTXN_RETURN_IF_ERROR(
      AwaitCommitted(*place.store, demand.at_least, ReadDeadline(request, lease)));
  local(body, out);
  return absl::OkStatus();
}

// Answers a request that need not go to the owner, or has reached it.
void ServeArrived(const Placement& place, const HttpRequest& request, const BodyReader& body,
                  ResponseWriter& out, ClusterRole::LocalRead local) {
  const Route& route = *request.route;
  if (!route.is_read) return local(body, out);
  if (route.kind == RequestKind::kFetch || route.is_content) {
    // A response in the spool has copies of objects, even if another node made it. An expunge must
    // see it as a reader.
    const auto path = txn::RepositoryPath::Parse(RepositoryPathOf(route));
    if (path.ok())
      out.KeepUntilSent(
          place.store->PinObjectsOf(*path, {.allows_stale_reads = true}).value_or(nullptr));
  }
  if (const absl::Status read = PlaceRead(place, request, body, out, local); !read.ok()) {
    route.kind == RequestKind::kRest ? ReplyJsonError(read, out) : ReplyTextError(read, out);
  }
}

void ServeWrite(const Placement& place, const HttpRequest& request, const BodyReader& body,
                ResponseWriter& out, ClusterRole::LocalRead local) {
  // New slow uploads would keep a planned hand-over waiting for ever.
  const BodyReader whole =
      ReadAhead(body, place.store_directory, [&] { return place.cluster->is_handing_over(); });
  place.cluster->Write(request, whole, out,
                       [&] { ServeArrived(place, request, whole, out, local); });
}

void ServeWriteOrDryRun(const Placement& place, const HttpRequest& request, const BodyReader& body,
                        ResponseWriter& out, ClusterRole::LocalRead local) {
  // The fields of such a call are short. What is longer is treated as a write, and checked there.
  constexpr size_t kPeekedBytesMax = 64 << 10;
  std::string start;
  const BodyReader whole = PeekAtBody(body, kPeekedBytesMax, &start);
  if (!admin::IsDryRunRead(*request.route->match.rule, start))
    return ServeWrite(place, request, whole, out, local);
  if (const absl::Status read = PlaceRead(place, request, whole, out, local); !read.ok())
    ReplyJsonError(read, out);
}

}  // namespace

void Placement::Serve(const HttpRequest& request, const BodyReader& body, ResponseWriter& out,
                      ClusterRole::LocalRead local) const {
  REPOTXN_DCHECK(request.route != nullptr);
  const Route& route = *request.route;
  if (cluster != nullptr && route.cluster != nullptr)
    return cluster->Handle(*route.cluster, request, body, out);
  if (cluster == nullptr || !route.runs_on_owner)
    return ServeArrived(*this, request, body, out, local);
  if (route.match.rule != nullptr && route.match.rule->traits.dry_run_is_read)
    return ServeWriteOrDryRun(*this, request, body, out, local);
  ServeWrite(*this, request, body, out, local);
}

std::string RepositoryPathOf(const Route& route) {
  if (!route.is_git()) return route.repository;
  const auto path = txn::RepositoryPath::ParseUrl(route.repository);
  return path.ok() ? path->text() : "";
}

}  // namespace repotxn::daemon
