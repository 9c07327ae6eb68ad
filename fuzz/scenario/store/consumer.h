// The one consumer of a scenario. It outlives the openings of the store.
#ifndef REPOTXN_FUZZ_SCENARIO_STORE_CONSUMER_H_
#define REPOTXN_FUZZ_SCENARIO_STORE_CONSUMER_H_

#include <cstdint>
#include <optional>
#include <string>

#include "fuzz/scenario/run/recorder.h"
#include "txn/store.h"

namespace repotxn::scenario {

class Consumer {
 public:
  // Performs `subscribe`, `consume` or `unsubscribe`. Calls must not overlap.
  std::string Perform(txn::Store& store, Recorder& recorder, const Call& call);
  // Checks what a store that was just opened knows of the consumer, and continues from there.
  // `was_clean`: the store was closed, so that no acknowledgement may be lost.
  void Resume(txn::Store& store, Recorder& recorder, bool was_clean, int line);
  bool may_exist() const { return acknowledged_ || !is_certain_; }

 private:
  absl::Status Consume(txn::Store& store, Recorder& recorder, int line);

  std::optional<uint64_t> acknowledged_;  // none: there is no consumer
  bool is_certain_ = true;                // false during a call, and after one that has failed
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_STORE_CONSUMER_H_
