// Parses the values of options as people write them, on a command line or in a file.
//
// Errors are kInvalidArgument. Their message says what was expected, but does not name the option.
// All functions are thread-safe, provided that nothing modifies the environment.
#ifndef REPOTXN_STORAGE_SETTING_VALUE_H_
#define REPOTXN_STORAGE_SETTING_VALUE_H_

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace repotxn::storage {

// Accepts true, yes, on and 1, or false, no, off and 0, in any letter case.
absl::StatusOr<bool> ParseSwitch(absl::string_view text);

// Parses a whole number in [min, max]. Digits may be grouped: "10,000", "10 000" or "10_000".
absl::StatusOr<int64_t> ParseCount(absl::string_view text, int64_t min, int64_t max);

// Parses a positive number of bytes, such as "4096", "64M" or "1.5 GiB". As in GNU coreutils, K, M,
// G, T and KiB, MiB, GiB, TiB are powers of 1024, and KB, MB, GB, TB are powers of 1000. Letter
// case is ignored.
absl::StatusOr<int64_t> ParseByteSize(absl::string_view text);

enum class BareNumber : uint8_t { kSeconds, kRefused };

// Parses a duration in [0, max], such as "500ms", "5 min", "1.5h" or "1d 12h". Letter case is
// ignored, except that "M" is refused where it could also mean months. If `max` is above 30 days,
// so is "m", unless it follows hours or precedes seconds. `bare` says how to read a number other
// than 0 that has no unit.
absl::StatusOr<absl::Duration> ParseTimeSpan(absl::string_view text, absl::Duration max,
                                             BareNumber bare);

// Replaces a leading "~" or "~user" by that home directory. Fails if there is none.
absl::StatusOr<std::string> ExpandHome(absl::string_view path);

// Like ExpandHome(), but returns `path` unchanged if it exists as written or cannot be expanded.
std::string ExpandHomeUnlessPresent(const std::string& path);

// For a file that `configuration`, the path of another file, names for reading. Returns `path`
// unless it is relative, is not in the working directory, and exists beside `configuration`.
std::string FindBesideFile(const std::string& path, absl::string_view configuration);

// True if `path`, which is absolute or relative to the working directory, exists.
bool IsPathPresent(const std::string& path);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_SETTING_VALUE_H_
