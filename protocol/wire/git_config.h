// The settings in the text of a Git configuration file.
//
// Section and key names compare without regard to case, subsections exactly. `include` sections are
// not followed.
//
// Immutable and thread-safe.
#ifndef REPOTXN_PROTOCOL_GIT_CONFIG_H_
#define REPOTXN_PROTOCOL_GIT_CONFIG_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "objects/config/parsed_config.h"

namespace repotxn::protocol {

class GitConfig {
 public:
  GitConfig() = default;
  // kInvalidArgument with the number of the line that breaks the syntax.
  static absl::StatusOr<GitConfig> Parse(absl::string_view text);

  // Values of `key` ("receive.denydeletes"; section and name in lower case) in file order.
  std::vector<std::string> All(absl::string_view key) const;
  // The last value as a truth value: true, yes, on, any number but 0, and a bare key; `fallback`
  // when absent or none of Git's words. For a protection use parsed(), which reports such a value.
  bool Bool(absl::string_view key, bool fallback) const;

  const objects::ParsedConfig& parsed() const { return parsed_; }

 private:
  objects::ParsedConfig parsed_;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_GIT_CONFIG_H_
