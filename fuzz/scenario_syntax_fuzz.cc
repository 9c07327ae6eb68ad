// Any text is either refused with a line number, or is a scenario that survives formatting.
#include "absl/strings/match.h"
#include "fuzz/scenario/language.h"
#include "storage/base/check.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using repotxn::scenario::Parse;
  const auto scenario = Parse(absl::string_view(reinterpret_cast<const char*>(data), size));
  if (!scenario.ok()) {
    REPOTXN_DCHECK(absl::StartsWith(scenario.status().message(), "line "));
    return 0;
  }
  const auto again = Parse(Format(*scenario));
  REPOTXN_DCHECK(again.ok() && Format(*again) == Format(*scenario));
  return 0;
}
