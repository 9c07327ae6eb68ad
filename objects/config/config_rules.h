// Interprets the values in a repository's configuration file. Thread-safe.
#ifndef REPOTXN_OBJECTS_CONFIG_RULES_H_
#define REPOTXN_OBJECTS_CONFIG_RULES_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "storage/object_id.h"
#include "storage/ref_format.h"

namespace repotxn::objects {

struct ConfigEntry {
  std::string section;  // lower case
  bool has_subsection = false;
  std::string key;    // lower case
  std::string value;  // "true" if the line has no '='
  bool has_value = false;
  int line = 0;

  // "section.key", without the subsection.
  std::string name() const { return section + "." + key; }
};

// Whether a repository's configuration file may be used by our children. `text` is the file.
//
// Errors
//   kInvalidArgument     not the syntax of a Git configuration file; detail "line".
//   kFailedPrecondition  an `include` or `includeIf` section, or a promisor (partial clone)
//   setting; detail "line".
absl::Status CheckRepositoryConfig(absl::string_view text);

// The settings in file order. Errors: those of CheckRepositoryConfig().
absl::StatusOr<std::vector<ConfigEntry>> ParseConfigEntries(absl::string_view text);
// The same, one setting at a time. `header` is "section" or "section.subsection", as in Git's keys.
// With `checks_only_syntax`, includes and unsupported settings are visited like any other.
using ConfigVisitor = std::function<void(absl::string_view header, const ConfigEntry&)>;
absl::Status VisitConfigEntries(absl::string_view text, const ConfigVisitor& visit,
                                bool checks_only_syntax = false);

inline constexpr int64_t kConfigSizeMax = int64_t{1} << 62;
// An integer in C notation with an optional k, m or g.
std::optional<int64_t> ConfigNumber(const std::string& text, int64_t min, int64_t max);
std::optional<bool> ConfigBool(const std::string& text);

enum class ConfigFile : bool { kMain, kWorktree };

// Checks that stock Git can serve a repository of `format` with this `config` or `config.worktree`.
// Git exits on an invalid value of a setting that it knows, even if a later line overrides it.
// Unknown settings are accepted, except for extensions. `config` must declare `ref_format`.
//
// Errors: kInvalidArgument, with the detail "line" if one line is at fault.
absl::Status CheckConfigIsUsable(absl::string_view text, ObjectFormat format,
                                 ConfigFile file = ConfigFile::kMain,
                                 RefFormat ref_format = RefFormat::kFiles);

// How long the configuration asks to keep unreachable objects: gc.pruneExpire, or zero without it.
// Infinite for "never", for extensions.preciousObjects, and for anything that is not understood.
absl::Duration ConfiguredGrace(absl::string_view text);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_CONFIG_RULES_H_
