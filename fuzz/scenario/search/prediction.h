// Asks the model what a step would do, without a store. The search uses that to choose steps that
// collide. No verdict depends on it.
#ifndef REPOTXN_FUZZ_SCENARIO_SEARCH_PREDICTION_H_
#define REPOTXN_FUZZ_SCENARIO_SEARCH_PREDICTION_H_

#include <string>

#include "fuzz/scenario/model/row_view.h"

namespace repotxn::scenario {

struct Prediction {
  std::string result;
  RowView view;  // It holds the step's reads and writes.

  bool is_ok() const { return result.starts_with("ok"); }
  bool changes() const { return is_ok() && !view.writes().empty(); }
};

// `state` must outlive the result. A step that is no call of a transaction does nothing.
Prediction Predict(const Step& step, const Rows* state);
// The model's name for the repository that has this letter first.
inline std::string ModelName(const std::string& letter) {
  return letter == kNetworkLetter ? kNetworkName : letter;
}

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SEARCH_PREDICTION_H_
