// ClusterApi: nodes come and go, and the log changes hands.
#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "cluster/node/node_parts.h"
#include "objects/git_child.h"
#include "server/admin/base/bounded_json.h"
#include "server/admin/base/json_fields.h"
#include "server/daemon/base/error_reply.h"
#include "server/daemon/cluster/cluster_api.h"
#include "server/daemon/cluster/rerouted_response.h"
#include "storage/base/unknown_outcome.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

using admin::Json;

constexpr int kRoutingsMax = 3;

struct MemberRequest {
  wal::NodeName node;
  wal::NodeName by;                 // of a replacement
  cluster::NodeAddresses expected;  // of a new member
};

absl::StatusOr<MemberRequest> ReadMemberRequest(MemberVerb verb, absl::string_view text) {
  REPOTXN_ASSIGN_OR_RETURN(admin::JsonFields fields, admin::JsonFields::Parse(text));
  MemberRequest request;
  REPOTXN_ASSIGN_OR_RETURN(const std::string node, fields.String("node"));
  REPOTXN_ASSIGN_OR_RETURN(request.node, wal::NodeName::Parse(node));
  if (verb == MemberVerb::kReplace) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string by, fields.StringOr("by", node));
    REPOTXN_ASSIGN_OR_RETURN(request.by, wal::NodeName::Parse(by));
  }
  if (verb == MemberVerb::kAdd) {
    REPOTXN_ASSIGN_OR_RETURN(request.expected.peer, fields.StringOr("peer", ""));
    REPOTXN_ASSIGN_OR_RETURN(request.expected.url, fields.StringOr("url", ""));
  }
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  return request;
}

absl::StatusOr<Json> Change(MemberVerb verb, const MemberRequest& request, cluster::Node* node) {
  cluster::Members* const members = node->members();
  Json done = {{"node", request.node.text()}};
  if (verb == MemberVerb::kAdd) {
    REPOTXN_RETURN_IF_ERROR(members->Add(request.node, request.expected));
    done["member"] = true;
  } else if (verb == MemberVerb::kRemove) {
    REPOTXN_RETURN_IF_ERROR(members->Remove(request.node));
    DropEventsFileOf(request.node, node);
    done["member"] = false;
  } else if (verb == MemberVerb::kReplace) {
    REPOTXN_RETURN_IF_ERROR(members->Replace(request.node, request.by));
    DropEventsFileOf(request.node, node);
    done["by"] = request.by.text();
  } else {
    const bool is_drained = verb == MemberVerb::kDrain;
    REPOTXN_RETURN_IF_ERROR(members->SetDrained(request.node, is_drained));
    done["drained"] = is_drained;
    if (!is_drained) return done;
    const absl::Status may_stop = members->CheckMayStop(request.node);
    done["may_stop"] = may_stop.ok();
    if (!may_stop.ok()) done["reason"] = std::string(may_stop.message().data(), may_stop.message().size());
  }
  return done;
}

absl::StatusOr<wal::NodeName> ReadTransferTarget(absl::string_view text) {
  REPOTXN_ASSIGN_OR_RETURN(const Json json, admin::ParseBoundedJson(text, admin::JsonFields::kDepthMax));
  if (!json.is_object() || !json.contains("to") || !json["to"].is_string()) {
    return absl::InvalidArgumentError("invalid body: expected {\"to\": NODE}");
  }
  return wal::NodeName::Parse(json["to"].get<std::string>());
}

// Whether the change takes this node out of service. Refuses unknown names before anything changes.
absl::StatusOr<bool> MakesOwnerLeave(MemberVerb verb, const MemberRequest& request, cluster::MemberDirectory* members) {
  if (verb == MemberVerb::kAdd || verb == MemberVerb::kUndrain || request.node.plain() != members->self().plain()) return false;
  if (verb != MemberVerb::kReplace) {
    REPOTXN_RETURN_IF_ERROR(members->Find(request.node).status());
    return true;
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto change, members->PlanReplace(request.node, request.by));
  return change.has_value();
}

// Whether a hand-over should go on waiting for slow writes.
absl::Status CheckStillWanted(const HttpRequest& request, ResponseWriter& out) {
  if (out.client_state() != ClientState::kWaiting) return absl::CancelledError("the client has left, or the server is stopping");
  if (absl::Now() < request.deadline) return absl::OkStatus();
  return absl::UnavailableError("cannot hand over: writes were still running when the request timed out");
}

// Whether the request failed because something else moved the log meanwhile.
bool HasLogMoved(const absl::Status& status, const cluster::Node& node) {
  return absl::IsUnavailable(status) && !node.is_owner() && !cluster::WriteRouter::IsFailedTransfer(status);
}

}  // namespace

void DropEventsFileOf(const wal::NodeName& former, cluster::Node* node) {
  const bool is_self = former.plain() == node->members()->self().plain();
  const std::string name = is_self ? "events-file" : absl::StrCat("events-file-", former.plain().text());
  // Another node's consumer may be too new to be listed here. DropConsumer() asks etcd.
  if (is_self && std::ranges::count(node->store()->ListConsumers(), name, &txn::ConsumerInfo::name) == 0) return;
  const absl::StatusOr<bool> is_former = node->members()->IsFormer(former);
  if (!is_former.ok()) {
    storage::LogWarning(absl::StrCat("keeping consumer ", name, ": cannot tell whether its node was removed: ", is_former.status().message()));
  }
  if (!is_former.value_or(false)) return;
  const absl::Status dropped = node->store()->DropConsumer(name);
  if (dropped.ok() || absl::IsNotFound(dropped)) return;
  storage::LogWarning(absl::StrCat("cannot drop consumer ", name, " of a removed node: ", dropped.message()));
}

