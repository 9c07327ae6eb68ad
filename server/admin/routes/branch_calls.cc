// Commits and merges that the server makes. Both move a branch as a push would.
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/format/input_errors.h"
#include "objects/read/object_graph.h"
#include "objects/write/tree_editor.h"
#include "protocol/session/staged_pushes.h"
#include "refs/ref_error.h"
#include "server/admin/base/calendar_time.h"
#include "server/admin/base/json_fields.h"
#include "server/admin/routes/routes.h"
#include "server/admin/routes/shown_content.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/ref_history.h"
#include "txn/ref_selection.h"

namespace repotxn::admin {
namespace {

constexpr size_t kCommitChangesMax = 10'000;
// A short request can name millions of directories, and each costs far more than a file.
constexpr int64_t kRequestDirectoriesMax = 100'000;

// An author or committer. Without a time it gets that of the request.
struct Person {
  objects::Identity identity;
  bool has_time = false;

  objects::Identity At(absl::Time now) const {
    return has_time ? identity
                    : objects::Identity{identity.name, identity.email, absl::ToUnixSeconds(now)};
  }
};

// The fields that a commit and a merge have in common.
struct BranchWrite {
  refs::RefName branch;
  std::optional<refs::RefValue> expected = {};
  std::string message = {};
  Person author = {};
  Person committer = {};
};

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

absl::StatusOr<refs::RefName> ReadBranchName(JsonFields& fields, const std::string& field) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string text, fields.Bytes(field));
  // Git allows no such branches, and a client that names HEAD means another one.
  if (text == "HEAD" || text == "@" || absl::StartsWith(text, "-"))
    return FieldError("invalid branch: expected a name such as main or refs/heads/main", field);
  return refs::RefName::Parse(absl::StartsWith(text, "refs/") ? text : "refs/heads/" + text);
}

// A message or author that `*write` has already is a default. Otherwise the field is required.
absl::Status ReadBranchWrite(JsonFields& fields, BranchWrite* write) {
  if (fields.Has("expected")) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string text, fields.String("expected"));
    const absl::StatusOr<refs::RefValue> value = ParseRefValue(text);
    if (!value.ok() || value->is_symbolic())
      return FieldError("invalid tip: expected a full commit id or 'absent'", "expected");
    write->expected = *value;
  }
  if (write->message.empty() || fields.Has("message")) {
    REPOTXN_ASSIGN_OR_RETURN(write->message, fields.Bytes("message"));
  }
  if (absl::StripAsciiWhitespace(write->message).empty())
    return FieldError("invalid message: expected some text", "message");
  if (write->message.back() != '\n') write->message += '\n';
  if (write->author.identity.name.empty() || fields.Has("author"))
    REPOTXN_RETURN_IF_ERROR(ReadPerson(fields, "author", &write->author));
  write->committer = write->author;
  if (fields.Has("committer"))
    REPOTXN_RETURN_IF_ERROR(ReadPerson(fields, "committer", &write->committer));
  return fields.Finish();
}

// Gets the present tip, which is the zero id for a new branch, and returns the new one.
using TipMaker = absl::FunctionRef<absl::StatusOr<ObjectId>(
    const ShownContent& shown, const ObjectId& tip, absl::Time now, Json& details)>;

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

Reply MoveBranch(const Matched& matched, const BranchWrite& write, int64_t bytes, TipMaker make,
                 int committed_status) {
  const auto body = [&](JointWrite& joint, Json& details) -> absl::Status {
    txn::Transaction& transaction = *joint.transaction;
    REPOTXN_ASSIGN_OR_RETURN(const ShownContent shown, ShownContent::Open(matched, transaction));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId tip,
                             joint.pushes->Admit(transaction, shown.id(), write.branch,
                                                 bytes + std::ssize(write.message)));
    const refs::RefValue old = refs::RefValue::Object(tip);
    if (write.expected && !write.expected->SameAs(old)) {
      return refs::RefMismatchError(
          {write.branch.text(), write.expected->ToString(), old.ToString()});
    }
    const absl::StatusOr<ObjectId> made = make(shown, tip, joint.time, details);
    REPOTXN_RETURN_IF_ERROR(WithSizeCode(made.status()));
    if (*made != tip) {
      joint.with_changed_refs.insert(shown.id());
      REPOTXN_RETURN_IF_ERROR(
          joint.pushes->Move(transaction, shown.id(), {tip, *made, write.branch.text()}));
    }
    details.update({{"commit", made->ToHex()}, {"old", old.ToString()}});
    return absl::OkStatus();
  };
  Reply reply = CommitWithPushes(matched, body, committed_status);
  // The outcome stands even if the repository has been deleted since.
  if (reply.body.contains("lsn") && !reply.body.contains("commit"))
    reply.body.update(LoggedTips(matched, write.branch, reply.body).value_or(Json::object()));
  return reply;
}

