#include "server/admin/routes/commit_reply.h"

#include <optional>
#include <string>
#include <utility>

#include "absl/strings/cord.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "absl/types/optional.h"
#include "locks/check_result.h"
#include "locks/verdict.h"
#include "protocol/session/staged_pushes.h"
#include "server/admin/base/bounded_json.h"
#include "server/admin/base/error_json.h"
#include "server/admin/base/position.h"
#include "server/admin/routes/routes.h"
#include "storage/base/checksum.h"
#include "txn/current_answers.h"
#include "txn/format/request_stamp.h"

namespace repotxn::admin {
namespace {

// What a replay finds wrong is the doing of whoever the attempt before lost against: that is told too.
absl::Status WithConflict(absl::Status status, const absl::Status& previous) {
  const absl::optional<absl::Cord> payload = previous.GetPayload(locks::kConflictPayloadUrl);
  if (!status.ok() && payload && !status.GetPayload(locks::kConflictPayloadUrl)) {
    status.SetPayload(locks::kConflictPayloadUrl, *payload);
  }
  return status;
}

// The call without the spacing and field order of its body. Stored fingerprints depend on this encoding.
std::string CanonicalRequest(const Call& call) {
  std::string text;
  const auto add = [&text](const std::string& field) { absl::StrAppend(&text, field.size(), ":", field); };
  add(call.method);
  add(call.path);
  constexpr size_t kBodyDepthMax = 16;
  const absl::StatusOr<Json> body = ParseBoundedJson(call.body, kBodyDepthMax);
  add(body.ok() ? nlohmann::json(*body).dump() : call.body);
  for (const auto& [name, value] : call.query) {
    add(name);
    add(value);
  }
  return text;
}

TransactionId DrawTransactionId(txn::Store& store, const Call& call) {
  const TransactionId drawn = store.NewTransactionId();
  return call.request_id.empty() ? drawn : txn::StampRequest(drawn, call.request_id, CanonicalRequest(call));
}

// Store::Run under the call's request id. Nothing if a different call has committed under that id.
std::optional<txn::CommitResult> RunCall(txn::Store& store, const Call& call,
                                         absl::FunctionRef<absl::Status(txn::Transaction&)> body,
                                         txn::RunOptions options = {}) {
  options.begin.request_id = StoredRequestId(call.prefix, call.request_id);
  options.begin.deadline = call.deadline;
  options.is_id_new = true;
  const auto attempt = [&](txn::Transaction& transaction) {
    transaction.SetActor(call.actor, call.origin);
    return WithConflict(body(transaction), transaction.previous_conflict());
  };
  if (call.request_id.empty()) return store.Run(options, attempt);
  TransactionId& id = options.begin.transaction_id;
  if (id.IsZero()) id = DrawTransactionId(store, call);
  txn::CommitResult result = store.Run(options, attempt);
  if (result.is_repeat && txn::IsStampOfOtherRequest(result.transaction_id, call.request_id, CanonicalRequest(call))) return std::nullopt;
  return result;
}

Reply KeyReusedReply() {
  txn::CommitResult refused;
  refused.status = absl::FailedPreconditionError(
      "Idempotency-Key was already used for a different request: expected the same request or a new key");
  return ResultReply(refused, 200);
}

Reply CallReply(txn::Store& store, const Call& call, const txn::CommitResult& result, int committed_status) {
  Reply reply = ResultReply(result, committed_status);
  // Another owner may have committed the request, under the transaction id of an earlier call.
  if (reply.body.contains("ask") && store.replica() != nullptr && !call.request_id.empty()) {
    reply.body["ask"] = absl::StrCat(reply.body.value("ask", ""), "?key_hex=", absl::BytesToHexString(call.request_id));
    reply.body["repeat"] = true;
  }
  return reply;
}

Reply RunReply(txn::Store& store, const Call& call, const std::optional<txn::CommitResult>& ran, int committed_status) {
  if (!ran) return KeyReusedReply();
  const txn::CommitResult& result = *ran;
  Reply reply = CallReply(store, call, result, committed_status);
  if (result.committed()) reply.body["position"] = PositionText(store.incarnation(), result.read_lsn);
  return reply;
}

Reply JoinedReply(JointWrite& joint, absl::Status staged, int committed_status) {
  joint.status = std::move(staged);
  return {joint.status.ok() ? committed_status : HttpStatusOf(joint.status)};
}

}  // namespace

std::string StoredRequestId(const PathPrefix& prefix, const std::string& request_id) {
  // The store refuses a longer id, with or without a prefix.
  constexpr size_t kRequestIdBytesMax = 200;
  if (prefix.is_whole_store() || request_id.empty() || request_id.size() > kRequestIdBytesMax) return request_id;
  // Hashed, because the two together may exceed that limit.
  return absl::StrCat("prefix:", absl::BytesToHexString(storage::Sha256(absl::StrCat(prefix.path(), ":", request_id))));
}

Reply ResultReply(const txn::CommitResult& result, int committed_status) {
  Reply reply;
  reply.status = committed_status;
  const bool is_unknown = result.outcome == txn::CommitOutcome::kUnknown;
  if (!result.committed()) {
    reply =
        ErrorReply(result.status.ok() ? absl::InternalError("commit failed without an error status")
                                      : result.status);
  }
  if (is_unknown) {
    const bool waits = absl::IsDeadlineExceeded(result.status) || absl::IsCancelled(result.status);
    reply.status = waits ? 202 : 503;
  }
  reply.body["outcome"] = txn::CommitOutcomeName(result.outcome);
  if (!result.transaction_id.IsZero()) {
    reply.body["transaction_id"] = result.transaction_id.ToHex();
    if (is_unknown) {
      reply.body["ask"] = absl::StrCat("/api/transactions/", result.transaction_id.ToHex());
    }
  }
  if (result.committed()) reply.body["lsn"] = result.lsn.value();
  return reply;
}

Reply Commit(const Matched& matched, absl::FunctionRef<absl::Status(txn::Transaction&)> body, int committed_status) {
  if (matched.joint != nullptr) return JoinedReply(*matched.joint, body(*matched.joint->transaction), committed_status);
  return RunReply(matched.store, matched.call, RunCall(matched.store, matched.call, body), committed_status);
}

Reply CommitWithPushes(const Matched& matched, absl::FunctionRef<absl::Status(JointWrite&, Json& details)> body,
                       int committed_status) {
  Json details = Json::object();
  if (matched.joint != nullptr) {
    Reply reply = JoinedReply(*matched.joint, body(*matched.joint, details), committed_status);
    reply.body = std::move(details);
    return reply;
  }
  const Call& call = matched.call;
  std::optional<protocol::Server> own_server;
  txn::RunOptions options;
  options.begin.transaction_id = DrawTransactionId(matched.store, call);
  protocol::StagedPushes pushes(
      matched.git != nullptr ? matched.git : &own_server.emplace(&matched.store),
      {.service = protocol::Service::kReceivePack, .actor = call.actor, .origin = call.origin, .deadline = call.deadline,
       .context = call.context, .settings = {.hidden_refs = call.hidden_refs, .conceals_hidden_refs = call.right < Right::kAdmin},
       .cancellation = call.cancellation},
      options.begin.transaction_id);
  options.retries_max = pushes.retries_max();
  const absl::Time now = absl::Now();
  absl::Status staged;
  const auto attempt = [&](txn::Transaction& transaction) {
    details = Json::object();
    pushes.BeginAttempt();
    JointWrite joint{&transaction, &pushes, now};
    staged = body(joint, details);
    return staged.ok() ? pushes.Conclude(transaction) : staged;
  };
  const std::optional<txn::CommitResult> ran = RunCall(matched.store, call, attempt, options);
  // Otherwise another call with the same request id has won, and the commits that this one has made are not stored.
  const bool is_own = ran && ran->transaction_id == options.begin.transaction_id;
  pushes.Finish(is_own ? *ran : txn::CommitResult());
  if (own_server) own_server->Shutdown();
  Reply reply = RunReply(matched.store, call, ran, committed_status);
  if (is_own && ran->status.code() == staged.code()) reply.body.update(details);
  if (is_own && !pushes.messages().empty()) SetBytes(reply.body, "messages", pushes.messages());
  return reply;
}

Reply RunWithRequestId(txn::Store& store, const Call& call, OnRepeat on_repeat, absl::FunctionRef<Reply()> action) {
  if (call.request_id.empty()) return action();
  // A body that fails looks the id up without recording it.
  txn::RunOptions look;
  // A scrub must work without etcd, and it runs again whatever the outcome was.
  if (on_repeat == OnRepeat::kRunAgain) look.begin = txn::LocalReading();
  const auto earlier = RunCall(store, call, [](txn::Transaction&) { return absl::CancelledError(); }, look);
  if (!earlier) return KeyReusedReply();
  if (on_repeat == OnRepeat::kReplay && !absl::IsCancelled(earlier->status)) return CallReply(store, call, *earlier, 200);
  Reply reply = action();
  // The work is done, so the reply is true whether or not the id can be recorded.
  if (reply.ok()) RunCall(store, call, [](txn::Transaction&) { return absl::OkStatus(); });
  return reply;
}

absl::StatusOr<std::unique_ptr<txn::Transaction>> BeginRead(txn::Store& store, const Call& call) {
  txn::BeginOptions begin = txn::LocalReading();
  begin.deadline = call.deadline;
  return store.Begin(begin);
}

}  // namespace repotxn::admin