template <MemberVerb kVerb>
void ClusterApi::ChangeMembers(const HttpRequest& request, const BodyReader& body, ResponseWriter& out) {
  const absl::StatusOr<std::string> text = ReadText(body, admin::kBodyBytesMax);
  if (!text.ok()) return ReplyJsonError(text.status(), out);
  const auto wanted = ReadMemberRequest(kVerb, *text);
  if (!wanted.ok()) return ReplyJsonError(wanted.status(), out);
  ServeOnOwner(request, *text, out, [&]() -> OwnersAnswer {
    const absl::StatusOr<bool> leaves = MakesOwnerLeave(kVerb, *wanted, cluster::DirectoryOf(node_));
    if (!leaves.ok()) return leaves.status();
    if (!*leaves) return Change(kVerb, *wanted, node_);
    // Who is to go hands the log over first, unless it is in vain; the next owner does the rest.
    const auto departure = kVerb == MemberVerb::kDrain ? cluster::Departure::kDrain : cluster::Departure::kRemove;
    const absl::Status moved = router_.HandOverToDepart(departure, [&] { return CheckStillWanted(request, out); });
    if (moved.ok()) return std::nullopt;
    return moved;
  });
}

void ClusterApi::Transfer(const HttpRequest& request, const BodyReader& body, ResponseWriter& out) {
  const absl::StatusOr<std::string> text = ReadText(body, admin::kBodyBytesMax);
  if (!text.ok()) return ReplyJsonError(text.status(), out);
  const auto name = ReadTransferTarget(*text);
  if (!name.ok()) return ReplyJsonError(name.status(), out);
  // Here too, so that an unknown name is refused even while there is no owner.
  const auto to = node_->members()->Find(*name);
  if (!to.ok()) return ReplyJsonError(to.status(), out);
  ServeOnOwner(request, *text, out, [&]() -> absl::StatusOr<Json> {
    const auto handover = router_.HandOverWhenIdle(*to, [&] { return CheckStillWanted(request, out); });
    if (!handover.ok()) return handover.status();
    return Json{{"owner", to->plain().text()}, {"writes_held_back_ms", absl::ToDoubleMilliseconds(handover->pause)}};
  });
}

void ClusterApi::ServeOnOwner(const HttpRequest& request, const std::string& text, ResponseWriter& out,
                              const std::function<OwnersAnswer()>& serve) {
  // Once an attempt may have taken effect, only a later success can replace its error.
  absl::Status unknown;
  const auto fail = [&](const absl::Status& error) { ReplyJsonError(unknown.ok() ? error : unknown, out); };
  for (int i = 0; i < kRoutingsMax; ++i) {
    absl::Status failure;
    ReroutedResponse held(&out);
    const BodyReader body = objects::TextSource(text);
    const auto forward = [&](const cluster::OwnerAddress& owner) { return Forward(owner, request, body, unknown.ok() ? out : held, &failure); };
    bool is_here = false;
    OwnersAnswer answer;
    const auto serve_here = [&] {
      is_here = true;
      answer = serve();
    };
    if (!router_.RunOnOwner(serve_here, forward).ok()) return fail(ExplainUnrouted(failure));
    if (!is_here) {
      if (unknown.ok()) return;
      // A response that broke off has its status, but only a part of its body.
      const auto forwarded = admin::ParseBoundedJson(held.response().body(), admin::JsonFields::kDepthMax);
      return held.response().status() == 200 && forwarded.ok() ? ReplyClusterJson(forwarded, out) : fail(unknown);
    }
    if (!answer) continue;
    if (answer->ok()) return ReplyClusterJson(*answer, out);
    if (storage::HasUnknownOutcome(answer->status())) unknown = answer->status();
    if (!HasLogMoved(answer->status(), *node_)) return fail(answer->status());
  }
  fail(absl::UnavailableError("ownership keeps changing; try again"));
}

std::vector<ClusterRoute> ClusterApi::MemberRoutes() {
  using enum admin::Right;
  return {
      {"POST", "cluster/transfer", &ClusterApi::Transfer, kAdmin},
      {"POST", "cluster/add", &ClusterApi::ChangeMembers<MemberVerb::kAdd>, kAdmin},
      {"POST", "cluster/remove", &ClusterApi::ChangeMembers<MemberVerb::kRemove>, kAdmin},
      {"POST", "cluster/replace", &ClusterApi::ChangeMembers<MemberVerb::kReplace>, kAdmin},
      {"POST", "cluster/drain", &ClusterApi::ChangeMembers<MemberVerb::kDrain>, kAdmin},
      {"POST", "cluster/undrain", &ClusterApi::ChangeMembers<MemberVerb::kUndrain>, kAdmin},
  };
}

}  // namespace repotxn::daemon
