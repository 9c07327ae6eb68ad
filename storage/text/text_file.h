// Decodes text files that people write: configuration, token and cluster files.
//
// All functions are pure and thread-safe. Returned views point into the argument.
#ifndef REPOTXN_STORAGE_TEXT_FILE_H_
#define REPOTXN_STORAGE_TEXT_FILE_H_

#include <cstddef>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::storage {

// Returns UTF-8 text without its byte order mark, and with LF for each CRLF or CR.
//
// Returns kInvalidArgument for another encoding, and for a C0 control that is not whitespace. The
// message is "line N: remedy", and does not quote the text.
absl::StatusOr<std::string> DecodeText(absl::string_view bytes);

// Replaces non-ASCII spaces, such as the non-breaking space, by ' ' and drops zero-width ones.
std::string NormalizeSpaces(absl::string_view text);

// Returns the size in bytes of the whitespace character that starts `text`, or 0. Non-ASCII and
// zero-width spaces count as whitespace.
size_t LeadingSpaceBytes(absl::string_view text);

// Removes such whitespace from both ends.
absl::string_view StripSpaces(absl::string_view text);

bool IsUtf8(absl::string_view text);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_TEXT_FILE_H_
