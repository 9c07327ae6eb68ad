#include "server/admin/base/error_json.h"

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "locks/verdict.h"
#include "objects/error_detail.h"
#include "refs/ref_error.h"
#include "storage/base/clean_text.h"
#include "storage/base/client_message.h"
#include "storage/base/errno_status.h"
#include "storage/base/unknown_outcome.h"

namespace repotxn::admin {

int HttpStatusOf(const absl::Status& status) {
  // A read-only volume or a lack of descriptors is not the client's fault.
  const bool is_server_fault = storage::ErrnoOf(status) != 0 && !storage::IsOutOfSpace(status);
  if (is_server_fault && (absl::IsPermissionDenied(status) || absl::IsResourceExhausted(status))) return 503;
  switch (status.code()) {
    case absl::StatusCode::kOk: return 200;
    case absl::StatusCode::kInvalidArgument: return 400;
    case absl::StatusCode::kUnauthenticated: return 401;
    case absl::StatusCode::kPermissionDenied: return 403;
    case absl::StatusCode::kNotFound: return 404;
    case absl::StatusCode::kAlreadyExists:
    case absl::StatusCode::kAborted:
    case absl::StatusCode::kFailedPrecondition: return 409;
    case absl::StatusCode::kOutOfRange: return 410;
    case absl::StatusCode::kResourceExhausted: return 413;
    case absl::StatusCode::kUnimplemented: return 501;
    case absl::StatusCode::kUnavailable:
    case absl::StatusCode::kCancelled:
    case absl::StatusCode::kDeadlineExceeded: return 503;
    default: return 500;
  }
}

std::string CodeName(absl::StatusCode code) {
  return absl::AsciiStrToLower(absl::StatusCodeToString(code));
}

std::map<std::string, std::string> DetailOf(const absl::Status& status) {
  std::map<std::string, std::string> detail;
  for (const char* key :
       {"oid", "file", "offset", "line", "expected", "found", "pid", "rule", "field"}) {
    const std::string value = objects::ErrorDetail(status, key);
    if (!value.empty()) detail[key] = storage::CleanLine(value);
  }
  if (const auto conflict = locks::ConflictDetailOf(status)) {
    detail["rule"] = std::string(conflict->rule_text().data(), conflict->rule_text().size());
    detail["key"] = storage::CleanLine(conflict->key);
    detail["snapshot_lsn"] = absl::StrCat(conflict->snapshot_lsn.value());
    detail["conflicting_lsn"] = absl::StrCat(conflict->conflicting_lsn.value());
    detail["conflicting_transaction"] = conflict->conflicting_transaction.ToHex();
  }
  if (const auto fault = refs::RefNameFaultDetail(status)) {
    detail["rule"] = storage::CleanLine(fault->rule);
    detail["offset"] = absl::StrCat(fault->offset);
  }
  if (const auto mismatch = refs::RefMismatchDetail(status)) {
    detail["ref"] = storage::CleanLine(mismatch->name);
    detail["expected"] = storage::CleanLine(mismatch->expected);
    detail["found"] = storage::CleanLine(mismatch->found);
  }
  if (const auto conflict = refs::DirectoryFileDetail(status)) {
    detail["ref"] = storage::CleanLine(conflict->wanted);
    detail["blocked_by"] = storage::CleanLine(conflict->blocked_by);
  }
  return detail;
}

Json ErrorToJson(const absl::Status& status) {
  Json error;
  error["code"] = CodeName(status.code());
  error["message"] = storage::CleanLine(storage::ClientMessage(status));
  error["detail"] = DetailOf(status);
  return error;
}

Reply ErrorReply(const absl::Status& status) {
  Reply reply = {HttpStatusOf(status), Json{{"error", ErrorToJson(status)}}, OperatorMessage(status)};
  if (storage::HasUnknownOutcome(status)) reply.body["outcome"] = "unknown";
  return reply;
}

std::string OperatorMessage(const absl::Status& status) {
  // Scripts compare the message of a conflict, and the list of conflicts has the rest.
  if (!storage::HasHostText(status) || absl::IsAborted(status)) return "";
  return storage::CleanLine(status.message());
}

Reply ForOperator(Reply reply) {
  if (!reply.operator_message.empty() && reply.body.contains("error")) {
    reply.body["error"]["message"] = reply.operator_message;
  }
  return reply;
}

}  // namespace repotxn::admin
