// Checks what the store says about transaction ids and request ids.
//
//   * Each id has one final outcome while that is kept.
//   * "Committed" names a commit that was made with this id, and "fenced" follows a query.
//   * A request that was committed before a transaction began decides the result of that one.
//   * Store::Run() never reports a conflict with a commit of its own request, or with a later one.
#ifndef REPOTXN_FUZZ_SCENARIO_OUTCOME_CHECK_H_
#define REPOTXN_FUZZ_SCENARIO_OUTCOME_CHECK_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "fuzz/scenario/history.h"

namespace repotxn::scenario {

class OutcomeCheck {
 public:
  // Call with the histories of one store in order, until the first finding.
  std::optional<Finding> Check(const History& history, const Restart& restart);

 private:
  struct Commit {
    std::string id, request;
    uint64_t lsn = 0;
    Moment begun;
  };

  std::optional<Finding> CheckRepetition(const TransactionRecord& record) const;
  std::optional<Finding> CheckHasCause(const Answer& answer) const;
  std::optional<Finding> CheckIsFinal(const Answer& answer);

  std::vector<Commit> commits_;
  std::map<std::string, int64_t> first_queries_;
  std::map<std::string, Answer> outcomes_;
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_OUTCOME_CHECK_H_
