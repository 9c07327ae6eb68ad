// Calls the host's code where an exception must not unwind the stack.
#ifndef REPOTXN_STORAGE_BASE_GUARDED_CALL_H_
#define REPOTXN_STORAGE_BASE_GUARDED_CALL_H_

#include <exception>
#include <type_traits>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"

namespace repotxn::storage {

// Returns the Status or StatusOr of `call`, or kInternal if it throws. `name` says what was called.
template <typename Call>
std::invoke_result_t<const Call&> GuardedCall(absl::string_view name, const Call& call) {
  try {
    return call();
  } catch (const std::exception& exception) {
    return absl::InternalError(absl::StrCat(name, " threw an exception: ", exception.what()));
  } catch (...) {
    return absl::InternalError(absl::StrCat(name, " threw an exception"));
  }
}

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_BASE_GUARDED_CALL_H_
