// Manifests and dropped lists: whatever decodes must encode to the very same bytes.
#include <cstdint>
#include <cstdlib>
#include <string>

#include "wal/format/manifest_codec.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string bytes(reinterpret_cast<const char*>(data), size);
  const absl::string_view view(bytes.data(), bytes.size());
  repotxn::wal::FormatLevel level = 0;
  const auto manifest = repotxn::wal::DecodeManifestAndLevel(view, &level);
  if (manifest.ok()) {
    const std::string full = repotxn::wal::EncodeManifest(*manifest);
    const std::string compact = repotxn::wal::EncodeCompactManifest(*manifest);
    const bool is_compact = level == repotxn::wal::kCompactFormatLevel;
    if ((is_compact ? compact : full) != bytes) std::abort();
    // Both encodings say the same.
    const auto other = repotxn::wal::DecodeManifest(is_compact ? full : compact);
    if (!other.ok() || *other != *manifest) std::abort();
  }
  const auto dropped = repotxn::wal::DecodeDropped(view);
  if (dropped.ok() && repotxn::wal::EncodeDropped(*dropped) != bytes) std::abort();
  return 0;
}
