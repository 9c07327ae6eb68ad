// What became of a transaction or of a request.
#include "absl/strings/escaping.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "server/admin/base/error_json.h"
#include "server/admin/base/json_fields.h"
#include "server/admin/base/point_in_time.h"
#include "server/admin/routes/commit_reply.h"
#include "server/admin/routes/routes.h"
#include "storage/status_macros.h"

namespace repotxn::admin {
namespace {

// An outcome that was found is an answer, whatever it is; what cannot be known is an error.
Reply ToReply(const txn::CommitResult& result) {
  if (result.outcome == txn::CommitOutcome::kUnknown) {
    Reply reply = ErrorReply(result.status.ok() ? absl::UnavailableError("outcome is not known")
                                                : result.status);
    reply.body["outcome"] = txn::CommitOutcomeName(result.outcome);
    return reply;
  }
  Reply reply;
  reply.body["outcome"] = txn::CommitOutcomeName(result.outcome);
  if (!result.transaction_id.IsZero()) {
    reply.body["transaction_id"] = result.transaction_id.ToHex();
  }
  if (result.committed()) reply.body["lsn"] = result.lsn.value();
  return reply;
}

absl::StatusOr<Reply> OutcomeOfTransaction(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const TransactionId id, TransactionId::FromHex(matched.item));
  const std::string key = QueryOr(matched.call, "key_hex", "");
  if (key.size() % 2 != 0 || key.find_first_not_of("0123456789abcdef") != std::string::npos) {
    return FieldError("invalid key: expected pairs of lowercase hexadecimal digits", "key_hex");
  }
  const txn::CommitResult own = matched.store.OutcomeOf(id);
  if (key.empty() || own.outcome != txn::CommitOutcome::kNotCommitted) return ToReply(own);
  // OutcomeOfRequest() would fence the key, which the client may still want to use.
  txn::RunOptions look;
  look.begin.request_id = StoredRequestId(matched.call.prefix, absl::HexStringToBytes(key));
  const txn::CommitResult earlier = matched.store.Run(look, [](txn::Transaction&) { return absl::CancelledError(); });
  return ToReply(earlier.outcome == txn::CommitOutcome::kNotCommitted ? own : earlier);
}

absl::StatusOr<Reply> OutcomeOfRequest(const Matched& matched) {
  const std::string id = QueryOr(matched.call, "id", "");
  if (id.empty()) return FieldError("missing required parameter", "id");
  // Without it nobody could tell "never committed" from "forgotten since".
  absl::Time issued_at;
  std::string fault;
  const std::string text = QueryOr(matched.call, "issued_at", "");
  if (!absl::ParseTime(absl::RFC3339_full, text, &issued_at, &fault)) {
    const auto time = ParsePointInTime(text, absl::Now()).value_or(PointInTime()).time;
    if (!time) {
      return FieldError("invalid time: expected a timestamp such as 2026-01-31T12:00:00Z",
                        "issued_at");
    }
    issued_at = *time;
  }
  return ToReply(matched.store.OutcomeOfRequest(StoredRequestId(matched.call.prefix, id), issued_at));
}

}  // namespace

std::vector<RouteRule> OutcomeRoutes() {
  using enum Right;
  using enum PrefixRule;
  return {
      {"GET", "transactions/*", OutcomeOfTransaction, kPush, kStore, {.query = {"key_hex"}, .fences = true}},
      {"GET", "requests", OutcomeOfRequest, kAdmin, kHandler, {.query = {"id", "issued_at"}, .fences = true}},
  };
}

}  // namespace repotxn::admin
