// An accepted token is never a comment, and appending " RO" to a line never allows writes.
#include <cstdint>
#include <cstdlib>
#include <string>

#include "admin/token_file.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string text(reinterpret_cast<const char*>(data), size);
  const auto entries = repotxn::admin::ParseTokenFile(text);
  if (!entries.ok()) return 0;
  if (repotxn::admin::FirstToken(text).value_or("") != entries->front().token) std::abort();
  for (const repotxn::admin::TokenEntry& entry : *entries) {
    if (entry.token.front() == '#' || entry.token.front() == ';') std::abort();
    const auto again = repotxn::admin::ParseTokenFile(entry.token + " " + entry.name + " RO");
    if (!again.ok() || again->size() != 1 || again->front().right != repotxn::admin::Right::kRead) std::abort();
  }
  return 0;
}
