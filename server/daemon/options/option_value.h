// The kinds of value that an option of `repotxnd serve` can have. Each function binds a kind to the
// field that the option sets. The field must outlive the result.
//
// Thread-compatible.
#ifndef REPOTXN_DAEMON_OPTIONS_OPTION_VALUE_H_
#define REPOTXN_DAEMON_OPTIONS_OPTION_VALUE_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"

namespace repotxn::daemon {

struct OptionValue {
  enum class Kind : uint8_t { kPlain, kPath, kLogDestination, kPathOrUrl };

  std::string name;  // Such as "SIZE". Empty for a switch.
  // What the field held when it was bound, as `set` reads it. Empty if the field was unset.
  std::string initial;
  // Returns kInvalidArgument with what was expected. The caller names the option.
  std::function<absl::Status(const std::string& text)> set;
  Kind kind = Kind::kPlain;
  std::string range = {};  // For help, such as "1 to 64". May be empty.
};

// How an option spells zero. For a retention time, `off` could also mean "never remove".
enum class ZeroValue : uint8_t { kRefused, kNumber, kOff, kNumberOrOff };

OptionValue SwitchValue(bool* field);
OptionValue CountValue(int* field, int min, int max);
// A positive number of bytes.
OptionValue SizeValue(int64_t* field);
// Like SizeValue(), but also 0 or `off`.
OptionValue SizeOrOffValue(int64_t* field);

// Up to 30 days. A bare number is seconds.
OptionValue TimeValue(absl::Duration* field, ZeroValue zero = ZeroValue::kRefused);
// Like TimeValue(), but up to 50 years.
OptionValue LongTimeValue(absl::Duration* field, ZeroValue zero);
// How long data is kept: up to 50 years with a unit, or `forever`.
OptionValue RetentionValue(absl::Duration* field, ZeroValue zero);
OptionValue RetentionValue(std::optional<absl::Duration>* field, ZeroValue zero);

OptionValue FileValue(std::string* field);
OptionValue DirectoryValue(std::string* field);
OptionValue DirectoryOrBucketValue(std::string* field);
// A file, "-" for standard error, or "" for no log.
OptionValue LogDestinationValue(std::string* field);

// True for a log destination that does not name a file.
bool IsLogKeyword(const std::string& text);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_OPTIONS_OPTION_VALUE_H_
