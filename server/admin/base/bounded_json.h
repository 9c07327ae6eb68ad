// Parses the JSON of requests and replies, which comes from an untrusted source.
//
// Thread-safe.
#ifndef REPOTXN_ADMIN_BOUNDED_JSON_H_
#define REPOTXN_ADMIN_BOUNDED_JSON_H_

#include <cstddef>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "server/admin/base/call.h"

namespace repotxn::admin {

// Accepts what storage/text/json_reader.h does. Returns kInvalidArgument with the line and the
// cause if `text` is malformed, nests more than `depth_max` arrays and objects, or has an object
// with a duplicate field or too many fields.
absl::StatusOr<Json> ParseBoundedJson(absl::string_view text, size_t depth_max);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_BOUNDED_JSON_H_
