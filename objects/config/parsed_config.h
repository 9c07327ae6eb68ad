// The settings of a Git configuration file, as Git reads them.
//
// Keys have Git's canonical form: "section.name" or "section.subsection.name", in lower case except
// for the subsection. Include directives are settings like any other; no other file is opened.
//
// Immutable, cheap to copy and thread-safe.
#ifndef REPOTXN_OBJECTS_PARSED_CONFIG_H_
#define REPOTXN_OBJECTS_PARSED_CONFIG_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"

namespace repotxn::objects {

class ParsedConfig {
 public:
  struct Setting {
    std::string key;
    std::optional<std::string> value;  // absent if the line has no '='
  };

  // Errors: kInvalidArgument for bad syntax, a NUL byte in a setting, or over 16 MiB of keys.
  static absl::StatusOr<ParsedConfig> Parse(absl::string_view text);

  // From the output of `git config --list --null`, in which Git has resolved the includes.
  static ParsedConfig FromListing(absl::string_view listing);

  // In file order.
  absl::Span<const Setting> settings() const;

  bool Has(absl::string_view key) const;
  // These return the last value of `key`, or `fallback` if it has none. As in Git, any invalid
  // value is an error (kFailedPrecondition), even if a later line overrides it.
  absl::StatusOr<bool> Bool(absl::string_view key, bool fallback) const;
  absl::StatusOr<int64_t> Number(absl::string_view key, int64_t fallback) const;

  // The values of transfer.hideRefs and `section`.hideRefs, in file order.
  absl::StatusOr<std::vector<std::string>> HiddenRefs(absl::string_view section) const;

  // kFailedPrecondition if the file includes another, whose settings are unknown.
  absl::Status CheckIsComplete() const;

 private:
  std::shared_ptr<const std::vector<Setting>> settings_;
};

// The text of a file that has exactly these settings.
std::string FormatConfig(absl::Span<const ParsedConfig::Setting> settings);

// The value of one setting. Errors: kFailedPrecondition, from InvalidSetting().
absl::StatusOr<bool> BoolOf(const ParsedConfig::Setting& setting);
absl::StatusOr<std::string> TextOf(const ParsedConfig::Setting& setting);
// "error", "warn" or "ignore".
absl::StatusOr<std::string> FsckSeverityOf(const ParsedConfig::Setting& setting);
// Expands a leading ~ or ~user. A relative path must stay inside the repository, because the
// repository's place in the store is not the one that it had.
absl::StatusOr<std::string> PathOf(const ParsedConfig::Setting& setting);
absl::Status InvalidSetting(const ParsedConfig::Setting& setting, absl::string_view expected);

// Whether the values of hideRefs hide a ref. The last pattern that matches decides.
bool IsRefHidden(absl::Span<const std::string> patterns, absl::string_view name);
// Whether `name` is `prefix` or lies below it. Slashes at the end of `prefix` do not count.
bool IsRefAtOrBelow(absl::string_view name, absl::string_view prefix);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_PARSED_CONFIG_H_
