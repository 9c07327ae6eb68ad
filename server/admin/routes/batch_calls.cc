// Several writes with preconditions, as one transaction. Each write runs its route's own handler.
#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/format/input_errors.h"
#include "refs/ref_error.h"
#include "server/admin/base/error_json.h"
#include "server/admin/base/json_fields.h"
#include "server/admin/routes/admin_api.h"
#include "server/admin/routes/hidden_refs.h"
#include "server/admin/routes/routes.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::admin {
namespace {

constexpr size_t kBatchOperationsMax = 100;
constexpr size_t kBatchPreconditionsMax = 1000;

// That a ref or a key has a value when the batch begins.
class Precondition {
 public:
  absl::Status Read(const Call& batch, JsonFields& fields) {
    if (fields.Has("repository")) {
      REPOTXN_ASSIGN_OR_RETURN(const std::string path, fields.String("repository"));
      REPOTXN_RETURN_IF_ERROR(batch.prefix.Check(path));
      REPOTXN_ASSIGN_OR_RETURN(repository_, txn::RepositoryPath::Parse(path));
    } else {
      REPOTXN_RETURN_IF_ERROR(batch.prefix.CheckWholeStore());
    }
    REPOTXN_ASSIGN_OR_RETURN(const bool is_absent, fields.BoolOr("absent", false));
    const bool is_ref = fields.Has("ref");
    if (is_ref == fields.Has("key") || is_absent == fields.Has("expected") ||
        (is_ref && !repository_)) {
      return absl::InvalidArgumentError(
          "invalid precondition: expected a repository's `ref` or a `key`, and either `expected` "
          "or \"absent\": true");
    }
    if (!is_ref && batch.right < Right::kAdmin) return NeedsAdmin("a key");
    REPOTXN_ASSIGN_OR_RETURN(name_, fields.Bytes(is_ref ? "ref" : "key"));
    if (!is_absent) {
      REPOTXN_ASSIGN_OR_RETURN(value_, fields.Bytes("expected"));
    }
    if (is_ref) {
      if (!refs::RefName::Parse(name_).ok())
        return objects::InvalidInput("ref", name_, "a full name, such as refs/heads/main");
      REPOTXN_ASSIGN_OR_RETURN(ref_value_, ParseRefValue(value_.value_or("absent")));
    }
    return fields.Finish();
  }

  absl::Status Check(const Matched& batch, txn::Transaction& transaction) const {
    txn::KeySpace space = txn::KeySpace::OfStore();
    if (repository_) {
      REPOTXN_ASSIGN_OR_RETURN(space.repository, OpenSame(batch, transaction, *repository_));
    }
    if (ref_value_) {
      REPOTXN_ASSIGN_OR_RETURN(const refs::RefName ref, refs::RefName::Parse(name_));
      REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue found,
                               transaction.ReadRef(*space.repository, ref));
      REPOTXN_ASSIGN_OR_RETURN(const HiddenRefs hidden,
                               HiddenRefs::For(batch.call, transaction, *space.repository));
      REPOTXN_ASSIGN_OR_RETURN(const bool is_hidden, hidden.Hides(ref, found));
      if (is_hidden) return NeedsAdmin("a hidden ref");
      if (found.SameAs(*ref_value_)) return absl::OkStatus();
      return refs::RefMismatchError({name_, ref_value_->ToString(), found.ToString()});
    }
    REPOTXN_ASSIGN_OR_RETURN(const auto found, transaction.GetKey(space, name_));
    if (found == value_) return absl::OkStatus();
    const auto shown = [](const auto& value) {
      return value ? objects::QuoteInput(*value) : "absent";
    };
    return absl::FailedPreconditionError(absl::StrCat("key ", objects::QuoteInput(name_), " is ",
                                                      shown(found), ": expected ", shown(value_)));
  }

 private:
  // Even whether a precondition holds would tell the value.
  static absl::Status NeedsAdmin(absl::string_view what) {
    return absl::PermissionDeniedError(absl::StrCat("the token does not allow a precondition on ",
                                                    what, ": expected the right admin"));
  }

  std::optional<txn::RepositoryPath> repository_;
  std::string name_;
  std::optional<std::string> value_;
  std::optional<refs::RefValue> ref_value_;  // No value for a key.
};

// One write. It must not move after Read().
class BatchOperation {
 public:
  absl::Status Read(const Matched& batch, JsonFields& fields) {
    REPOTXN_RETURN_IF_ERROR(ReadCall(batch.call, fields));
    const RouteMatch match = MatchRoute(call_.method, call_.path);
    rule_ = match.rule;
    if (rule_ == nullptr || !rule_->traits.joins_batch) {
      return objects::InvalidInput("operation", absl::StrCat(call_.method, " ", call_.path),
                                   "a write that a batch can hold, with parameters in `query`");
    }
    if (call_.right < rule_->needs)
      return absl::PermissionDeniedError("the token does not allow this operation");
    matched_.emplace(Matched{batch.store, call_, match.owner, match.item});
    return CheckCall(match, call_);
  }

