#include "objects/read/outer_links.h"

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "objects/format/raw_tree_entry.h"
#include "objects/read/object_cache.h"
#include "objects/read/object_links.h"
#include "storage/base/big_endian.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

constexpr int64_t kLinkScanCacheBytes = 64 << 20;
constexpr size_t kLinkScanSlotsMax = 1 << 16;

// Shows the links of one object after another.
class OuterLinkScan {
 public:
  // Links to the objects of `inside` are left out, unless that is null.
  OuterLinkScan(const PackIndex* inside, OnUnreadable unreadable, OuterLinkVisitor visit)
      : inside_(inside),
        unreadable_(unreadable),
        visit_(visit),
        recent_(std::min(std::bit_ceil(static_cast<size_t>(inside ? inside->count() : 0) * 8),
                         kLinkScanSlotsMax)) {}

  absl::Status Tolerate(const absl::Status& status) const {
    return unreadable_ == OnUnreadable::kSkip && IsUnreadable(status) ? absl::OkStatus() : status;
  }

  absl::Status Show(const ObjectId& oid, const ObjectContent& object) {
    if (object.type == ObjectType::kTree) return ShowTree(oid, object.content);
    const auto links = ParseTypedLinks(object.type, object.content, oid.format());
    if (!links.ok()) return Tolerate(links.status());
    for (const ObjectLink& link : *links) {
      const bool is_parent = object.type == ObjectType::kCommit && link.type == ObjectType::kCommit;
      REPOTXN_RETURN_IF_ERROR(ShowIfOuter({oid, link.oid, is_parent}));
    }
    return absl::OkStatus();
  }

 private:
  // A history has hundreds of entries for each tree, and nearly all repeat those of the last
  // version. They are therefore dropped before anything is copied or searched.
  absl::Status ShowTree(const ObjectId& oid, absl::string_view content) {
    for (RawTreeEntry entry; !content.empty(); content.remove_prefix(entry.bytes.size())) {
      if (!ParseRawTreeEntry(content, oid.format(), &entry))
        return Tolerate(absl::DataLossError("tree is malformed"));
      ObjectId& slot = recent_[LoadBigEndian32(entry.id.data()) & (recent_.size() - 1)];
      if (entry.is_gitlink() || slot.bytes() == entry.id) continue;
      REPOTXN_ASSIGN_OR_RETURN(slot, ObjectId::FromBytes(entry.id));
      REPOTXN_RETURN_IF_ERROR(ShowIfOuter({oid, slot}));
    }
    return absl::OkStatus();
  }

  absl::Status ShowIfOuter(const OuterLink& link) {
    if (inside_ == nullptr) return visit_(link);
    const absl::StatusOr<std::optional<int64_t>> offset = inside_->Find(link.to);
    if (!offset.ok()) return Tolerate(offset.status());
    return offset->has_value() ? absl::OkStatus() : visit_(link);
  }

  const PackIndex* const inside_;
  const OnUnreadable unreadable_;
  const OuterLinkVisitor visit_;
  std::vector<ObjectId> recent_;  // By their first bytes. The size is a power of two.
};

// Returns nothing for a blob.
absl::StatusOr<std::optional<ObjectContent>> ReadUnlessBlob(const Pack& pack, ObjectCache& cache,
                                                            int64_t offset) {
  REPOTXN_ASSIGN_OR_RETURN(const ObjectInfo info, pack.InfoThrough(&cache, offset));
  if (info.type == ObjectType::kBlob) return std::nullopt;
  return pack.ReadAndKeep(cache, offset, kLinkingBytesMax);
}

}  // namespace

bool IsUnreadable(const absl::Status& status) {
  return absl::IsDataLoss(status) || absl::IsNotFound(status) || absl::IsOutOfRange(status) ||
         absl::IsUnimplemented(status);
}

absl::Status VisitOuterLinks(const Pack& pack, OnUnreadable unreadable,
                             const storage::WaitLimit& limit, OuterLinkVisitor visit) {
  const PackIndex& index = pack.index();
  OuterLinkScan scan(&index, unreadable, visit);
  // In the order of the file, the base of a delta has mostly just been read.
  std::vector<std::pair<int64_t, int64_t>> rows;
  rows.reserve(static_cast<size_t>(index.count()));
  for (int64_t row = 0; row < index.count(); ++row) {
    const absl::StatusOr<int64_t> offset = index.OffsetAt(row);
    REPOTXN_RETURN_IF_ERROR(scan.Tolerate(offset.status()));
    if (offset.ok()) rows.emplace_back(*offset, row);
  }
  std::sort(rows.begin(), rows.end());
  ObjectCache cache(kLinkScanCacheBytes);
  for (const auto& [offset, row] : rows) {
    REPOTXN_RETURN_IF_ERROR(limit.Check());
    const auto object = ReadUnlessBlob(pack, cache, offset);
    REPOTXN_RETURN_IF_ERROR(scan.Tolerate(object.status()));
    if (!object.ok() || !object->has_value()) continue;
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId oid, index.IdAt(row));
    REPOTXN_RETURN_IF_ERROR(scan.Show(oid, **object));
  }
  return absl::OkStatus();
}

absl::Status VisitLooseLinks(storage::FileSystem& fs, const storage::StorePath& objects,
                             const ObjectId& oid, OuterLinkVisitor visit) {
  OuterLinkScan scan(nullptr, OnUnreadable::kSkip, visit);
  const storage::StorePath file = objects / LooseObjectName(oid);
  const auto info = LooseObjectInfo(fs, file);
  if (!info.ok() || info->type == ObjectType::kBlob) return scan.Tolerate(info.status());
  const auto object = ReadLooseObject(fs, file, kLinkingBytesMax);
  return object.ok() ? scan.Show(oid, *object) : scan.Tolerate(object.status());
}

}  // namespace repotxn::objects
