#include "objects/repack/whole_history.h"

#include <algorithm>

#include "objects/format/size_thresholds.h"
#include "objects/read/pack_table.h"
#include "objects/read/reachability.h"
#include "objects/repack/path_hints.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::objects {

bool HoldAllCommits(storage::FileSystem& fs, const PacksInDirectory& packs,
                    const std::vector<ObjectId>& tips, ObjectFormat format,
                    const storage::CancellationToken& cancellation) {
  const auto table = PackTable::Open(fs, packs.directory, packs.names, format, cancellation);
  if (!table.ok()) return false;
  ReachabilityWalk walk(table->get(), [](uint32_t, absl::string_view) {});
  std::vector<uint32_t> open, tags;
  for (const ObjectId& tip : tips) {
    const absl::StatusOr<uint32_t> peeled = walk.Peel(tip, &tags);
    if (!peeled.ok()) return false;
    if ((*table)->TypeOf(*peeled) == ObjectType::kCommit) open.push_back(*peeled);
  }
  std::vector<bool> is_read((*table)->count());
  while (!open.empty()) {
    const uint32_t next = open.back();
    open.pop_back();
    if (is_read[next]) continue;
    is_read[next] = true;
    const auto commit = walk.ReadCommit(next);
    if (!commit.ok()) return false;
    open.insert(open.end(), commit->parents.begin(), commit->parents.end());
  }
  return true;
}

namespace repack {
namespace {

struct ReachedWeight {
  int64_t objects = 0;
  int64_t bytes = 0;
};

// Weighs the objects of this fate that the walk has met, each once.
absl::StatusOr<ReachedWeight> WeighReached(const std::vector<OldPack>& packs, const OwnObjects& own,
                                           Fate fate) {
  ReachedWeight weight;
  std::vector<bool> is_uncounted = own.is_met;
  const auto take = [&](const ObjectId& oid, int64_t) {
    const size_t at = *own.Find(oid);
    if (own.fates[at] != fate || !is_uncounted[at]) return false;
    is_uncounted[at] = false;
    ++weight.objects;
    return true;
  };
  for (const OldPack& pack : packs) {
    REPOTXN_ASSIGN_OR_RETURN(const int64_t bytes, StoredBytesOf(pack, take));
    weight.bytes += bytes;
  }
  return weight;
}

// The stored size of a delta says nothing once its base stays behind, so Git makes the pack. A
// search for deltas could only shrink it.
absl::StatusOr<int64_t> BytesAsPack(const std::string& snapshot, const std::vector<ObjectId>& ids,
                                    int64_t bytes_max, ObjectPackingOptions options) {
  if (ids.empty()) return 0;
  options.searches_deltas = false;
  return MeasurePack(snapshot, TextSource(RevisionLines(ids)), std::ssize(ids), bytes_max, options);
}

}  // namespace

absl::StatusOr<std::optional<Copies>> PlanWholeHistory(
    const std::string& snapshot, int64_t bytes_max, const ObjectPackingOptions& options,
    const std::vector<OldPack>& packs, const OwnObjects& own, const std::set<ObjectId>& beyond,
    absl::FunctionRef<void(size_t at, absl::string_view path)> meet) {
  const int64_t own_count = std::ranges::count(own.fates, Fate::kReachable);
  if (!Reaches(own_count, Threshold::kOutgrowingObjects)) return std::nullopt;
  Copies copies;
  std::vector<ObjectId> lacking;
  const auto visit = [&](const ObjectId& oid, absl::string_view path) {
    if (const auto at = own.Find(oid)) {
      meet(*at, path);
    } else {
      copies.objects.emplace_back(lacking.emplace_back(oid), PathHint(path, options));
    }
    // The error ends the walk.
    return std::ssize(lacking) > own_count ? absl::OutOfRangeError("") : absl::OkStatus();
  };
  if (!beyond.empty()) {
    const std::vector<ObjectId> roots(beyond.begin(), beyond.end());
    const absl::Status walked =
        WalkObjects(snapshot, TextSource(RevisionLines(roots)), options, visit);
    if (std::ssize(lacking) > own_count) return std::nullopt;
    REPOTXN_RETURN_IF_ERROR(walked);
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto alone, WeighReached(packs, own, Fate::kReachable));
  REPOTXN_ASSIGN_OR_RETURN(const auto held, WeighReached(packs, own, Fate::kBorrowed));
  REPOTXN_DCHECK(alone.objects >= own_count);
  if (held.objects + std::ssize(lacking) > alone.objects) return std::nullopt;
  REPOTXN_ASSIGN_OR_RETURN(copies.bytes, BytesAsPack(snapshot, lacking, alone.bytes, options));
  const int64_t total = alone.bytes + held.bytes + copies.bytes;
  int64_t garbage = 0;
  const auto is_garbage = [&](const ObjectId& oid, int64_t) { return !own.is_met[*own.Find(oid)]; };
  for (const OldPack& pack : packs) {
    REPOTXN_ASSIGN_OR_RETURN(const int64_t bytes, StoredBytesOf(pack, is_garbage));
    garbage += bytes;
  }
  if (copies.bytes > alone.bytes || total + garbage > bytes_max) return std::nullopt;
  if (total <= 2 * alone.bytes) return copies;
  // Own objects may be deltas of the copies. By their stored size alone, each repack would undo the
  // decision of the last one.
  REPOTXN_ASSIGN_OR_RETURN(const int64_t without_copies,
                           BytesAsPack(snapshot, own.With(Fate::kReachable), total / 2, options));
  if (total > 2 * without_copies) return std::nullopt;
  return copies;
}

}  // namespace repack
}  // namespace repotxn::objects
