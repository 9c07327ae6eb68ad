#include "protocol/fetch/git_search.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "objects/format/git_path.h"

namespace repotxn::protocol {
namespace {

// Stock Git would have packed more objects than this by itself, and would not search them again.
constexpr int64_t kUnsearchedInCloneMax = 50'000;

}  // namespace

bool HasJoinedPacks(absl::Span<const txn::PackDeltas> packs) {
  return std::ranges::count(packs, txn::PackOrigin::kJoined, &txn::PackDeltas::origin) > 0;
}

bool IsMostlyUnsearched(absl::Span<const txn::PackDeltas> packs) {
  txn::PackDeltas joined, others;
  for (const txn::PackDeltas& pack : packs) {
    txn::PackDeltas& sum = pack.origin == txn::PackOrigin::kJoined ? joined : others;
    sum.bytes += pack.bytes;
    sum.objects += pack.objects;
  }
  // Otherwise no search could make a clone smaller by more than a third.
  return 2 * joined.bytes > others.bytes && joined.objects <= kUnsearchedInCloneMax &&
         others.objects <= txn::kSearchedPerUnsearchedMax * joined.objects;
}

bool AsksOnlyForUnsearched(const FetchRequest& request, absl::Span<const txn::PackDeltas> packs,
                           objects::ObjectLookup& lookup) {
  const auto is_unsearched = [&](const ObjectId& oid) {
    const auto place = lookup.Locate(oid);
    if (!place.ok() || place->first == nullptr) return false;
    return std::ranges::any_of(packs, [&](const txn::PackDeltas& pack) {
      return pack.awaits_search() &&
             absl::EndsWith(place->first->file().name(),
                            objects::PackFileName(pack.name, objects::PathKind::kPack));
    });
  };
  return !request.is_shallow() && std::ranges::any_of(request.haves, is_unsearched) &&
         std::ranges::all_of(request.wants, is_unsearched);
}

}  // namespace repotxn::protocol
