#include "objects/read/revision.h"

#include "absl/strings/numbers.h"
#include "absl/strings/strip.h"
#include "objects/format/input_errors.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

// Fills a default-constructed `step`. Returns false on a syntax error.
bool TakeRevisionStep(absl::string_view* text, RevisionStep& step) {
  using enum RevisionStep::Kind;
  if (absl::ConsumePrefix(text, "^{}")) return true;
  if (absl::ConsumePrefix(text, "^{")) {
    const size_t close = text->find('}');
    const auto type = ParseObjectType(text->substr(0, close));
    if (close == absl::string_view::npos || !type.ok()) return false;
    text->remove_prefix(close + 1);
    step.type = *type;
    return true;
  }
  step.kind = absl::ConsumePrefix(text, "~") ? kAncestor : kParent;
  if (step.kind == kParent && !absl::ConsumePrefix(text, "^")) return false;
  const absl::string_view digits = text->substr(0, text->find_first_not_of("0123456789"));
  if (!digits.empty() && !absl::SimpleAtoi(digits, &step.count)) return false;
  text->remove_prefix(digits.size());
  return true;
}

// `number` counts from 1.
absl::StatusOr<ObjectId> NthParent(ObjectSource& source, const ObjectId& oid, uint32_t number) {
  REPOTXN_ASSIGN_OR_RETURN(const Commit commit, MustExist(LoadCommitInHistory(source, oid)));
  if (number <= commit.parents.size()) return commit.parents[number - 1];
  return absl::NotFoundError(
      absl::StrCat("commit ", oid.ToHex(), " has no parent number ", number));
}

absl::StatusOr<ObjectId> FollowStep(ObjectSource& source, ObjectId oid, const RevisionStep& step) {
  if (step.kind == RevisionStep::Kind::kPeel) return MustExist(PeelTo(source, oid, step.type));
  REPOTXN_ASSIGN_OR_RETURN(oid, MustExist(PeelTo(source, oid, ObjectType::kCommit)));
  if (step.kind == RevisionStep::Kind::kParent && step.count > 0)
    return NthParent(source, oid, step.count);
  for (uint32_t i = 0; i < step.count; ++i) {
    REPOTXN_ASSIGN_OR_RETURN(oid, NthParent(source, oid, 1));
  }
  return oid;
}

}  // namespace

absl::StatusOr<Revision> ParseRevision(absl::string_view text) {
  Revision revision;
  revision.name = std::string(text.substr(0, text.find_first_of("~^:")));
  if (revision.name.empty())
    return InvalidInput("revision", text, "a ref name or a full object id first");
  absl::string_view rest = text.substr(revision.name.size());
  while (!rest.empty() && rest.front() != ':') {
    if (absl::ConsumePrefix(&rest, "^{object}")) continue;
    if (!TakeRevisionStep(&rest, revision.steps.emplace_back()))
      return InvalidInput("revision", text, "only ~N, ^N, ^{type} or :path after the name");
  }
  if (!rest.empty()) revision.path = std::string(rest.substr(1));
  return revision;
}

std::vector<std::string> RefsNamedBy(const std::string& name) {
  if (name == "@" || name == "HEAD") return {"HEAD"};
  if (name.starts_with("refs/")) return {name};
  return {"refs/" + name, "refs/tags/" + name, "refs/heads/" + name, "refs/remotes/" + name,
          "refs/remotes/" + name + "/HEAD"};
}

absl::StatusOr<ObjectId> FollowRevision(ObjectSource& source, const ObjectId& start,
                                        const Revision& revision) {
  ObjectId oid = start;
  for (const RevisionStep& step : revision.steps) {
    REPOTXN_ASSIGN_OR_RETURN(oid, FollowStep(source, oid, step));
  }
  if (!revision.path) return oid;
  REPOTXN_ASSIGN_OR_RETURN(const TreeEntry entry, FindTreeEntry(source, oid, *revision.path));
  return entry.oid;
}

}  // namespace repotxn::objects
