#include "protocol/fetch/git_search.h"

#include <algorithm>
#include <cstdint>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/match.h"
#include "objects/format/git_path.h"
#include "objects/read/commit_difference.h"
#include "protocol/fetch/fetch_reader.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

// Stock Git would have packed more objects than this by itself, and would not search them again.
constexpr int64_t kUnsearchedInCloneMax = 50'000;
// A fetch that needs a longer walk gets Git's ordinary options.
constexpr objects::CommitDifference::Limits kJudgedLimits = {.commits_max = 4096,
                                                             .trailing_max = 0};

// A shallow repository lacks the parents of its oldest commits. Each counts as a root, so that the
// walk goes on if the client has it. If it is wanted, it comes first and is in no pack.
class SourceWithGaps final : public LookupSource {
 public:
  using LookupSource::LookupSource;

  absl::StatusOr<objects::CommitHeader> ReadHeader(const ObjectId& commit) override {
    absl::StatusOr<objects::CommitHeader> header = LookupSource::ReadHeader(commit);
    if (!absl::IsNotFound(header.status())) return header;
    return objects::CommitHeader{objects::EmptyTree(format()), {}, UINT64_MAX};
  }
};

// Whether `is_unsearched` holds for each commit that the wants reach and the haves do not. False if
// it cannot tell. Wrong commit times can only turn the answer into false.
bool HoldsForNewCommits(const FetchRequest& request, objects::ObjectLookup& lookup,
                        absl::FunctionRef<bool(const ObjectId&)> is_unsearched) {
  std::vector<ObjectId> haves = request.haves, wants;
  std::erase_if(haves, [&](const ObjectId& have) {
    return lookup.Type(have).value_or(objects::ObjectType::kBlob) != objects::ObjectType::kCommit;
  });
  for (const ObjectId& want : request.wants) {
    const auto peeled = lookup.Peel(want);
    if (!peeled.ok()) return false;
    wants.push_back(peeled->oid);
  }
  SourceWithGaps source(&lookup);
  objects::CommitTable table;
  const auto walk = [&]() -> absl::Status {
    objects::CommitDifference difference(&table, kJudgedLimits);
    REPOTXN_RETURN_IF_ERROR(difference.Have(haves));
    REPOTXN_RETURN_IF_ERROR(difference.Want(wants));
    return difference.Walk([&](uint32_t place) {
      return is_unsearched(table.IdAt(place)) ? absl::OkStatus() : absl::CancelledError();
    });
  };
  return table.Run(source, walk).ok();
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
