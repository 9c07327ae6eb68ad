// Lists each kind of reader, held across each write and its materialization. The writes and the
// readers come from the vocabulary: whatever begins a transaction, and each call of the store.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_HELD_READERS_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_HELD_READERS_H_

#include <vector>

#include "fuzz/scenario/search/race_selection.h"

namespace repotxn::scenario {

// Always the same list. The write is the rival, and the shape is named "held " and the reader.
std::vector<ListedRace> ListHeldReaders(Extent extent);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_HELD_READERS_H_
