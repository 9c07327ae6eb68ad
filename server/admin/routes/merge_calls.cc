// Merges that the server makes, and rebases, cherry-picks and reverts, which take the same route.
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/read/object_graph.h"
#include "objects/write/object_rules.h"
#include "server/admin/base/error_json.h"
#include "server/admin/routes/branch_write.h"
#include "server/admin/routes/routes.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"
#include "txn/object_loan.h"
#include "txn/read_only.h"

namespace repotxn::admin {
namespace {

absl::Status CheckMerged(const txn::MergeResult& merge, Json& details) {
  if (merge.succeeded()) return absl::OkStatus();
  if (merge.outcome == txn::MergeOutcome::kUnrelated)
    return absl::FailedPreconditionError("cannot merge: the histories have no common commit");
  if (merge.outcome == txn::MergeOutcome::kNotFastForward)
    return absl::FailedPreconditionError("cannot fast-forward: the branch has commits of its own");
  REPOTXN_DCHECK(merge.outcome == txn::MergeOutcome::kConflict);
  SetBytesList(details, "conflicts", merge.conflicts);
  if (!merge.stopped_at.empty()) details["stopped_at"] = merge.stopped_at.ToHex();
  return absl::FailedPreconditionError("cannot merge: the content conflicts");
}

class MergeRequest {
 public:
  static absl::StatusOr<MergeRequest> Read(const Call& call) {
    REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(call.body));
    REPOTXN_ASSIGN_OR_RETURN(const std::string from, fields.Bytes("from"));
    REPOTXN_ASSIGN_OR_RETURN(const refs::RefName into, ReadBranchName(fields, "into"));
    MergeRequest request(from, into);
    REPOTXN_ASSIGN_OR_RETURN(request.source_, fields.OptionalString("source"));
    REPOTXN_ASSIGN_OR_RETURN(request.is_dry_run_, fields.BoolOr("dry_run", false));
    REPOTXN_RETURN_IF_ERROR(request.ReadMethod(fields));
    // The default does not name the source, whose path the readers of the branch may not know.
    request.write_.message =
        request.is_pick() ? ""
                          : absl::StrCat("Merge ", from, " into ",
                                         absl::StripPrefix(into.text(), "refs/heads/"), "\n");
    request.write_.author = {
        {call.actor.empty() ? "repotxn" : call.actor, "noreply@repotxn.invalid"}};
    REPOTXN_RETURN_IF_ERROR(ReadBranchWrite(fields, &request.write_));
    return request;
  }

  const BranchWrite& write() const { return write_; }
  bool is_dry_run() const { return is_dry_run_; }

