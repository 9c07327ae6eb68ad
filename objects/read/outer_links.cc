#include "objects/read/outer_links.h"

#include <cstddef>
#include <cstdint>
#include <utility>

#include "objects/format/git_path.h"
#include "objects/format/raw_tree_entry.h"
#include "objects/read/object_links.h"
#include "objects/read/object_reader.h"
#include "objects/read/pack_table.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

constexpr size_t kOuterLinksCacheBytes = 64 << 20;

absl::Status UnlessUnreadable(const absl::Status& status) {
  return IsUnreadable(status) ? absl::OkStatus() : status;
}

// Leaves out the links to objects of `pack`, unless that is null.
absl::Status VisitLinksOutside(const PackTable* pack, const ObjectId& oid, ObjectType type,
                               absl::string_view content, OuterLinkVisitor visit) {
  const auto is_inside = [pack](absl::string_view id) { return pack != nullptr && pack->Find(id); };
  if (type == ObjectType::kTree) {
    // A history has hundreds of entries for each tree, so they are not copied into a list.
    for (RawTreeEntry entry; ParseRawTreeEntry(content, oid.format(), &entry);
         content.remove_prefix(entry.bytes.size())) {
      if (entry.is_gitlink() || is_inside(entry.id)) continue;
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId to, ObjectId::FromBytes(entry.id));
      REPOTXN_RETURN_IF_ERROR(visit({oid, to}));
    }
    return absl::OkStatus();
  }
  const auto links = ParseTypedLinks(type, content, oid.format());
  if (!links.ok()) return UnlessUnreadable(links.status());
  for (const ObjectLink& link : *links) {
    const bool is_parent = type == ObjectType::kCommit && link.type == ObjectType::kCommit;
    if (!is_inside(link.oid.bytes())) REPOTXN_RETURN_IF_ERROR(visit({oid, link.oid, is_parent}));
  }
  return absl::OkStatus();
}

}  // namespace

bool IsUnreadable(const absl::Status& status) {
  return absl::IsDataLoss(status) || absl::IsNotFound(status) || absl::IsOutOfRange(status) ||
         absl::IsUnimplemented(status);
}

absl::Status VisitOuterLinks(storage::FileSystem& fs, const storage::StorePath& directory,
                             const std::string& name, ObjectFormat format,
                             const storage::WaitLimit& limit, OuterLinkVisitor visit) {
  const auto opened = PackTable::Open(fs, directory, {name}, format, limit.cancellation);
  if (!opened.ok()) return UnlessUnreadable(opened.status());
  PackTable& pack = **opened;
  // The table's own reader refuses objects that the store accepts.
  pack.CloseFiles();
  auto file = fs.OpenForRead(directory / PackFileName(name, PathKind::kPack));
  if (!file.ok()) return UnlessUnreadable(file.status());
  PackTable::Reader reader(&pack, kOuterLinksCacheBytes);
  reader.AddFile(*std::move(file));
  for (uint32_t object = 0; object < pack.count(); ++object) {
    const ObjectType type = pack.TypeOf(object);
    if (type == ObjectType::kBlob) continue;
    REPOTXN_RETURN_IF_ERROR(limit.Check());
    const auto content = reader.Read(object, kLinkingBytesMax);
    REPOTXN_RETURN_IF_ERROR(
        content.ok() ? VisitLinksOutside(&pack, pack.IdOf(object), type, **content, visit)
                     : UnlessUnreadable(content.status()));
  }
  return absl::OkStatus();
}

absl::Status VisitLooseLinks(storage::FileSystem& fs, const storage::StorePath& objects,
                             const ObjectId& oid, OuterLinkVisitor visit) {
  const storage::StorePath file = objects / LooseObjectName(oid);
  const auto info = LooseObjectInfo(fs, file);
  if (!info.ok() || info->type == ObjectType::kBlob) return UnlessUnreadable(info.status());
  const auto object = ReadLooseObject(fs, file, kLinkingBytesMax);
  if (!object.ok()) return UnlessUnreadable(object.status());
  return VisitLinksOutside(nullptr, oid, object->type, object->content, visit);
}

}  // namespace repotxn::objects
