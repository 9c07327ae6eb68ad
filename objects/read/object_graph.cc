#include "objects/read/object_graph.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "objects/error_detail.h"
#include "objects/format/input_errors.h"
#include "objects/format/raw_commit.h"
#include "objects/format/tree_search.h"
#include "objects/read/object_lookup.h"
#include "objects/read/object_reader.h"
#include "storage/status_macros.h"

namespace repotxn::objects {

absl::StatusOr<CommitHeader> ObjectSource::ReadHeader(const ObjectId& commit) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string content,
                           LoadContent(*this, commit, ObjectType::kCommit));
  RawCommit raw;
  CommitHeader header;
  const absl::Status parsed = ParseRawCommit(
      content, format(), &raw, [&](const ObjectId& parent) { header.parents.push_back(parent); });
  if (!parsed.ok()) return WithDetail(parsed, "oid", commit.ToHex());
  header.tree = raw.tree;
  header.time = raw.WalkTime();
  return header;
}

absl::StatusOr<CachedObject> ShareTree(ObjectSource& source, const ObjectId& oid) {
  if (auto cached = source.Peek(oid); cached && cached->type == ObjectType::kTree)
    return *std::move(cached);
  REPOTXN_ASSIGN_OR_RETURN(std::string content, LoadContent(source, oid, ObjectType::kTree));
  return CachedObject{ObjectType::kTree, ShareBytes(std::move(content))};
}

absl::StatusOr<std::optional<TreeEntry>> LoadEntryOf(ObjectSource& source, const ObjectId& tree,
                                                     absl::string_view name) {
  REPOTXN_ASSIGN_OR_RETURN(const CachedObject object, ShareTree(source, tree));
  const auto searched = SearchTree(*object.content, source.format(), object.entries.get(), name);
  if (!searched.ok()) return WithDetail(searched.status(), "oid", tree.ToHex());
  const std::optional<RawTreeEntry>& entry = *searched;
  if (!entry) return std::nullopt;
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId oid, ObjectId::FromBytes(entry->id));
  return TreeEntry{std::string(name), static_cast<EntryMode>(entry->standard_mode()), oid};
}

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

absl::StatusOr<SharedBytes> ShareContent(ObjectSource& source, const ObjectId& oid,
                                         ObjectType type) {
  if (auto cached = source.Peek(oid); cached && cached->type == type)
    return std::move(cached->content);
  REPOTXN_ASSIGN_OR_RETURN(std::string content, LoadContent(source, oid, type));
  return ShareBytes(std::move(content));
}

absl::StatusOr<std::vector<TreeEntry>> LoadTree(ObjectSource& source, const ObjectId& oid) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string content, LoadContent(source, oid, ObjectType::kTree));
  auto entries = ParseTree(content, source.format());
  if (!entries.ok()) return WithDetail(entries.status(), "oid", oid.ToHex());
  return entries;
}

absl::StatusOr<Commit> LoadCommitInHistory(ObjectSource& source, const ObjectId& oid) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string content,
                           LoadContent(source, oid, ObjectType::kCommit));
  auto commit = ParseCommit(content, source.format());
  if (!commit.ok()) return WithDetail(commit.status(), "oid", oid.ToHex());
  REPOTXN_ASSIGN_OR_RETURN(const bool is_shallow, source.IsShallow(oid));
  if (is_shallow) commit->parents.clear();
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
      REPOTXN_ASSIGN_OR_RETURN(const CommitHeader header, source.ReadHeader(current));
      return header.tree;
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
    REPOTXN_ASSIGN_OR_RETURN(auto found, MustExist(LoadEntryOf(source, entry.oid, name)));
    if (!found) return not_found();
    entry = std::move(*found);
  }
  if (path.back() == '/' && entry.mode != EntryMode::kDirectory) return not_found();
  return entry;
}

}  // namespace repotxn::objects