absl::StatusOr<objects::TreeEdit> ReadTreeEdit(JsonFields& fields) {
  REPOTXN_ASSIGN_OR_RETURN(std::string path, fields.Bytes("path"));
  REPOTXN_ASSIGN_OR_RETURN(const bool is_deletion, fields.BoolOr("delete", false));
  if (is_deletion == fields.Has("content") || (is_deletion && fields.Has("mode")))
    return FieldError("invalid change: expected either content or \"delete\": true", "changes");
  if (is_deletion) return objects::TreeEdit::Remove(std::move(path));
  REPOTXN_ASSIGN_OR_RETURN(std::string content, fields.Bytes("content"));
  REPOTXN_ASSIGN_OR_RETURN(const std::string mode, fields.StringOr("mode", ""));
  const std::map<std::string, std::optional<objects::EntryMode>> modes = {
      {"", std::nullopt},
      {"100644", objects::EntryMode::kFile},
      {"100755", objects::EntryMode::kExecutable},
      {"120000", objects::EntryMode::kSymlink}};
  if (!modes.contains(mode))
    return FieldError("invalid mode: expected 100644, 100755 or 120000", "mode");
  return objects::TreeEdit::Put(std::move(path), std::move(content), modes.at(mode));
}

// An editor that saves what `raw` gave it must not silently turn a link or submodule into a file.
absl::Status CheckKindsAreKept(txn::RepositoryObjects& git, const ObjectId& parent,
                               const std::vector<objects::TreeEdit>& edits) {
  std::map<std::string, std::set<std::string>> names_by_directory;
  for (const objects::TreeEdit& edit : edits) {
    if (edit.kind != objects::TreeEdit::Kind::kPut || edit.mode) continue;
    const size_t name_at = edit.path.rfind('/') + 1;
    names_by_directory[edit.path.substr(0, name_at)].insert(edit.path.substr(name_at));
  }
  for (const auto& [directory, names] : names_by_directory) {
    const absl::StatusOr<objects::TreeEntry> tree = git.FindPath(parent, directory);
    // EditTree() has read the same trees, so this is a directory that the commit creates.
    if (!tree.ok() || tree->mode != objects::EntryMode::kDirectory) continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, git.ReadTree(tree->oid));
    for (const objects::TreeEntry& entry : entries) {
      const bool is_link = entry.mode == objects::EntryMode::kSymlink;
      if ((is_link || entry.mode == objects::EntryMode::kSubmodule) && names.contains(entry.name)) {
        return absl::FailedPreconditionError(absl::StrCat(
            objects::QuoteInput(directory + entry.name), " is a ",
            is_link ? "symbolic link" : "submodule", ": expected a `mode` to replace it"));
      }
    }
  }
  return absl::OkStatus();
}

// The parent of a new branch's first commit, or no id.
absl::StatusOr<ObjectId> StartOfBranch(const ShownContent& shown, const BranchWrite& write,
                                       const std::optional<std::string>& start) {
  if (start) return shown.ResolveCommit(*start);
  if (write.expected) return ObjectId();
  // A mistyped name must not silently begin an unrelated history.
  REPOTXN_ASSIGN_OR_RETURN(const txn::RefSelection branches,
                           txn::SelectRefs(shown.transaction(), shown.id(), {"refs/heads/"}));
  if (branches.refs.empty()) return ObjectId();
  return absl::NotFoundError(absl::StrCat(
      write.branch.text(),
      " does not exist: give a `start` to create it, or expect 'absent' to begin a new history"));
}

// The commits of a batch share the limit.
absl::Status AdmitDirectories(const Matched& matched, const std::vector<objects::TreeEdit>& edits) {
  int64_t directories = objects::CountEditedDirectories(edits);
  if (matched.joint != nullptr) directories = matched.joint->edited_directories += directories;
  if (directories <= kRequestDirectoriesMax) return absl::OkStatus();
  return absl::ResourceExhaustedError(
      absl::StrCat("the changes touch too many directories: expected at most ",
                   kRequestDirectoriesMax, " in one request; split it, or push with Git"));
}

