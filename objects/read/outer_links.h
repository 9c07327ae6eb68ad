// Finds the links that lead out of a pack or a loose object, without Git. It reads no blob and
// hashes nothing.
//
// Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_READ_OUTER_LINKS_H_
#define REPOTXN_OBJECTS_READ_OUTER_LINKS_H_

#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "objects/read/object_reader.h"
#include "storage/file_system.h"
#include "storage/object_id.h"
#include "storage/wait_limit.h"

namespace repotxn::objects {

struct OuterLink {
  ObjectId from;
  ObjectId to;
  bool is_parent = false;
};

using OuterLinkVisitor = absl::FunctionRef<absl::Status(const OuterLink&)>;

// Whether `status` says that a file of objects is damaged, gone or beyond the store's limits, as
// opposed to a failure that another attempt may not have.
bool IsUnreadable(const absl::Status& status);

// What a scan does about an object that is unreadable in that sense.
enum class OnUnreadable : bool { kFail, kSkip };

// Shows `visit` the links from the objects of `pack` to those that it lacks. Of several trees that
// name the same object, it may show only the first. Open the pack with Pack::OpenForPass().
//
// Memory: 16 bytes for each object, and a cache of up to 64 MiB. Errors: those of Pack::Read(),
// `limit` and `visit`.
absl::Status VisitOuterLinks(const Pack& pack, OnUnreadable unreadable,
                             const storage::WaitLimit& limit, OuterLinkVisitor visit);

// Shows all links of the loose object `oid` in the object directory `objects`, or none if it is
// unreadable.
absl::Status VisitLooseLinks(storage::FileSystem& fs, const storage::StorePath& objects,
                             const ObjectId& oid, OuterLinkVisitor visit);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_READ_OUTER_LINKS_H_
