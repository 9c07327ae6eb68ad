#include "refs/ref_image.h"

#include <algorithm>

#include "refs/ref_walk.h"
#include "storage/base/errno_status.h"
#include "storage/status_macros.h"

namespace repotxn::refs {

absl::StatusOr<RefValue> RefImage::Read(const std::string& name) const {
  const auto fault = faults_.find(name);
  if (fault != faults_.end()) return fault->second;
  return Find(name);
}

RefValue RefImage::Find(const std::string& name) const {
  const auto single = singles_->find(name);
  return single != singles_->end() ? single->second : FindInBulk(name);
}

void RefImage::Walk(absl::string_view prefix, absl::string_view from, Visitor visit) const {
  const absl::string_view start = std::max(prefix, from);
  const auto walk_bulk = [&](Visitor each) { WalkBulk(start, each); };
  WalkOverlaid(prefix, singles_->lower_bound(std::string(start)), singles_->end(), kViewOfPair,
               walk_bulk, visit);
}

RefDigest RefImage::Digest(bool trusts_summary) const {
  const std::optional<BulkSummary> known = trusts_summary ? summary() : std::nullopt;
  RefDigest digest = known ? known->digest : DigestBulk();
  for (const auto& [name, value] : *singles_) digest.Replace(name, FindInBulk(name), value);
  for (const auto& [name, fault] : faults_) digest.Replace(name, Find(name), RefValue());
  return digest;
}

RefDigest RefImage::DigestBulk() const {
  RefDigest digest;
  WalkBulk("", [&digest](absl::string_view name, const RefValue& value) {
    if (!value.is_absent()) digest.AddObject(name, value.oid().bytes());
    return true;
  });
  return digest;
}

absl::StatusOr<std::string> RefImage::FindChangedFile(storage::FileSystem& /*fs*/,
                                                      const storage::StorePath& /*repository*/,
                                                      int64_t /*bytes_max*/) const {
  return "HEAD";  // An image that cannot tell has to be loaded again.
}

absl::StatusOr<bool> RefImage::HasContent(storage::FileSystem& fs, const storage::StorePath& path,
                                          absl::string_view content, int64_t bytes_max) {
  const absl::StatusOr<storage::FileInfo> info = fs.Stat(path);
  if (storage::HasVanished(info.status())) return content.empty();
  REPOTXN_RETURN_IF_ERROR(info.status());
  if (info->kind != storage::FileKind::kRegular || info->size != std::ssize(content)) return false;
  if (info->size > bytes_max) return true;
  REPOTXN_ASSIGN_OR_RETURN(const std::string found, storage::ReadFile(fs, path, info->size));
  return found == content;
}

}  // namespace repotxn::refs
