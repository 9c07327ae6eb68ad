// The records of a payload journal: whatever decodes must encode to the very same bytes.
#include <cstdint>
#include <cstdlib>
#include <string>

#include "wal/format/journaled_file.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  // A fuzzer does not guess a checksum, so the input is also the content of a valid record.
  const absl::string_view input(reinterpret_cast<const char*>(data), size);
  std::string bytes, encoded;
  repotxn::wal::AppendJournaledFile({{}, 0, input}, &bytes);
  bytes.append(input.data(), input.size());
  absl::string_view rest = bytes;
  while (const auto record = repotxn::wal::ConsumeJournaledFile(&rest))
    repotxn::wal::AppendJournaledFile(*record, &encoded);
  if (rest.size() > size || encoded + std::string(rest) != bytes) std::abort();
  return 0;
}
