#include "server/admin/routes/branch_write.h"

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "protocol/session/staged_pushes.h"
#include "refs/ref_error.h"
#include "server/admin/base/calendar_time.h"
#include "storage/status_macros.h"
#include "txn/ref_history.h"

namespace repotxn::admin {
namespace {

absl::Status ReadPerson(JsonFields& parent, const std::string& name, Person* person) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, parent.Object(name));
  *person = Person();
  REPOTXN_ASSIGN_OR_RETURN(person->identity.name, fields.Bytes("name"));
  REPOTXN_ASSIGN_OR_RETURN(person->identity.email, fields.Bytes("email"));
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<std::string> text, fields.OptionalString("time"));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  if (!text) return absl::OkStatus();
  const std::optional<ZonedTime> zoned = ParseZonedTime(*text);
  if (!zoned || zoned->time < absl::UnixEpoch()) {
    return FieldError(
        "invalid time: expected one since 1970 with an offset, such as 2026-01-31T12:00:00+01:00",
        "time");
  }
  person->has_time = true;
  person->identity.time = absl::ToUnixSeconds(zoned->time);
  person->identity.timezone =
      absl::FormatTime("%z", zoned->time, absl::FixedTimeZone(zoned->offset));
  return absl::OkStatus();
}

// A repeated request runs nothing, but the ref history knows what the first one has committed.
absl::StatusOr<Json> LoggedTips(const Matched& matched, const refs::RefName& branch,
                                const Json& body) {
  const wal::Lsn lsn(body.at("lsn").get<uint64_t>());
  REPOTXN_ASSIGN_OR_RETURN(const auto reader, BeginRead(matched.store, matched.call));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, *reader));
  REPOTXN_ASSIGN_OR_RETURN(const txn::RefLogPage page,
                           matched.store.ref_history()->Log(
                               id, {branch, {lsn}, /*limit=*/1, /*allows_stale_reads=*/true}));
  if (page.entries.empty() || page.entries.front().lsn != lsn) return Json::object();
  const txn::RefTransition& change = page.entries.front().change;
  return Json{{"commit", change.new_value.ToString()}, {"old", change.old_value.ToString()}};
}

}  // namespace

absl::Status BranchWrite::CheckExpected(const ObjectId& tip) const {
  const refs::RefValue found = refs::RefValue::Object(tip);
  if (!expected || expected->SameAs(found)) return absl::OkStatus();
  return refs::RefMismatchError({branch.text(), expected->ToString(), found.ToString()});
}

absl::StatusOr<refs::RefName> ReadBranchName(JsonFields& fields, const std::string& field) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string text, fields.Bytes(field));
  // Git allows no such branches, and a client that names HEAD means another one.
  if (text == "HEAD" || text == "@" || absl::StartsWith(text, "-"))
    return FieldError("invalid branch: expected a name such as main or refs/heads/main", field);
  return refs::RefName::Parse(absl::StartsWith(text, "refs/") ? text : "refs/heads/" + text);
}

absl::Status ReadBranchWrite(JsonFields& fields, BranchWrite* write) {
  if (fields.Has("expected")) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string text, fields.String("expected"));
    const absl::StatusOr<refs::RefValue> value = ParseRefValue(text);
    if (!value.ok() || value->is_symbolic())
      return FieldError("invalid tip: expected a full commit id or 'absent'", "expected");
    write->expected = *value;
  }
  if (!write->message || fields.Has("message")) {
    REPOTXN_ASSIGN_OR_RETURN(write->message, fields.Bytes("message"));
    if (absl::StripAsciiWhitespace(*write->message).empty())
      return FieldError("invalid message: expected some text", "message");
    if (write->message->back() != '\n') *write->message += '\n';
  }
  if (write->author.identity.name.empty() || fields.Has("author"))
    REPOTXN_RETURN_IF_ERROR(ReadPerson(fields, "author", &write->author));
  write->committer = write->author;
  if (fields.Has("committer"))
    REPOTXN_RETURN_IF_ERROR(ReadPerson(fields, "committer", &write->committer));
  return fields.Finish();
}

Reply MoveBranch(const Matched& matched, const BranchWrite& write, int64_t bytes, TipMaker make,
                 int committed_status) {
  const auto body = [&](JointWrite& joint, Json& details) -> absl::Status {
    txn::Transaction& transaction = *joint.transaction;
    REPOTXN_ASSIGN_OR_RETURN(const ShownContent shown, ShownContent::Open(matched, transaction));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId tip,
                             joint.pushes->Admit(transaction, shown.id(), write.branch,
                                                 bytes + std::ssize(*write.message)));
    REPOTXN_RETURN_IF_ERROR(write.CheckExpected(tip));
    const absl::StatusOr<ObjectId> made = make(shown, tip, joint.time, details);
    REPOTXN_RETURN_IF_ERROR(WithSizeCode(made.status()));
    if (*made != tip) {
      joint.with_changed_refs.insert(shown.id());
      REPOTXN_RETURN_IF_ERROR(
          joint.pushes->Move(transaction, shown.id(), {tip, *made, write.branch.text()}));
    }
    details.update({{"commit", made->ToHex()}, {"old", refs::RefValue::Object(tip).ToString()}});
    return absl::OkStatus();
  };
  Reply reply = CommitWithPushes(matched, body, committed_status);
  // The outcome stands even if the repository has been deleted since.
  if (reply.body.contains("lsn") && !reply.body.contains("commit"))
    reply.body.update(LoggedTips(matched, write.branch, reply.body).value_or(Json::object()));
  return reply;
}

}  // namespace repotxn::admin
