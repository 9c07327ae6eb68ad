// Takes ref names and object ids out of text that describes a fault. Such text comes from Git, the
// scrubber or the disk, none of which knows what a repository hides.
//
// Pure and thread-safe.
#ifndef REPOTXN_ADMIN_BASE_REDACTION_H_
#define REPOTXN_ADMIN_BASE_REDACTION_H_

#include <string>

#include "absl/strings/string_view.h"
#include "server/admin/base/call.h"

namespace repotxn::admin {

// `text` with "refs/..." for each full ref name and "<id>" for each object id. The names of packs
// stay.
std::string WithoutRefsAndIds(absl::string_view text);

// Does the same to every string in `document`, except in the fields that name a repository, a node
// or a conflict's key.
void RemoveRefsAndIds(Json& document);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_BASE_REDACTION_H_
