// A configuration that a transaction may write must be readable when a push is judged, and must
// fit only one object format. A change of its ref format keeps it usable.
#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <string>

#include "objects/child/served_settings.h"
#include "objects/config/config_rules.h"
#include "objects/config/ref_format_config.h"
#include "protocol/fetch/fetch_policy.h"
#include "protocol/push/push_policy.h"

namespace {

void CheckRefFormatEdits(absl::string_view text) {
  using repotxn::ObjectFormat;
  using repotxn::RefFormat;
  namespace objects = repotxn::objects;
  const auto declared = objects::DeclaredRefFormat(text);
  for (const RefFormat to : {RefFormat::kFiles, RefFormat::kReftable}) {
    const absl::StatusOr<std::string> edited = objects::ConfigWithRefFormat(text, to);
    if (!edited.ok()) continue;
    const auto now = objects::DeclaredRefFormat(*edited);
    if (!now.ok() || *now != to) std::abort();
    if (objects::ConfiguredGrace(*edited) != objects::ConfiguredGrace(text)) std::abort();
    for (const ObjectFormat hash : {ObjectFormat::kSha1, ObjectFormat::kSha256}) {
      const auto is_usable = [hash](absl::string_view config, RefFormat format) {
        return objects::CheckConfigIsUsable(config, hash, objects::ConfigFile::kMain, format).ok();
      };
      if (declared.ok() && is_usable(text, *declared) && !is_usable(*edited, to)) std::abort();
    }
  }
}

void CheckFormatKeepsSettings(const repotxn::objects::ParsedConfig& config) {
  const auto again = repotxn::objects::ParsedConfig::Parse(FormatConfig(config.settings()));
  const auto is_same = [](const auto& a, const auto& b) {
    return a.key == b.key && a.value == b.value;
  };
  if (again.ok() && !std::ranges::equal(again->settings(), config.settings(), is_same))
    std::abort();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using repotxn::ObjectFormat;
  using repotxn::objects::CheckConfigIsUsable;
  const absl::string_view text(reinterpret_cast<const char*>(data), size);
  const bool fits_sha1 = CheckConfigIsUsable(text, ObjectFormat::kSha1).ok();
  const bool fits_sha256 = CheckConfigIsUsable(text, ObjectFormat::kSha256).ok();
  if (fits_sha1 && fits_sha256) std::abort();
  const auto config = repotxn::objects::ParsedConfig::Parse(text);
  if (config.ok()) {
    CheckFormatKeepsSettings(*config);
    const auto faults = repotxn::objects::FindUnsupportedSettings(*config);
    const bool is_writable = (fits_sha1 || fits_sha256) && faults.ok() && faults->empty();
    const bool is_served = repotxn::protocol::PushPolicy::Parse(*config).ok() &&
                           repotxn::protocol::FetchPolicy::Parse(*config).ok();
    if (is_writable && !is_served) std::abort();
  }
  if (repotxn::objects::ConfiguredGrace(text) < absl::ZeroDuration()) std::abort();
  CheckRefFormatEdits(text);
  return 0;
}