absl::StatusOr<Reply> CommitFiles(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(matched.call.body));
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefName branch, ReadBranchName(fields, "branch"));
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<std::string> start, fields.OptionalString("start"));
  REPOTXN_ASSIGN_OR_RETURN(std::vector<JsonFields> changes, fields.Objects("changes"));
  BranchWrite write{branch};
  REPOTXN_RETURN_IF_ERROR(ReadBranchWrite(fields, &write));
  if (changes.empty()) return FieldError("invalid field: expected at least one change", "changes");
  if (changes.size() > kCommitChangesMax) {
    return absl::ResourceExhaustedError(
        absl::StrCat("too many changes: expected at most ", kCommitChangesMax));
  }
  std::vector<objects::TreeEdit> edits;
  int64_t bytes = 0;
  for (JsonFields& change : changes) {
    REPOTXN_ASSIGN_OR_RETURN(edits.emplace_back(), ReadTreeEdit(change));
    REPOTXN_RETURN_IF_ERROR(change.Finish());
    bytes += std::ssize(edits.back().path) + std::ssize(edits.back().content);
  }
  REPOTXN_RETURN_IF_ERROR(AdmitDirectories(matched, edits));
  const auto make = [&](const ShownContent& shown, const ObjectId& tip, absl::Time now,
                        Json&) -> absl::StatusOr<ObjectId> {
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId parent,
                             tip.IsZero() ? StartOfBranch(shown, write, start) : tip);
    objects::Commit commit = {.author = write.author.At(now),
                              .committer = write.committer.At(now),
                              .message = write.message};
    if (!parent.empty()) commit.parents = {parent};
    REPOTXN_ASSIGN_OR_RETURN(commit.tree, shown.git().EditTree(parent, edits));
    if (!parent.empty()) REPOTXN_RETURN_IF_ERROR(CheckKindsAreKept(shown.git(), parent, edits));
    return shown.git().WriteCommit(commit);
  };
  return MoveBranch(matched, write, bytes, make, 201);
}

absl::Status CheckMerged(const txn::MergeResult& merge, Json& details) {
  if (merge.succeeded()) return absl::OkStatus();
  if (merge.outcome == txn::MergeOutcome::kUnrelated)
    return absl::FailedPreconditionError("cannot merge: the histories have no common commit");
  if (merge.outcome == txn::MergeOutcome::kNotFastForward)
    return absl::FailedPreconditionError("cannot fast-forward: the branch has commits of its own");
  REPOTXN_DCHECK(merge.outcome == txn::MergeOutcome::kConflict);
  SetBytesList(details, "conflicts", merge.conflicts);
  return absl::FailedPreconditionError("cannot merge: the content conflicts");
}

absl::StatusOr<Reply> MergeBranches(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(matched.call.body));
  REPOTXN_ASSIGN_OR_RETURN(const std::string from, fields.Bytes("from"));
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefName into, ReadBranchName(fields, "into"));
  REPOTXN_ASSIGN_OR_RETURN(const std::string method, fields.StringOr("method", "merge"));
  const std::map<std::string, txn::MergeMethod> methods = {
      {"merge", txn::MergeMethod::kMergeCommit},
      {"squash", txn::MergeMethod::kSquash},
      {"fast-forward", txn::MergeMethod::kFastForwardOnly}};
  if (!methods.contains(method))
    return FieldError("invalid method: expected merge, squash or fast-forward", "method");
  const std::string& actor = matched.call.actor;
  BranchWrite write = {.branch = into,
                       .message = absl::StrCat("Merge ", from, " into ",
                                               absl::StripPrefix(into.text(), "refs/heads/")),
                       .author = {{actor.empty() ? "repotxn" : actor, "noreply@repotxn.invalid"}}};
  REPOTXN_RETURN_IF_ERROR(ReadBranchWrite(fields, &write));
  const auto make = [&](const ShownContent& shown, const ObjectId& tip, absl::Time now,
                        Json& details) -> absl::StatusOr<ObjectId> {
    if (tip.IsZero()) return absl::NotFoundError(absl::StrCat(into.text(), " does not exist"));
    // Merge() would peel a tag, and the result would then replace it.
    REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectInfo ours, shown.git().Info(tip));
    REPOTXN_RETURN_IF_ERROR(objects::CheckObjectType(tip, ours.type, objects::ObjectType::kCommit));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId theirs, shown.ResolveCommit(from));
    REPOTXN_ASSIGN_OR_RETURN(const txn::MergeResult merge,
                             txn::Merge(shown.transaction(), shown.id(), tip, theirs,
                                        {methods.at(method), write.message, write.author.At(now),
                                         write.committer.At(now)}));
    REPOTXN_RETURN_IF_ERROR(CheckMerged(merge, details));
    return merge.commit;
  };
  return MoveBranch(matched, write, /*bytes=*/0, make, 200);
}

}  // namespace

std::vector<RouteRule> BranchRoutes() {
  using enum Right;
  using enum PrefixRule;
  const RouteTraits push = {.takes_body = true, .is_content = true};
  return {
      {"POST", "repositories/-/commits", CommitFiles, kPush, kOwner, InBatch(push)},
      {"POST", "repositories/-/merge", MergeBranches, kPush, kOwner, InBatch(push)},
  };
}

}  // namespace repotxn::admin
