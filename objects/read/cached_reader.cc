#include "objects/read/cached_reader.h"

namespace repotxn::objects {

bool CachedReader::Seek(const ObjectId& oid) {
  if (cache_ == nullptr) return false;
  if (pack_ != nullptr && oid == oid_) return true;
  auto offset = pack_ != nullptr ? pack_->index().Find(oid).value_or(std::nullopt) : std::nullopt;
  if (!offset) {
    auto place = lookup_->Locate(oid);
    if (!place.ok() || place->first == nullptr) return false;
    pack_ = std::move(place->first);
    offset = place->second;
  }
  oid_ = oid;
  offset_ = *offset;
  kept_ = pack_->FindKept(*cache_, offset_);
  return true;
}

std::optional<CachedObject> CachedReader::Peek(const ObjectId& oid) {
  return Seek(oid) ? kept_ : std::nullopt;
}

absl::StatusOr<ObjectInfo> CachedReader::Info(const ObjectId& oid) {
  if (Seek(oid)) {
    if (kept_) return ObjectInfo{kept_->type, std::ssize(*kept_->content)};
    if (auto info = pack_->InfoAndKeep(*cache_, offset_); info.ok()) return info;
  }
  // The lookup finds another copy of a damaged object, or words the error.
  return lookup_->Info(oid);
}

absl::StatusOr<ObjectContent> CachedReader::Read(const ObjectId& oid, int64_t bytes_max) {
  if (Seek(oid)) {
    if (kept_ && std::ssize(*kept_->content) <= bytes_max)
      return ObjectContent{kept_->type, *kept_->content};
    if (auto object = pack_->ReadAndKeep(*cache_, offset_, bytes_max); object.ok()) return object;
  }
  return lookup_->ReadAtMost(oid, bytes_max);
}

}  // namespace repotxn::objects
