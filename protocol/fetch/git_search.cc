#include "protocol/fetch/git_search.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/match.h"
#include "objects/format/git_path.h"
#include "objects/git_objects.h"
#include "storage/base/check.h"

namespace repotxn::protocol {
namespace {

// Stock Git would have packed more objects than this by itself, and would not search them again.
constexpr int64_t kUnsearchedInCloneMax = 50'000;
// A fetch that needs a longer walk gets Git's ordinary options.
constexpr size_t kJudgedCommitsMax = 4096;

// Whether `is_unsearched` holds for each commit that the wants reach and the haves do not. False if
// it cannot tell. Wrong commit times can only turn the answer into false.
bool HoldsForNewCommits(const FetchRequest& request, objects::ObjectLookup& lookup,
                        absl::FunctionRef<bool(const ObjectId&)> is_unsearched) {
  absl::flat_hash_set<ObjectId> met, wanted;  // The wanted ones are still in the queue.
  std::multimap<int64_t, std::pair<ObjectId, std::vector<ObjectId>>, std::greater<>> queue;
  const auto meet = [&](const ObjectId& oid, bool is_wanted) {
    if (!is_wanted) wanted.erase(oid);
    if (!met.insert(oid).second) return true;
    if (met.size() > kJudgedCommitsMax) return false;
    const auto object = lookup.ReadListed(oid);
    if (!object.ok() || object->type != objects::ObjectType::kCommit) return !is_wanted;
    auto commit = objects::ParseCommit(object->content, lookup.format());
    if (!commit.ok()) return false;
    if (is_wanted) wanted.insert(oid);
    queue.emplace(commit->committer.time, std::pair(oid, std::move(commit->parents)));
    return true;
  };
  for (const ObjectId& have : request.haves) {
    if (!meet(have, /*is_wanted=*/false)) return false;
  }
  for (const ObjectId& want : request.wants) {
    const auto peeled = lookup.Peel(want);
    if (!peeled.ok() || !meet(peeled->oid, /*is_wanted=*/true)) return false;
  }
  while (!wanted.empty()) {
    REPOTXN_DCHECK(!queue.empty());
    const auto [oid, parents] = std::move(queue.extract(queue.begin()).mapped());
    const bool is_wanted = wanted.erase(oid) > 0;
    if (is_wanted && !is_unsearched(oid)) return false;
    for (const ObjectId& parent : parents) {
      if (!meet(parent, is_wanted)) return false;
    }
  }
  return true;
}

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
         HoldsForNewCommits(request, lookup, is_unsearched);
}

}  // namespace repotxn::protocol
