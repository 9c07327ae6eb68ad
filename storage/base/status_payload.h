// Payloads of absl::Status that people can read. Private to the library.
//
// Abseil prints a payload as a C string literal, so the encoding is text without quotes or
// backslashes: "name=value; name=value". A semicolon in a value is doubled. Thread-safe.
#ifndef REPOTXN_STORAGE_STATUS_PAYLOAD_H_
#define REPOTXN_STORAGE_STATUS_PAYLOAD_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"

namespace repotxn::storage {

struct StatusField {
  std::string name;   // Has no '='.
  std::string value;  // Any bytes.

  friend bool operator==(const StatusField&, const StatusField&) = default;
};

// Use this instead of making an absl::Cord from a temporary std::string. Clang 18 and later mangle
// that constructor differently from GCC, and so cannot link it against an Abseil that GCC built.
void SetPayloadText(absl::Status& status, absl::string_view url, absl::string_view text);

// Returns `status` with `fields` as its payload `url`. An OK status is returned unchanged.
absl::Status WithFields(absl::Status status, absl::string_view url,
                        const std::vector<StatusField>& fields);

// Returns no fields if the payload is absent or malformed.
std::vector<StatusField> FieldsOf(const absl::Status& status, absl::string_view url);

// Returns `status` with all payloads of `cause` added.
absl::Status WithPayloadsOf(absl::Status status, const absl::Status& cause);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_STATUS_PAYLOAD_H_
