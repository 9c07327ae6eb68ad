// A committed ref and where its log entry places it. Only the files backend uses the placement.
// Value type.
#ifndef REPOTXN_REFS_REF_STATE_H_
#define REPOTXN_REFS_REF_STATE_H_

#include <cstdint>
#include <memory>

#include "refs/ref_value.h"

namespace repotxn::refs {

struct RefState {
  RefValue value;
  bool is_packed = false;  // placed in packed-refs instead of a file of its own

  // For a loose ref, what earlier entries made of its line in packed-refs. With this every node
  // gets the same files, however it groups the entries into batches.
  enum class Line : uint8_t { kAsOnDisk, kAbsent, kPacked };
  Line line = Line::kAsOnDisk;
  std::shared_ptr<const RefValue> packed_line = nullptr;  // for kPacked
};

// Sets the `line` of a state that follows `before`.
inline void InheritPackedLine(const RefState& before, RefState* next) {
  if (next->value.is_absent() || next->is_packed) return;
  if (before.value.is_absent()) {
    next->line = RefState::Line::kAbsent;
  } else if (before.is_packed) {
    next->line = RefState::Line::kPacked;
    next->packed_line = std::make_shared<const RefValue>(before.value);
  } else {
    next->line = before.line;
    next->packed_line = before.packed_line;
  }
}

// The memory that a state is charged for beyond its own size.
inline int64_t StateBytes(const RefState& /*state*/) { return 0; }

}  // namespace repotxn::refs

#endif  // REPOTXN_REFS_REF_STATE_H_
