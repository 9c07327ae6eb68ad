#include "objects/format/object_hash.h"

#include <git2.h>

#include <string>

#include "absl/strings/str_cat.h"
#include "objects/format/checksum.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

git_object_t TypeOf(ObjectType type) {
  switch (type) {
    case ObjectType::kCommit: return GIT_OBJECT_COMMIT;
    case ObjectType::kTree: return GIT_OBJECT_TREE;
    case ObjectType::kBlob: return GIT_OBJECT_BLOB;
    case ObjectType::kTag: return GIT_OBJECT_TAG;
  }
  return GIT_OBJECT_INVALID;
}

bool IsLibraryReady() {
  // Never shut down: it is for the life of the process.
  static const bool is_ready = git_libgit2_init() > 0;
  return is_ready;
}

}  // namespace

absl::StatusOr<ObjectId> HashKnownObject(ObjectFormat format, ObjectType type, absl::string_view content) {
  Checksum hash(format);
  hash.Add(absl::StrCat(ObjectTypeName(type), " ", content.size(), absl::string_view("\0", 1)));
  hash.Add(content);
  REPOTXN_ASSIGN_OR_RETURN(const std::string digest, hash.Digest());
  return ObjectId::FromBytes(digest);
}

absl::StatusOr<ObjectId> HashObject(ObjectFormat format, ObjectType type, absl::string_view content) {
  if (format == ObjectFormat::kSha256) return HashKnownObject(format, type, content);
  if (!IsLibraryReady()) return absl::ResourceExhaustedError("out of memory while hashing");
  git_oid oid;
  if (git_odb_hash(&oid, content.data(), content.size(), TypeOf(type)) != 0) {
    return absl::InvalidArgumentError("object is part of a SHA-1 collision attack");
  }
  return ObjectId::FromBytes(absl::string_view(reinterpret_cast<const char*>(oid.id), GIT_OID_RAWSZ));
}

}  // namespace repotxn::objects
