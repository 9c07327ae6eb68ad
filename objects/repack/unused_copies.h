// Finds the objects that a borrower shares with its pool and has no use for. They may be anybody's:
// a member of a fork network can have hard links to whole packs of the pool, or copies of those.
//
// Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_REPACK_UNUSED_COPIES_H_
#define REPOTXN_OBJECTS_REPACK_UNUSED_COPIES_H_

#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "objects/read/object_set.h"
#include "objects/repack/borrowed_objects.h"
#include "objects/repack/repack.h"

namespace repotxn::objects {

struct UnusedCopies {
  std::set<std::string> packs;   // Each has at least one.
  std::vector<ObjectId> others;  // All objects of these packs that are no unused copies.
  std::vector<ObjectId> copies;  // The rest. An own object outside `packs` may still name one.
};

// Looks in `packs` of `request.objects`. A copy is in use if `request.tips` lead to it, or an own
// object that `pool` lacks or that is among `remembered`. Errors: those of WalkObjects().
absl::StatusOr<UnusedCopies> FindUnusedCopies(storage::FileSystem& fs,
                                              const BorrowedObjects& request,
                                              const std::vector<std::string>& packs,
                                              const ObjectSet& pool,
                                              const std::vector<ObjectId>& remembered,
                                              const ObjectPackingOptions& options);

// Tells for each object of `request.packs`, in the order of ids, whether it was here before it
// began to age in the cruft pack of an alternate. Its grace period there then covers this copy too.
absl::StatusOr<std::vector<bool>> OlderThanCruftOfAlternates(storage::FileSystem& fs,
                                                             const RepackRequest& request,
                                                             const ObjectPackingOptions& options);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_REPACK_UNUSED_COPIES_H_
