// How repotxn treats each setting and hook that affects a Git server.
// docs/reference/git-settings.md shows the same table. Thread-safe.
#ifndef REPOTXN_OBJECTS_SERVED_SETTINGS_H_
#define REPOTXN_OBJECTS_SERVED_SETTINGS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "objects/config/parsed_config.h"

namespace repotxn::objects {

enum class SettingSupport : uint8_t {
  kObeyed,
  kNoEffect,     // nor has it any in `git http-backend` with a bare repository
  kUnsupported,  // refused when written, reported when adopted
};

struct ServedSetting {
  // A key as Git's manual spells it, in which <word> stands for any text; or the path of a hook.
  absl::string_view name;
  SettingSupport support = SettingSupport::kObeyed;
  // For kUnsupported: why, and the values that are accepted because they ask for what repotxn does
  // anyway, separated by spaces.
  absl::string_view reason = {};
  absl::string_view accepted = {};
};

absl::Span<const ServedSetting> ServedSettings();

// One message for each setting in `config` that would not be obeyed. A value that a later line
// overrides counts too; one that `before` has for the same key does not. Errors: those of
// IsFsckMessageId().
absl::StatusOr<std::vector<std::string>> FindUnsupportedSettings(const ParsedConfig& config,
                                                                 const ParsedConfig& before = {});

// One message, with the remedy, for each setting that would make every push fail or that defines a
// server-side hook which would not run. Errors: those of IsFsckMessageId().
absl::StatusOr<std::vector<std::string>> FindSettingsThatBreakPushes(const ParsedConfig& config);

// Whether `name`, such as "update", is that of a hook that repotxn runs.
bool IsServedHook(absl::string_view name);

// A message if `path` in a repository is a hook that Git's server would run and repotxn never runs;
// otherwise empty.
std::string UnsupportedHookMessage(absl::string_view path);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_SERVED_SETTINGS_H_
