#include "objects/write/object_batch.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "objects/error_detail.h"
#include "objects/format/object_hash.h"
#include "objects/read/object_links.h"
#include "objects/read/tree_depth.h"
#include "objects/write/object_rules.h"
#include "objects/write/special_files.h"
#include "storage/status_macros.h"

namespace repotxn::objects {

absl::Status CheckBatchBytes(int64_t bytes) {
  if (bytes <= kBatchBytesMax) return absl::OkStatus();
  return absl::OutOfRangeError(absl::StrCat("too much new content in one call: expected at most ",
                                            kBatchBytesMax, " bytes"));
}

absl::StatusOr<ObjectInfo> ObjectBatch::Info(const ObjectId& oid) {
  if (const ObjectContent* object = objects_.Find(oid))
    return ObjectInfo{object->type, std::ssize(object->content)};
  return repository_->Info(oid);
}

absl::StatusOr<ObjectContent> ObjectBatch::Read(const ObjectId& oid) {
  if (const ObjectContent* object = objects_.Find(oid)) return *object;
  return repository_->Read(oid);
}

absl::StatusOr<ObjectId> ObjectBatch::Add(ObjectType type, absl::string_view content) {
  REPOTXN_RETURN_IF_ERROR(CheckNewObject(type, content, format()));
  if (type == ObjectType::kTree) {
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, ParseTree(content, format()));
    REPOTXN_RETURN_IF_ERROR(CheckTargets(entries));
  } else {
    REPOTXN_ASSIGN_OR_RETURN(const auto links, ParseTypedLinks(type, content, format()));
    for (const ObjectLink& link : links) REPOTXN_RETURN_IF_ERROR(CheckLink(link.oid, link.type));
    // The depth is checked with the commit or tag, since a parent shows what need not be walked.
    if (!links.empty() && links[0].type == ObjectType::kTree) {
      TreeDepthCheck depth(format(), [this](const ObjectId& oid) -> absl::StatusOr<std::string> {
        REPOTXN_ASSIGN_OR_RETURN(ObjectContent object, Read(oid));
        return std::move(object.content);
      });
      REPOTXN_RETURN_IF_ERROR(
          depth.Check(links[0].oid, links.size() > 1 ? links[1].oid : ObjectId()));
    }
  }
  return Insert(type, content);
}

absl::StatusOr<ObjectId> ObjectBatch::AddEditedTree(std::vector<TreeEntry> entries,
                                                    absl::Span<const TreeEntry> changed) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string content, FormatTree(std::move(entries), format()));
  REPOTXN_RETURN_IF_ERROR(CheckNewObject(ObjectType::kTree, content, format()));
  REPOTXN_RETURN_IF_ERROR(CheckTargets(changed));
  return Insert(ObjectType::kTree, content);
}

absl::Status ObjectBatch::CheckLink(const ObjectId& link, ObjectType type) {
  // Git reads the empty tree without a stored copy, but fsck reports it as missing.
  if (link == EmptyTree(format())) objects_.Add(link, {ObjectType::kTree, ""});
  const auto info = Info(link);
  if (info.ok()) return CheckObjectType(link, info->type, type);
  if (!absl::IsNotFound(info.status())) return info.status();
  const std::string message =
      absl::StrCat(ObjectTypeName(type), " ", link.ToHex(),
                   " is missing: expected it in the repository or this transaction");
  return WithDetail(absl::FailedPreconditionError(message), "oid", link.ToHex());
}

absl::Status ObjectBatch::CheckTargets(absl::Span<const TreeEntry> entries) {
  for (const TreeEntry& entry : entries) {
    if (entry.mode == EntryMode::kSubmodule) continue;
    const bool is_tree = entry.mode == EntryMode::kDirectory;
    REPOTXN_RETURN_IF_ERROR(CheckLink(entry.oid, is_tree ? ObjectType::kTree : ObjectType::kBlob));
    if (is_tree || entry.mode == EntryMode::kSymlink) continue;
    if (IsDotGitmodules(entry.name)) {
      REPOTXN_ASSIGN_OR_RETURN(const ObjectContent blob, Read(entry.oid));
      REPOTXN_RETURN_IF_ERROR(CheckGitmodules(blob.content));
    }
    if (IsDotGitattributes(entry.name)) {
      REPOTXN_ASSIGN_OR_RETURN(const ObjectContent blob, Read(entry.oid));
      REPOTXN_RETURN_IF_ERROR(CheckGitattributes(blob.content));
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<ObjectId> ObjectBatch::Insert(ObjectType type, absl::string_view content) {
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId oid, HashObject(format(), type, content));
  if (watch_) REPOTXN_RETURN_IF_ERROR(watch_(oid, type));
  if (objects_.Find(oid) != nullptr) return oid;
  REPOTXN_RETURN_IF_ERROR(CheckBatchBytes(objects_.memory_bytes() + std::ssize(content)));
  objects_.Add(oid, {type, std::string(content)});
  return oid;
}

}  // namespace repotxn::objects
