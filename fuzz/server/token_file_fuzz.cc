// The server and the client agree on the first token, and an accepted entry can be written in the
// clean form, with or without a Windows encoding, and read back.
#include <cstdint>
#include <cstdlib>
#include <string>

#include "server/admin/base/token_file.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace admin = repotxn::admin;
  const std::string text(reinterpret_cast<const char*>(data), size);
  const auto entries = admin::ParseTokenFile(text);
  if (!entries.ok()) return 0;
  if (admin::FirstToken(text).value_or("") != entries->front().token) std::abort();
  for (const admin::TokenEntry& entry : *entries) {
    if (entry.right == admin::Right::kNone || entry.token.size() < 16) std::abort();
    // Dropping a zero-width space can join stray bytes into another space.
    bool is_quotable = true;
    for (const char c : entry.token + entry.name) is_quotable &= c != '"' && (c & 0x80) == 0;
    if (!is_quotable) continue;
    const std::string prefix = entry.prefix.is_whole_store() ? "" : entry.prefix.path() + "/";
    const std::string line = '"' + entry.token + "\" \"" + entry.name + "\" RO " + prefix;
    for (const std::string& file : {line, "\xef\xbb\xbf" + line + " # rw\r\n"}) {
      const auto again = admin::ParseTokenFile(file);
      if (!again.ok() || again->size() != 1) std::abort();
      const admin::TokenEntry& same = again->front();
      if (same.token != entry.token || same.name != entry.name) std::abort();
      if (same.right != admin::Right::kRead || same.prefix.path() != entry.prefix.path()) {
        std::abort();
      }
    }
  }
  return 0;
}
