// A configuration that a transaction may write must be readable when a push is judged, and must
// fit only one object format.
#include <cstdint>
#include <cstdlib>

#include "daemon/git_config.h"
#include "objects/config_rules.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using repotxn::ObjectFormat;
  using repotxn::objects::CheckConfigIsUsable;
  const absl::string_view text(reinterpret_cast<const char*>(data), size);
  const bool fits_sha1 = CheckConfigIsUsable(text, ObjectFormat::kSha1).ok();
  const bool fits_sha256 = CheckConfigIsUsable(text, ObjectFormat::kSha256).ok();
  if (fits_sha1 && fits_sha256) std::abort();
  if ((fits_sha1 || fits_sha256) && !repotxn::daemon::GitConfig::Parse(text).ok()) std::abort();
  if (repotxn::objects::ConfiguredGrace(text) < absl::ZeroDuration()) std::abort();
  return 0;
}
