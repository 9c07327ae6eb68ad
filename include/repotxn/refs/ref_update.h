// One update of a ref, for Transaction::UpdateRef().
//
// The first update of a ref in a transaction is judged against the snapshot, and a later one
// against the value staged before it. An update of a symbolic ref goes to the end of its chain,
// unless it has `no_deref` or a symbolic value. HEAD can be set, but not deleted.
//
// Value type. Thread-compatible.
#ifndef REPOTXN_REFS_REF_UPDATE_H_
#define REPOTXN_REFS_REF_UPDATE_H_

#include <optional>

#include "../refs/ref_name.h"
#include "../refs/ref_value.h"

namespace repotxn::refs {

struct RefUpdate {
  RefName name;
  // The required old value. Unset, any value will do. RefValue::Absent() requires that the ref does
  // not exist.
  std::optional<RefValue> expected = std::nullopt;
  // The new value, which must be set. RefValue::Absent() or a zero id deletes the ref.
  RefValue value = {};
  // Writes a symbolic ref itself instead of what it names. Its deletion requires this.
  bool no_deref = false;
};

}  // namespace repotxn::refs

#endif  // REPOTXN_REFS_REF_UPDATE_H_
