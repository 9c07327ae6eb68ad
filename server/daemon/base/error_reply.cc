#include "server/daemon/base/error_reply.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "server/admin/base/redaction.h"
#include "storage/base/clean_text.h"
#include "storage/base/client_message.h"
#include "storage/base/errno_status.h"

namespace repotxn::daemon {
namespace {

HeaderList RetryHeaders(int http_status) {
  if (http_status == 503) return {{"Retry-After", "1"}};
  return {};
}

}  // namespace

void NoteReply(const admin::Json& body, RequestNotes* notes) {
  if (!body.is_object()) return;
  if (const auto lsn = body.find("lsn"); lsn != body.end() && lsn->is_number_unsigned()) notes->lsn = lsn->get<uint64_t>();
  if (const auto error = body.find("error"); error != body.end() && error->is_object()) {
    notes->detail = error->value("message", "");
  }
  if (const auto outcome = body.find("outcome"); outcome != body.end()) {
    notes->result = *outcome == kResultCommitted ? kResultCommitted
                    : *outcome == kResultUnknown ? kResultUnknown
                                                 : kResultRefused;
  }
}

void ReplyJson(const admin::Reply& reply, ResponseWriter& out) {
  if (!reply.text.empty()) return out.Reply(reply.status, "application/json", reply.text);
  NoteReply(reply.body, &out.notes());
  out.Reply(reply.status, "application/json", admin::JsonText(reply.body),
            RetryHeaders(reply.status));
}

void ReplyJsonError(const absl::Status& status, ResponseWriter& out) {
  ReplyJson(admin::ErrorReply(status), out);
}

void ReplyTextError(const absl::Status& status, ResponseWriter& out) {
  const int http_status = storage::IsOutOfSpace(status) ? 503 : HttpStatusOf(status);
  std::string text = storage::CleanLine(storage::ClientMessage(status));
  for (const auto& [key, value] : DetailOf(status)) {
    // A damaged file may be that of a hidden ref.
    absl::StrAppend(&text, ", ", key, " ", key == "file" ? admin::WithoutRefsAndIds(value) : value);
  }
  out.notes().detail = storage::HasHostText(status) ? storage::CleanLine(status.message()) : text;
  out.Reply(http_status, "text/plain", text + "\n", RetryHeaders(http_status));
}

}  // namespace repotxn::daemon
