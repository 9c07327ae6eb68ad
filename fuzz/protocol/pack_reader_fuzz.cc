// The reader returns a prefix of its input, and finds the same end however the input is cut.
#include <cstdint>
#include <cstdlib>
#include <optional>
#include <string>

#include "objects/git_child.h"
#include "protocol/push/pack_reader.h"

namespace {

std::optional<std::string> ReadPackInSteps(const std::string& input, size_t step) {
  repotxn::protocol::PackReader reader(repotxn::objects::TextSource(input),
                                       repotxn::ObjectFormat::kSha1, 1 << 16);
  std::string pack;
  std::string buffer(step, '\0');
  while (true) {
    const absl::StatusOr<size_t> size = reader.Read(absl::MakeSpan(buffer));
    if (!size.ok()) return std::nullopt;
    if (*size == 0) return pack;
    pack.append(buffer, 0, *size);
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string input(reinterpret_cast<const char*>(data), size);
  const std::optional<std::string> pack = ReadPackInSteps(input, size + 1);
  if (pack != ReadPackInSteps(input, 1 + size % 7)) std::abort();
  if (pack && (!input.starts_with(*pack) || ReadPackInSteps(*pack, 1) != pack)) std::abort();
  return 0;
}
