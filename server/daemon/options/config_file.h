// The syntax of the configuration file of repotxnd: one `key = value` per line.
// docs/reference/options.md describes it for users. This file does not know which keys exist.
//
// Errors are kInvalidArgument. Thread-compatible.
#ifndef REPOTXN_DAEMON_CONFIG_FILE_H_
#define REPOTXN_DAEMON_CONFIG_FILE_H_

#include <cstddef>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::daemon {

inline constexpr size_t kConfigBytesMax = 64 << 10;

struct Setting {
  int line = 0;       // from 1
  std::string key;    // [a-z][a-z0-9-]*, however it was spelled
  std::string value;  // as written, with any quotes and comment; not empty

  friend bool operator==(const Setting&, const Setting&) = default;
};

// Returns the settings in order. A key may appear once. One of `switches` that has no value gets
// "true". The message of an error starts with "line N: ", unless the file is too large.
absl::StatusOr<std::vector<Setting>> ParseConfig(absl::string_view text,
                                                 const std::vector<std::string>& switches = {});

// Returns Setting::value without its quotes and trailing comment.
absl::StatusOr<std::string> ConfigValue(absl::string_view written);

// Like ConfigValue(), for a path. Expands a leading ~ or $HOME. Almost any text is a valid path, so
// this refuses text that looks like the syntax of another format, unless it is quoted.
absl::StatusOr<std::string> ConfigPath(absl::string_view written);

// Returns kInvalidArgument about a line.
absl::Status ConfigError(int line, absl::string_view what);

// The content of a configuration file. kNotFound when it cannot be read, or is empty.
absl::StatusOr<std::string> ReadTextFile(const std::string& path);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_CONFIG_FILE_H_
