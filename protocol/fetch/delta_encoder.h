// Computes a delta in Git's pack format (objects/format/pack_file.h). Private to protocol/.
// Thread-safe.
#ifndef REPOTXN_PROTOCOL_DELTA_ENCODER_H_
#define REPOTXN_PROTOCOL_DELTA_ENCODER_H_

#include <string>

#include "absl/strings/string_view.h"

namespace repotxn::protocol {

// Returns the delta that turns `base`, of less than 4 GiB, into `target`. Takes linear time.
std::string EncodeDelta(absl::string_view base, absl::string_view target);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_DELTA_ENCODER_H_
