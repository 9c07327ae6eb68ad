// The new objects of a push, and what they build on.
#ifndef REPOTXN_PROTOCOL_PUSH_PUSHED_OBJECTS_H_
#define REPOTXN_PROTOCOL_PUSH_PUSHED_OBJECTS_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "storage/id128.h"
#include "storage/object_id.h"
#include "txn/capture.h"
#include "txn/directory_state.h"
#include "txn/object_staging.h"

namespace repotxn::protocol {

struct PushedObjects {
  // No value if the repository comes with the push's transaction.
  std::optional<RepositoryId> repository;
  // The refs that such a repository has before the push, as a fork does.
  txn::RefValues first_refs;
  // Its pack is indexed. Null if nothing needs it.
  std::shared_ptr<txn::ObjectStaging> staging;
  // Commits without parents that the committed shallow file may not list.
  std::vector<ObjectId> shallow_roots;
  int64_t pack_bytes = 0;  // As it is stored.
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_PUSH_PUSHED_OBJECTS_H_
