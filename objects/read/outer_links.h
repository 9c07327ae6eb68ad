// Finds the links that lead out of a pack or a loose object, without Git. Whatever is damaged is
// passed over, so this tells what the readable objects need, and does not verify them.
//
// Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_READ_OUTER_LINKS_H_
#define REPOTXN_OBJECTS_READ_OUTER_LINKS_H_

#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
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

// Shows `visit` each link from an object of the pack `name` ("pack-<hex>") in `directory` to one
// that the pack lacks. It takes the memory of a PackTable. Errors: those of `fs`, `limit` and
// `visit`.
absl::Status VisitOuterLinks(storage::FileSystem& fs, const storage::StorePath& directory,
                             const std::string& name, ObjectFormat format,
                             const storage::WaitLimit& limit, OuterLinkVisitor visit);

// The same for all links of the loose object `oid` in the object directory `objects`.
absl::Status VisitLooseLinks(storage::FileSystem& fs, const storage::StorePath& objects,
                             const ObjectId& oid, OuterLinkVisitor visit);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_READ_OUTER_LINKS_H_
