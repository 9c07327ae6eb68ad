// Nothing that `git fsck` prints can hide a line about damage, or leave a failure unexplained.
#include <cstdint>
#include <cstdlib>
#include <string>

#include "services/scan/fsck_verdict.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using repotxn::txn::JudgeFsck;
  const std::string text(reinterpret_cast<const char*>(data), size);
  const auto [damage, missing, unparsable, notes] = JudgeFsck({1, text, text});
  if (damage.empty() && missing.empty() && unparsable.empty() && notes.empty()) std::abort();
  const std::string errors = text + "\nerror: packed 01 from a.pack is corrupt\n" + text;
  if (JudgeFsck({4, text, errors}).damage.empty()) std::abort();
  return 0;
}
