#include "protocol/wire/host_calls.h"

#include <exception>
#include <string>

#include "absl/strings/str_cat.h"
#include "storage/log.h"

namespace repotxn::protocol {

absl::Status CallHost(absl::string_view name, absl::FunctionRef<absl::Status()> call) {
  std::string text = "its type is not std::exception";
  try {
    return call();
  } catch (const std::exception& exception) {
    text = exception.what();
  } catch (...) {
    // A cancelled thread unwinds without a C++ exception, and glibc aborts if that is stopped.
    if (!std::current_exception()) throw;
  }
  const std::string message = absl::StrCat(name, " threw an exception");
  storage::LogError(absl::StrCat(message, ": ", text));
  return absl::InternalError(message);
}

}  // namespace repotxn::protocol
