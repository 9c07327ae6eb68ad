// Revisions such as "main~2^{tree}" or "v1:README". Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_REVISION_H_
#define REPOTXN_OBJECTS_REVISION_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "objects/read/object_graph.h"

namespace repotxn::objects {

struct RevisionStep {
  enum class Kind : uint8_t { kAncestor, kParent, kPeel };
  Kind kind = Kind::kPeel;
  uint32_t count = 1;                   // of ~ and ^
  std::optional<ObjectType> type = {};  // of ^{...}
};

struct Revision {
  std::string name;  // a ref name or an object id; not validated
  std::vector<RevisionStep> steps;
  std::optional<std::string> path;
};

// Errors: kInvalidArgument.
absl::StatusOr<Revision> ParseRevision(absl::string_view text);

// The refs that the name of a revision may stand for, in Git's order. Some may be no valid names.
// Unlike in Git, HEAD and a full name stand only for themselves, so that a tag cannot take the
// place of one that is absent.
std::vector<std::string> RefsNamedBy(const std::string& name);

// Applies the steps and the path to `start`, the value of the name. Errors: as in
// objects/read/object_graph.h; kNotFound if there is no such parent.
absl::StatusOr<ObjectId> FollowRevision(ObjectSource& source, const ObjectId& start,
                                        const Revision& revision);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_REVISION_H_
