// Compares a reading of the store with the state of the model.
#ifndef REPOTXN_FUZZ_SCENARIO_STATE_CHECK_H_
#define REPOTXN_FUZZ_SCENARIO_STATE_CHECK_H_

#include <optional>

#include "fuzz/scenario/history.h"

namespace repotxn::scenario {

// Whether users can read the row; the others are the model's bookkeeping, and objects.
bool IsVisibleRow(const std::string& key);

std::optional<Finding> CheckObservation(const Rows& model, const Observation& observation);
// `before` and `after` are the states around the entry. A purge deletes what the model keeps, so
// more than refs count only if the entry `is_modelled` and the report is a consumer's.
std::optional<Finding> CheckReport(const Rows& before, const Rows& after, bool is_modelled,
                                   const ReportedChanges& report);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_STATE_CHECK_H_
