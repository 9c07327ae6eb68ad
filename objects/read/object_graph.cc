#include "objects/read/object_graph.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "objects/error_detail.h"
#include "objects/format/input_errors.h"
#include "objects/read/object_lookup.h"
#include "objects/read/object_reader.h"
#include "storage/status_macros.h"

namespace repotxn::objects {

absl::Status CheckObjectType(const ObjectId& oid, ObjectType found, ObjectType expected) {
  if (found == expected) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat("object ", oid.ToHex(), " is a ",
                                                    ObjectTypeName(found), ": expected a ",
                                                    ObjectTypeName(expected)));
}

absl::StatusOr<std::string> LoadContent(ObjectSource& source, const ObjectId& oid,
                                        ObjectType type) {
  REPOTXN_ASSIGN_OR_RETURN(ObjectContent object, source.Read(oid));
  REPOTXN_RETURN_IF_ERROR(CheckObjectType(oid, object.type, type));
  return std::move(object.content);
}

absl::StatusOr<Commit> LoadCommit(ObjectSource& source, const ObjectId& oid) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string content,
                           LoadContent(source, oid, ObjectType::kCommit));
  auto commit = ParseCommit(content, source.format());
  if (!commit.ok()) return WithDetail(commit.status(), "oid", oid.ToHex());
  return commit;
}

absl::StatusOr<std::vector<TreeEntry>> LoadTree(ObjectSource& source, const ObjectId& oid) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string content, LoadContent(source, oid, ObjectType::kTree));
  auto entries = ParseTree(content, source.format());
  if (!entries.ok()) return WithDetail(entries.status(), "oid", oid.ToHex());
  return entries;
}

absl::StatusOr<Commit> LoadCommitInHistory(ObjectSource& source, const ObjectId& oid) {
  REPOTXN_ASSIGN_OR_RETURN(Commit commit, LoadCommit(source, oid));
  REPOTXN_ASSIGN_OR_RETURN(const bool is_shallow, source.IsShallow(oid));
  if (is_shallow) commit.parents.clear();
  return commit;
}

absl::StatusOr<ObjectId> PeelTo(ObjectSource& source, const ObjectId& oid,
                                std::optional<ObjectType> type) {
  ObjectId current = oid;
  REPOTXN_ASSIGN_OR_RETURN(ObjectInfo info, source.Info(current));
  for (int tags = 0; type ? info.type != *type : info.type == ObjectType::kTag; ++tags) {
    if (info.type == ObjectType::kTag) {
      if (tags >= kTagChainMax) {
        return absl::ResourceExhaustedError(absl::StrCat(
            "cannot peel ", oid.ToHex(), ": expected at most ", kTagChainMax, " nested tags"));
      }
      REPOTXN_ASSIGN_OR_RETURN(const ObjectContent tag, source.Read(current));
      REPOTXN_ASSIGN_OR_RETURN(const TagTarget target,
                               ParseTagTarget(tag.content, source.format()));
      current = target.oid;
      REPOTXN_ASSIGN_OR_RETURN(info, MustExist(source.Info(current)));
    } else if (info.type == ObjectType::kCommit && type == ObjectType::kTree) {
      REPOTXN_ASSIGN_OR_RETURN(const Commit commit, LoadCommit(source, current));
      return commit.tree;
    } else {
      return CheckObjectType(current, info.type, *type);
    }
  }
  return current;
}

absl::StatusOr<std::vector<absl::string_view>> SplitTreePath(absl::string_view path) {
  std::vector<absl::string_view> names = absl::StrSplit(path, '/');
  for (const absl::string_view name : names) {
    if (name.empty() || name == "." || name == ".." || absl::StrContains(name, '\0'))
      return InvalidInput("path", path, "names joined by single slashes, without ., .. or NUL");
  }
  return names;
}

absl::StatusOr<TreeEntry> FindTreeEntry(ObjectSource& source, const ObjectId& root,
                                        absl::string_view path) {
  TreeEntry entry{"", EntryMode::kDirectory};
  REPOTXN_ASSIGN_OR_RETURN(entry.oid, PeelTo(source, root, ObjectType::kTree));
  if (path.empty()) return entry;
  const auto not_found = [&] {
    return absl::NotFoundError(
        absl::StrCat("path ", QuoteInput(path), " does not exist in ", root.ToHex()));
  };
  REPOTXN_ASSIGN_OR_RETURN(const auto names, SplitTreePath(absl::StripSuffix(path, "/")));
  for (const absl::string_view name : names) {
    if (entry.mode != EntryMode::kDirectory) return not_found();
    REPOTXN_ASSIGN_OR_RETURN(auto entries, MustExist(LoadTree(source, entry.oid)));
    const auto found =
        absl::c_find_if(entries, [name](const TreeEntry& each) { return each.name == name; });
    if (found == entries.end()) return not_found();
    entry = std::move(*found);
  }
  if (path.back() == '/' && entry.mode != EntryMode::kDirectory) return not_found();
  return entry;
}

}  // namespace repotxn::objects
