// Parsing of JSON from an untrusted source.
//
// Copying or printing a Json value recurses once per level of nesting, and inserting a field takes
// time linear in the size of its object. Both are limited here while the text is read.
//
// Thread-safe.
#ifndef REPOTXN_ADMIN_BOUNDED_JSON_H_
#define REPOTXN_ADMIN_BOUNDED_JSON_H_

#include <cstddef>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "admin/base/call.h"

namespace repotxn::admin {

inline constexpr size_t kObjectFieldsMax = 256;

// Besides strict JSON, accepts what storage::DecodeText() does and, outside strings, comments
// (`//`, `/* */`, `#`), non-ASCII spaces and literals in any letter case. Takes time linear in the
// size of `text`.
//
// Returns kInvalidArgument if `text` is malformed, nests more than `depth_max` arrays and objects,
// or contains an object with a duplicate field or more than kObjectFieldsMax fields. A syntax error
// has its line, column and cause.
absl::StatusOr<Json> ParseBoundedJson(absl::string_view text, size_t depth_max);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_BOUNDED_JSON_H_
