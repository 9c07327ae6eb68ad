// Decodes text files that people write: configuration, token and cluster files.
//
// All functions are pure and thread-safe. Returned views point into the argument.
#ifndef REPOTXN_STORAGE_TEXT_FILE_H_
#define REPOTXN_STORAGE_TEXT_FILE_H_

#include <cstddef>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::storage {

// Returns the text with LF line endings. Accepts UTF-8, UTF-16 with a byte order mark, and LF, CRLF
// or CR line endings. Drops a byte order mark at the start of any line, where concatenating files
// leaves one.
//
// Bytes of a legacy 8-bit encoding are kept, since they are harmless in a comment and valid in a
// file name. Use IsUtf8() where they are not acceptable.
//
// Returns kInvalidArgument with a message "line N: cause" for a NUL character or broken UTF-16.
absl::StatusOr<std::string> DecodeText(absl::string_view bytes);

struct TextLine {
  int number = 0;    // From 1.
  std::string text;  // Not empty; no whitespace at either end.
};

// Returns the lines of DecodeText() that are not blank, each passed through NormalizeSpaces().
absl::StatusOr<std::vector<TextLine>> DecodeTextLines(absl::string_view bytes);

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
