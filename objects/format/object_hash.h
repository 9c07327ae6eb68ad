// The id of an object, computed from its content.
//
// SHA-1 with the detection of forged collisions that Git itself uses (libgit2's; OpenSSL has none): content that was made to
// have the id of another is refused, not hashed. SHA-256 is OpenSSL's.
//
// Thread-safe (no state of ours).
#ifndef REPOTXN_OBJECTS_OBJECT_HASH_H_
#define REPOTXN_OBJECTS_OBJECT_HASH_H_

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "objects/object_type.h"
#include "storage/object_id.h"

namespace repotxn::objects {

// Errors: kInvalidArgument forged content; kResourceExhausted no memory.
absl::StatusOr<ObjectId> HashObject(ObjectFormat format, ObjectType type, absl::string_view content);
// Several times faster, because it detects no collision attack. Only to find or verify an object that was checked when it arrived.
absl::StatusOr<ObjectId> HashKnownObject(ObjectFormat format, ObjectType type, absl::string_view content);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_OBJECT_HASH_H_
