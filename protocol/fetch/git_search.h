// Decides whether Git has to search for deltas when it answers a fetch. Private to protocol/.
//
// Git never compares the objects of one pack, so an answer from a pack that the store has joined
// can be many times too large. It can only be told to search all objects of the answer. That is
// done if they are mostly unsearched ones, which a stock repository would have loose and search as
// well.
#ifndef REPOTXN_PROTOCOL_FETCH_GIT_SEARCH_H_
#define REPOTXN_PROTOCOL_FETCH_GIT_SEARCH_H_

#include "absl/types/span.h"
#include "objects/read/object_lookup.h"
#include "protocol/fetch/fetch_request.h"
#include "txn/pack_deltas.h"

namespace repotxn::protocol {

// Without such a pack, Git's ordinary options are right for every request.
bool HasJoinedPacks(absl::Span<const txn::PackDeltas> packs);

// Whether even a clone is worth a search, and costs in proportion to the unsearched objects.
bool IsMostlyUnsearched(absl::Span<const txn::PackDeltas> packs);

// Whether the client has a commit that is newer than the last search, and all the commits that it
// lacks are unsearched. False if that would take long to find out.
bool AsksOnlyForUnsearched(const FetchRequest& request, absl::Span<const txn::PackDeltas> packs,
                           objects::ObjectLookup& lookup);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_GIT_SEARCH_H_