  // Adds the fields of its reply to `result`, also after an error.
  absl::Status Stage(JointWrite& joint, Json& result) {
    matched_->joint = &joint;
    joint.status = absl::InternalError("the operation did not join the batch");
    REPOTXN_ASSIGN_OR_RETURN(const Reply reply, rule_->handler(*matched_));
    REPOTXN_DCHECK(reply.ok() == joint.status.ok());
    result.update(reply.body);
    return joint.status;
  }

 private:
  absl::Status ReadCall(const Call& batch, JsonFields& fields) {
    call_.actor = batch.actor;
    call_.deadline = batch.deadline;
    call_.prefix = batch.prefix;
    call_.right = batch.right;
    call_.hidden_refs = batch.hidden_refs;
    REPOTXN_ASSIGN_OR_RETURN(call_.method, fields.String("method"));
    absl::AsciiStrToUpper(&call_.method);
    REPOTXN_ASSIGN_OR_RETURN(const std::string path, fields.Bytes("path"));
    call_.path = std::string(absl::StripPrefix(path, "/api/"));
    if (fields.Has("body")) {
      REPOTXN_ASSIGN_OR_RETURN(const JsonFields body, fields.Object("body"));
      call_.body = body.object().dump();
    }
    if (fields.Has("query")) {
      REPOTXN_ASSIGN_OR_RETURN(JsonFields query, fields.Object("query"));
      for (const auto& parameter : query.object().items()) {
        const std::string name = absl::AsciiStrToLower(absl::StripSuffix(parameter.key(), "_hex"));
        REPOTXN_ASSIGN_OR_RETURN(call_.query[name], query.Bytes(name));
      }
      REPOTXN_RETURN_IF_ERROR(query.Finish());
    }
    return fields.Finish();
  }

  Call call_;
  const RouteRule* rule_ = nullptr;
  // It outlives an attempt, because it remembers which repositories the first one has opened.
  std::optional<Matched> matched_;
};

Reply MalformedBatchItem(const char* kind, size_t index, const absl::Status& status) {
  Reply reply = ErrorReply(status);
  reply.body[kind] = index;
  return reply;
}

absl::StatusOr<Reply> RunBatch(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(matched.call.body));
  REPOTXN_ASSIGN_OR_RETURN(std::vector<JsonFields> writes, fields.Objects("operations"));
  std::vector<JsonFields> conditions;
  if (fields.Has("preconditions")) {
    REPOTXN_ASSIGN_OR_RETURN(conditions, fields.Objects("preconditions"));
  }
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  if (writes.size() > kBatchOperationsMax || conditions.size() > kBatchPreconditionsMax) {
    return absl::ResourceExhaustedError(absl::StrCat("the batch is too large: expected at most ",
                                                     kBatchOperationsMax, " operations and ",
                                                     kBatchPreconditionsMax, " preconditions"));
  }
  std::vector<Precondition> preconditions;
  for (JsonFields& item : conditions) {
    const absl::Status read = preconditions.emplace_back().Read(matched.call, item);
    if (!read.ok()) return MalformedBatchItem("precondition", preconditions.size() - 1, read);
  }
  std::deque<BatchOperation> operations;
  for (JsonFields& item : writes) {
    const absl::Status read = operations.emplace_back().Read(matched, item);
    if (!read.ok()) return MalformedBatchItem("operation", operations.size() - 1, read);
  }
  return CommitWithPushes(matched, [&](JointWrite& joint, Json& details) -> absl::Status {
    for (size_t i = 0; i < preconditions.size(); ++i) {
      details = {{"precondition", i}};
      REPOTXN_RETURN_IF_ERROR(preconditions[i].Check(matched, *joint.transaction));
    }
    Json results = Json::array();
    for (size_t i = 0; i < operations.size(); ++i) {
      details = {{"operation", i}};
      REPOTXN_RETURN_IF_ERROR(operations[i].Stage(joint, details));
      results.push_back(details);
    }
    details = {{"results", std::move(results)}};
    return absl::OkStatus();
  });
}

}  // namespace

std::vector<RouteRule> BatchRoutes() {
  const RouteTraits push = {.takes_body = true, .is_content = true};
  return {{"POST", "batch", RunBatch, Right::kPush, PrefixRule::kHandler, push}};
}

}  // namespace repotxn::admin
