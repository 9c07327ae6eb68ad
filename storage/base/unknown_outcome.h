// Marks the error of a write that may have taken effect, for calls that return only a status.
// Private to the library. Thread-safe.
#ifndef REPOTXN_STORAGE_BASE_UNKNOWN_OUTCOME_H_
#define REPOTXN_STORAGE_BASE_UNKNOWN_OUTCOME_H_

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "storage/base/status_payload.h"

namespace repotxn::storage {

inline constexpr absl::string_view kUnknownOutcomePayload = "repotxn/outcome";

// An OK status is returned unchanged.
inline absl::Status WithUnknownOutcome(absl::Status error) {
  SetPayloadText(error, kUnknownOutcomePayload, "unknown");
  return error;
}

inline bool HasUnknownOutcome(const absl::Status& error) {
  return error.GetPayload(kUnknownOutcomePayload).has_value();
}

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_BASE_UNKNOWN_OUTCOME_H_