  // Returns the new tip. A dry run gives an empty id in place of a new commit.
  absl::StatusOr<ObjectId> Make(const ShownContent& shown, const ObjectId& tip, absl::Time now,
                                Json& details) const {
    if (tip.IsZero())
      return absl::NotFoundError(absl::StrCat(write_.branch.text(), " does not exist"));
    // Merge() would peel a tag, and the result would then replace it.
    REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectInfo ours, shown.git().Info(tip));
    REPOTXN_RETURN_IF_ERROR(objects::CheckObjectType(tip, ours.type, objects::ObjectType::kCommit));
    REPOTXN_ASSIGN_OR_RETURN(const ShownContent source, shown.OpenSource(source_));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId theirs, source.ResolveCommit(from_));
    txn::ObjectLoan loan(&shown.transaction(), shown.id(), source.id());
    REPOTXN_RETURN_IF_ERROR(loan.Begin());
    REPOTXN_ASSIGN_OR_RETURN(const txn::MergeResult merge,
                             Apply(shown.transaction(), shown.id(), tip, theirs, now));
    REPOTXN_RETURN_IF_ERROR(CheckMerged(merge, details));
    if (!is_dry_run_) REPOTXN_RETURN_IF_ERROR(loan.Settle(merge.commit, theirs));
    if (merge.commit.empty()) REPOTXN_RETURN_IF_ERROR(CheckFields(tip.format(), now));
    return merge.commit;
  }

 private:
  MergeRequest(std::string from, const refs::RefName& into)
      : from_(std::move(from)), write_{into} {}

  bool is_pick() const { return method_ == "cherry-pick" || method_ == "revert"; }

  // A dry run writes no commit, which is where these are checked otherwise.
  absl::Status CheckFields(ObjectFormat format, absl::Time now) const {
    const objects::Commit commit{objects::EmptyTree(format),
                                 {},
                                 write_.author.At(now),
                                 write_.committer.At(now),
                                 *write_.message};
    REPOTXN_ASSIGN_OR_RETURN(const std::string text, objects::FormatCommit(commit, format));
    return objects::CheckNewObject(objects::ObjectType::kCommit, text, format);
  }

  absl::Status ReadMethod(JsonFields& fields) {
    REPOTXN_ASSIGN_OR_RETURN(method_, fields.StringOr("method", "merge"));
    const std::map<std::string, txn::MergeMethod> merges = {
        {"merge", txn::MergeMethod::kMergeCommit},
        {"squash", txn::MergeMethod::kSquash},
        {"fast-forward", txn::MergeMethod::kFastForwardOnly}};
    if (merges.contains(method_)) merge_ = merges.at(method_);
    if (!merge_ && !is_pick() && method_ != "rebase") {
      return FieldError(
          "invalid method: expected merge, squash, fast-forward, rebase, cherry-pick or revert",
          "method");
    }
    if (method_ == "rebase" && fields.Has("message"))
      return FieldError("a rebase keeps the message of each commit: expected none", "message");
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<int64_t> parent, fields.OptionalInteger("parent"));
    if (parent && (!is_pick() || *parent < 1 || !std::in_range<int>(*parent)))
      return FieldError("invalid parent: expected a number from 1, with cherry-pick or revert",
                        "parent");
    parent_ = static_cast<int>(parent.value_or(0));
    return absl::OkStatus();
  }

  absl::StatusOr<txn::MergeResult> Apply(txn::Transaction& transaction, const RepositoryId& id,
                                         const ObjectId& tip, const ObjectId& theirs,
                                         absl::Time now) const {
    const objects::Identity author = write_.author.At(now), committer = write_.committer.At(now);
    if (merge_) {
      return txn::Merge(transaction, id, tip, theirs,
                        {.method = *merge_,
                         .message = *write_.message,
                         .author = author,
                         .committer = committer,
                         .only_checks = is_dry_run_});
    }
    if (is_pick()) {
      const bool reverts = method_ == "revert";
      const auto set_author = [&](objects::Commit& commit) {
        if (reverts) commit.author = author;
        return absl::OkStatus();
      };
      return txn::CherryPick(
          transaction, id, tip, theirs,
          {reverts, parent_, committer, *write_.message, set_author, is_dry_run_});
    }
    // Git would replay all of an unrelated history, which a mistyped source must not cause.
    REPOTXN_ASSIGN_OR_RETURN(const auto bases, txn::MergeBase(transaction, id, tip, theirs));
    if (bases.empty()) return txn::MergeResult{txn::MergeOutcome::kUnrelated};
    return txn::Rebase(transaction, id, tip, theirs,
                       {.committer = committer, .only_checks = is_dry_run_});
  }

  std::string from_;
  BranchWrite write_;
  std::optional<std::string> source_;
  std::string method_;
  std::optional<txn::MergeMethod> merge_;
  int parent_ = 0;
  bool is_dry_run_ = false;
};

// It is a read, and so shows no more than a fetch would.
absl::StatusOr<Reply> TryMerge(const Matched& matched, const MergeRequest& request) {
  if (matched.joint != nullptr) return FieldError("a batch cannot hold a dry run", "dry_run");
  txn::BeginOptions begin = txn::LocalReading();
  begin.deadline = matched.call.deadline;
  begin.cancellation = matched.call.cancellation;
  REPOTXN_ASSIGN_OR_RETURN(const auto transaction, matched.store.Begin(begin));
  REPOTXN_ASSIGN_OR_RETURN(const ShownContent shown, ShownContent::Open(matched, *transaction));
  REPOTXN_RETURN_IF_ERROR(shown.fetchable());
  REPOTXN_ASSIGN_OR_RETURN(const bool is_read_only, txn::IsReadOnly(*transaction, shown.id()));
  if (is_read_only)
    return absl::FailedPreconditionError(
        absl::StrCat("repository ", matched.owner, " is read-only"));
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId tip, shown.Resolve(request.write().branch.text()));
  REPOTXN_RETURN_IF_ERROR(request.write().CheckExpected(tip));
  Json details = Json::object();
  const absl::StatusOr<ObjectId> made = request.Make(shown, tip, absl::Now(), details);
  Reply reply =
      made.ok() ? Reply{200, {{"old", tip.ToHex()}}} : ErrorReply(WithSizeCode(made.status()));
  if (made.ok() && !made->empty()) reply.body["commit"] = made->ToHex();
  reply.body.update(details);
  reply.body["dry_run"] = true;
  return reply;
}

absl::StatusOr<Reply> MergeBranches(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const MergeRequest request, MergeRequest::Read(matched.call));
  if (request.is_dry_run()) return TryMerge(matched, request);
  const auto make = [&](const ShownContent& shown, const ObjectId& tip, absl::Time now,
                        Json& details) { return request.Make(shown, tip, now, details); };
  return MoveBranch(matched, request.write(), /*bytes=*/0, make, 200);
}

}  // namespace

std::vector<RouteRule> MergeRoutes() {
  const RouteTraits traits = {.takes_body = true, .is_content = true, .dry_run_is_read = true};
  return {{"POST", "repositories/-/merge", MergeBranches, Right::kPush, PrefixRule::kOwner,
           InBatch(traits)}};
}

}  // namespace repotxn::admin
