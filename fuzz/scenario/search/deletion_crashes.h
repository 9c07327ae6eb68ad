// Lists crashes after a write has deleted refs, files, directories, packs or repositories. If the
// disk loses the deletion, something comes back. If it keeps it, the replay meets missing files.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_DELETION_CRASHES_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_DELETION_CRASHES_H_

#include <vector>

#include "fuzz/scenario/search/race_selection.h"

namespace repotxn::scenario {

// Always the same list. The deletion is the rival.
std::vector<ListedRace> ListDeletionCrashes(Extent extent);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_DELETION_CRASHES_H_
