// Selects the objects of a clone or of a long or shallow fetch: all that the wants reach, less all
// that the haves reach. A bitmap stands in for most of the history, and the rest is walked. Private
// to protocol/.
//
// The repository must not be shallow or have grafts. Every call fails with kOutOfRange once the
// work exceeds the reader's budget, and with the errors of ObjectLookup. Not thread-safe.
#ifndef REPOTXN_PROTOCOL_FETCH_OBJECT_SELECTION_H_
#define REPOTXN_PROTOCOL_FETCH_OBJECT_SELECTION_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/status/statusor.h"
#include "objects/read/bitmapped_packs.h"
#include "protocol/fetch/fetch_request.h"
#include "protocol/fetch/fetch_walk.h"

namespace repotxn::protocol {

struct ShallowUpdate {
  // The commits at which the client's history ends from now on, and no longer ends.
  std::vector<ObjectId> shallow, unshallow;
  std::vector<ObjectId> gained_parents;  // Those of `unshallow`.
};

// Cuts the history at the requested depth. Without one, nothing changes.
absl::StatusOr<ShallowUpdate> FindShallowUpdate(FetchObjectReader& reader,
                                                const FetchRequest& request);

class ObjectSelection {
 public:
  // `packs` may be null. The arguments must outlive the selection.
  ObjectSelection(FetchObjectReader* reader, const objects::BitmappedPacks* packs);
  ObjectSelection(const ObjectSelection&) = delete;
  ObjectSelection& operator=(const ObjectSelection&) = delete;

  // Call it once. The repository must have the request's haves and shallow commits.
  // `finds_versions` walks all new commits, to tell the earlier version of each object.
  absl::Status Select(const FetchRequest& request, const ShallowUpdate& update,
                      bool finds_versions);
  // Adds one object without what it refers to, unless it is selected or the client has it.
  void Add(const ObjectId& oid);
  bool IsSelected(const ObjectId& oid) const;

  // Call it last.
  PackPlan TakePlan();

 private:
  struct LastAtPath {
    ObjectId oid;
    std::string tree;  // All its entries have been reached.
  };

  std::optional<uint32_t> NumberOf(const ObjectId& oid) const;
  bool IsReached(const ObjectId& oid) const;
  // False if it was reached before.
  bool Reach(const PackPlan::Object& object);
  absl::Status ReachHistory(const std::vector<ObjectId>& tips);
  // Reaches the tree or blob at `path_` and all that it contains. `before` is the object that the
  // parent commit has there, or is empty.
  absl::Status ReachContents(const ObjectId& oid, const ObjectId& before, bool is_tree, int depth);

  FetchObjectReader& reader_;
  const objects::BitmappedPacks* const packs_;
  bool omits_blobs_ = false;
  bool finds_versions_ = false;
  absl::flat_hash_set<ObjectId> cut_;  // Commits whose parents are not followed.
  // While the wants are walked, `reached_` includes `known_`.
  objects::ObjectBits reached_, known_;
  PackPlan rest_;
  std::string path_;
  absl::flat_hash_map<std::string, LastAtPath> last_;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_OBJECT_SELECTION_H_
