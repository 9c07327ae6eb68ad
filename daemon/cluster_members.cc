// ClusterApi: nodes come and go.
#include <string>
#include <utility>

#include "admin/json_fields.h"
#include "daemon/cluster_api.h"
#include "daemon/error_reply.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

using admin::Json;

struct MemberRequest {
  wal::NodeName node;
  wal::NodeName by;                 // of a replacement
  cluster::NodeAddresses expected;  // of a new member
};

absl::StatusOr<MemberRequest> ReadMemberRequest(absl::string_view verb, absl::string_view text) {
  REPOTXN_ASSIGN_OR_RETURN(admin::JsonFields fields, admin::JsonFields::Parse(text));
  MemberRequest request;
  REPOTXN_ASSIGN_OR_RETURN(const std::string node, fields.String("node"));
  REPOTXN_ASSIGN_OR_RETURN(request.node, wal::NodeName::Parse(node));
  if (verb == "replace") {
    REPOTXN_ASSIGN_OR_RETURN(const std::string by, fields.StringOr("by", node));
    REPOTXN_ASSIGN_OR_RETURN(request.by, wal::NodeName::Parse(by));
  }
  if (verb == "add") {
    REPOTXN_ASSIGN_OR_RETURN(request.expected.peer, fields.StringOr("peer", ""));
    REPOTXN_ASSIGN_OR_RETURN(request.expected.url, fields.StringOr("url", ""));
  }
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  return request;
}

absl::StatusOr<Json> Change(absl::string_view verb, const MemberRequest& request, cluster::Members* members) {
  Json done = {{"node", request.node.text()}};
  if (verb == "add") {
    REPOTXN_RETURN_IF_ERROR(members->Add(request.node, request.expected));
    done["member"] = true;
  } else if (verb == "remove") {
    REPOTXN_RETURN_IF_ERROR(members->Remove(request.node));
    done["member"] = false;
  } else if (verb == "replace") {
    REPOTXN_RETURN_IF_ERROR(members->Replace(request.node, request.by));
    done["by"] = request.by.text();
  } else {
    const bool is_drained = verb == "drain";
    REPOTXN_RETURN_IF_ERROR(members->SetDrained(request.node, is_drained));
    done["drained"] = is_drained;
    if (!is_drained) return done;
    const absl::Status may_stop = members->CheckMayStop(request.node);
    done["may_stop"] = may_stop.ok();
    if (!may_stop.ok()) done["reason"] = std::string(may_stop.message().data(), may_stop.message().size());
  }
  return done;
}

}  // namespace

bool ClusterApi::IsMemberVerb(absl::string_view verb) {
  return verb == "add" || verb == "remove" || verb == "replace" || verb == "drain" || verb == "undrain";
}

void ClusterApi::ChangeMembers(absl::string_view verb, const HttpRequest& request, const BodyReader& body,
                               ResponseWriter& out) {
  const absl::StatusOr<std::string> text = ReadText(body, admin::kBodyBytesMax);
  if (!text.ok()) return ReplyJsonError(text.status(), out);
  const auto wanted = ReadMemberRequest(verb, *text);
  if (!wanted.ok()) return ReplyJsonError(wanted.status(), out);
  const auto nobody = [&out] { ReplyJsonError(absl::UnavailableError("no node owns the store now"), out); };
  const auto change = [&] {
    const bool leaves = verb != "add" && verb != "undrain" && wanted->node.plain() == node_->members()->self().plain();
    if (leaves) {
      // Who is to go hands the log over first, unless it is in vain; the next owner does the rest.
      const absl::Status moved =
          router_.HandOverToDepart(verb == "drain" ? cluster::Departure::kDrain : cluster::Departure::kRemove);
      if (!moved.ok()) return ReplyJsonError(moved, out);
      const absl::Status routed = ForwardToOwner(request, TextBody(*text), out, nobody);
      if (!routed.ok()) ReplyJsonError(routed, out);
      return;
    }
    const auto done = Change(verb, *wanted, node_->members());
    if (!done.ok()) return ReplyJsonError(done.status(), out);
    out.Reply(200, "application/json", admin::JsonText(*done));
  };
  const absl::Status routed = ForwardToOwner(request, TextBody(*text), out, change);
  if (!routed.ok()) ReplyJsonError(routed, out);
}

}  // namespace repotxn::daemon
