// Lists prunes beside readers of different ages. With one reader, the oldest is also the youngest,
// so a store that keeps packs for the wrong one would pass.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_READER_AGES_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_READER_AGES_H_

#include <vector>

#include "fuzz/scenario/search/race_selection.h"

namespace repotxn::scenario {

// Always the same list. All of them need Git.
std::vector<ListedRace> ListReaderAges(Extent extent);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_READER_AGES_H_
