// No value of an AWS file can add a line to a request, and an error names its line.
#include <cstddef>
#include <cstdint>

#include "absl/strings/match.h"
#include "storage/s3/aws_file.h"
#include "tests/support/require.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const auto file = repotxn::storage::ParseAwsFile({reinterpret_cast<const char*>(data), size});
  if (!file.ok()) {
    Require(absl::StartsWith(file.status().message(), "line "));
    return 0;
  }
  for (const auto& [title, section] : *file) {
    for (const auto& [key, value] : section) {
      Require(!value.empty() && value.find_first_of("\r\n") == value.npos);
    }
  }
  return 0;
}
