// Decoded lines are clean and in order, and the value parsers keep their ranges on each of them.
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <string>

#include "absl/strings/str_cat.h"
#include "storage/text/setting_value.h"
#include "storage/text/text_file.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace storage = repotxn::storage;
  const std::string bytes(reinterpret_cast<const char*>(data), size);
  const auto lines = storage::DecodeTextLines(bytes);
  if (!lines.ok()) return 0;
  int previous = 0;
  for (const storage::TextLine& line : *lines) {
    if (line.number <= previous || line.text.empty()) std::abort();
    previous = line.number;
    if (line.text.find_first_of(std::string("\r\n\0", 3)) != std::string::npos) std::abort();
    if (storage::IsUtf8(bytes) && storage::StripSpaces(line.text) != line.text) std::abort();

    const auto count = storage::ParseByteSize(line.text);
    if (count.ok() && storage::ParseByteSize(absl::StrCat(*count)) != count) std::abort();
    const absl::Duration max = absl::Hours(1000);
    const auto span = storage::ParseTimeSpan(line.text, max, storage::BareNumber::kSeconds);
    if (!span.ok()) continue;
    std::string plain = absl::FormatDuration(*span);
    if (plain.ends_with('m')) plain += "in";  // A lone m could be months.
    if (storage::ParseTimeSpan(plain, max, storage::BareNumber::kRefused) != span) std::abort();
  }
  return 0;
}
