// The conflicts that the manual promises for a call, whether or not serial order needs them.
//
// A replay cannot notice a blind write that has lost, or a row that was changed and changed back.
// The model's own record of reads does not serve here, because it has all that may explain an
// abort. These rules have only what must cause one.
#ifndef REPOTXN_FUZZ_SCENARIO_MODEL_CONFLICT_RULES_H_
#define REPOTXN_FUZZ_SCENARIO_MODEL_CONFLICT_RULES_H_

#include <string>

#include "fuzz/scenario/history.h"

namespace repotxn::scenario {

// Whether `call`, one of `record` that has run at `snapshot`, conflicts with a later commit that
// changes `row` to `value`. That is empty if the commit removes the row.
bool MustConflict(const TransactionRecord& record, const Call& call, const Rows& snapshot,
                  const std::string& row, const std::string& value);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_MODEL_CONFLICT_RULES_H_
