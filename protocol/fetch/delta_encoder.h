// Computes a delta in Git's pack format (objects/format/pack_file.h). Private to protocol/.
// Thread-safe.
#ifndef REPOTXN_PROTOCOL_DELTA_ENCODER_H_
#define REPOTXN_PROTOCOL_DELTA_ENCODER_H_

#include <array>
#include <cstdint>
#include <string>

#include "absl/strings/string_view.h"

namespace repotxn::protocol {

// Returns the delta that turns `base`, of less than 4 GiB, into `target`. Takes linear time.
std::string EncodeDelta(absl::string_view base, absl::string_view target);

// A MinHash of the content. The share of places in which two sketches agree estimates how much
// their contents have in common. A place that is 0 says nothing.
using ContentSketch = std::array<uint32_t, 16>;
ContentSketch SketchOf(absl::string_view content);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_DELTA_ENCODER_H_
