// Commits that the server makes on a branch from a list of changes.
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "objects/write/tree_editor.h"
#include "server/admin/routes/branch_write.h"
#include "server/admin/routes/routes.h"
#include "storage/status_macros.h"
#include "txn/ref_selection.h"

namespace repotxn::admin {
namespace {

using objects::EntryMode;
using objects::TreeEdit;

constexpr size_t kCommitChangesMax = 10'000;
// A short request can name millions of directories, and each costs far more than a file.
constexpr int64_t kRequestDirectoriesMax = 100'000;

absl::StatusOr<std::string> ReadContentOfChange(JsonFields& fields) {
  if (!fields.Has("content_base64")) return fields.Bytes("content");
  REPOTXN_ASSIGN_OR_RETURN(const std::string text, fields.String("content_base64"));
  std::string content;
  if (absl::Base64Unescape(text, &content)) return content;
  return FieldError("invalid field: expected base64, with + and / as its last digits",
                    "content_base64");
}

absl::StatusOr<TreeEdit> ReadTreeEdit(JsonFields& fields) {
  REPOTXN_ASSIGN_OR_RETURN(std::string path, fields.Bytes("path"));
  REPOTXN_ASSIGN_OR_RETURN(const bool is_deletion, fields.BoolOr("delete", false));
  const int contents = fields.Has("content") + fields.Has("content_base64");
  const bool sets_only_mode = contents == 0 && fields.Has("mode") && !fields.Has("submodule");
  if (contents + sets_only_mode + is_deletion + fields.Has("from") + fields.Has("submodule") != 1) {
    return FieldError(
        "invalid change: expected either content or \"delete\": true, or else only one of from, "
        "mode and submodule",
        "changes");
  }
  if (is_deletion) return TreeEdit::Remove(std::move(path));
  if (fields.Has("from")) {
    REPOTXN_ASSIGN_OR_RETURN(std::string from, fields.Bytes("from"));
    return TreeEdit::Move(std::move(from), std::move(path));
  }
  if (fields.Has("submodule")) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string hex, fields.String("submodule"));
    const absl::StatusOr<ObjectId> commit = ObjectId::FromHex(absl::AsciiStrToLower(hex));
    if (!commit.ok()) return FieldError("invalid commit: expected a full id", "submodule");
    REPOTXN_ASSIGN_OR_RETURN(const std::string mode, fields.StringOr("mode", "160000"));
    if (mode != "160000") return FieldError("invalid mode of a submodule: expected 160000", "mode");
    return TreeEdit::Set(std::move(path), *commit, EntryMode::kSubmodule);
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::string mode, fields.StringOr("mode", ""));
  const std::map<std::string, std::optional<EntryMode>> modes = {{"", std::nullopt},
                                                                 {"100644", EntryMode::kFile},
                                                                 {"100755", EntryMode::kExecutable},
                                                                 {"120000", EntryMode::kSymlink}};
  if (!modes.contains(mode) || (sets_only_mode && mode.empty()))
    return FieldError("invalid mode: expected 100644, 100755 or 120000", "mode");
  if (sets_only_mode) return TreeEdit::SetMode(std::move(path), *modes.at(mode));
  REPOTXN_ASSIGN_OR_RETURN(std::string content, ReadContentOfChange(fields));
  TreeEdit edit = TreeEdit::Put(std::move(path), std::move(content), modes.at(mode));
  // An editor that saves what `raw` gave it must not silently turn a link or submodule into a file.
  edit.keeps_kind = true;
  return edit;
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
                              .message = *write.message};
    if (!parent.empty()) commit.parents = {parent};
    REPOTXN_ASSIGN_OR_RETURN(commit.tree, shown.git().EditTree(parent, edits));
    return shown.git().WriteCommit(commit);
  };
  return MoveBranch(matched, write, bytes, make, 201);
}

}  // namespace

std::vector<RouteRule> BranchRoutes() {
  const RouteTraits push = {.takes_body = true, .is_content = true};
  return {{"POST", "repositories/-/commits", CommitFiles, Right::kPush, PrefixRule::kOwner,
           InBatch(push)}};
}

}  // namespace repotxn::admin
