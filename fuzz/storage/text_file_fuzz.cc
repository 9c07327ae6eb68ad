// Decoded text is clean UTF-8, and the value parsers keep their ranges on each of its lines.
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "storage/text/setting_value.h"
#include "storage/text/text_file.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace storage = repotxn::storage;
  const std::string bytes(reinterpret_cast<const char*>(data), size);
  const auto text = storage::DecodeText(bytes);
  if (!text.ok()) return 0;
  if (!storage::IsUtf8(bytes) || text->contains('\r') || text->contains('\0')) std::abort();
  for (const absl::string_view whole : absl::StrSplit(*text, '\n')) {
    const std::string line = storage::NormalizeSpaces(storage::StripSpaces(whole));
    if (storage::StripSpaces(line) != line) std::abort();

    const auto count = storage::ParseByteSize(line);
    if (count.ok() && storage::ParseByteSize(absl::StrCat(*count)) != count) std::abort();
    const absl::Duration max = absl::Hours(1000);
    const auto span = storage::ParseTimeSpan(line, max, storage::BareNumber::kSeconds);
    if (!span.ok()) continue;
    std::string plain = absl::FormatDuration(*span);
    if (plain.ends_with('m')) plain += "in";  // A lone m could be months.
    if (storage::ParseTimeSpan(plain, max, storage::BareNumber::kRefused) != span) std::abort();
  }
  return 0;
}
