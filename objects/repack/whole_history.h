// Decides whether a borrower holds all that it reaches, as after `git repack -a` without `-l`.
//
// A bitmap must cover a whole history within one directory, so a borrower needs copies to get one.
// It has them only if its own objects outweigh them in number and in bytes. It then at most
// doubles, and the work of deciding grows with the borrower and not with its pool.
//
// Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_REPACK_WHOLE_HISTORY_H_
#define REPOTXN_OBJECTS_REPACK_WHOLE_HISTORY_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "objects/repack/own_objects.h"
#include "objects/repack/repack.h"
#include "objects/repack/rewrite_check.h"

namespace repotxn::objects {

// Whether `packs` have `tips` and every commit that those reach, so that they can be indexed
// without the alternates. False also if it cannot tell.
bool HoldAllCommits(storage::FileSystem& fs, const PacksInDirectory& packs,
                    const std::vector<ObjectId>& tips, ObjectFormat format,
                    const storage::CancellationToken& cancellation);

namespace repack {

// The objects that a repack takes from the alternates.
struct Copies {
  std::vector<std::pair<ObjectId, std::string>> objects;  // With their paths.
  int64_t bytes = 0;
};

// Returns what the repository lacks of its history, or nothing if it should go on borrowing.
// `own` has the result of a walk that has ended at `beyond`, the objects of the alternates.
// `meet` must mark an own object that only those lead to. Errors: those of WalkObjects().
absl::StatusOr<std::optional<Copies>> PlanWholeHistory(
    const std::string& snapshot, int64_t bytes_max, const ObjectPackingOptions& options,
    const std::vector<OldPack>& packs, const OwnObjects& own, const std::set<ObjectId>& beyond,
    absl::FunctionRef<void(size_t at, absl::string_view path)> meet);

}  // namespace repack
}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_REPACK_WHOLE_HISTORY_H_
