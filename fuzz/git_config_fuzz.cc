// A configuration that a transaction may write must be readable when a push is judged, and must
// fit only one object format.
#include <cstdint>
#include <cstdlib>

#include "objects/config_rules.h"
#include "objects/served_settings.h"
#include "protocol/fetch_policy.h"
#include "protocol/push_policy.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using repotxn::ObjectFormat;
  using repotxn::objects::CheckConfigIsUsable;
  const absl::string_view text(reinterpret_cast<const char*>(data), size);
  const bool fits_sha1 = CheckConfigIsUsable(text, ObjectFormat::kSha1).ok();
  const bool fits_sha256 = CheckConfigIsUsable(text, ObjectFormat::kSha256).ok();
  if (fits_sha1 && fits_sha256) std::abort();
  const auto config = repotxn::objects::ParsedConfig::Parse(text);
  if (config.ok()) {
    const auto faults = repotxn::objects::FindUnsupportedSettings(*config);
    const bool is_writable = (fits_sha1 || fits_sha256) && faults.ok() && faults->empty();
    const bool is_served = repotxn::protocol::PushPolicy::Parse(*config).ok() &&
                           repotxn::protocol::FetchPolicy::Parse(*config).ok();
    if (is_writable && !is_served) std::abort();
  }
  if (repotxn::objects::ConfiguredGrace(text) < absl::ZeroDuration()) std::abort();
  return 0;
}
