// Tells before any ref is staged that the refs of an import cannot fit in one log entry. Staging
// takes several times the entry's size in memory. Private to the library. Thread-compatible.
#ifndef REPOTXN_SERVICES_INTAKE_REF_BUDGET_H_
#define REPOTXN_SERVICES_INTAKE_REF_BUDGET_H_

#include <cstdint>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "refs/ref_value.h"
#include "wal/operation.h"

namespace repotxn::txn {

// The refusal of an import that is too large for one entry: kOutOfRange.
absl::Status ImportExceedsEntry();

class RefBudget {
 public:
  void Add(absl::string_view name, const refs::RefValue& value);
  // The least that the refs so far take in an entry, so no import that fits is refused.
  int64_t Bytes();
  // ImportExceedsEntry() if that is too much.
  absl::Status Check();

 private:
  std::vector<wal::RefChange> batch_;  // Not counted yet.
  int64_t bytes_ = 0;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_INTAKE_REF_BUDGET_H_
