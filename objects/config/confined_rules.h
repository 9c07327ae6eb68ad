// What a writer who is confined to some repositories may not put into one of them: whatever makes
// the server, or Git in a hook, run a program or use a path outside the repository.
//
// The functions return why it is barred, or an empty string. Pure and thread-safe.
#ifndef REPOTXN_OBJECTS_CONFIG_CONFINED_RULES_H_
#define REPOTXN_OBJECTS_CONFIG_CONFINED_RULES_H_

#include <cstdint>
#include <string>

#include "absl/strings/string_view.h"
#include "objects/config/parsed_config.h"

namespace repotxn::objects {

// Whether Git reads settings from this file of a repository.
bool IsConfigFile(absl::string_view path);

// For writing the file `path`. `modes` is the union of its old and new permission bits, and
// `settings` are those that the repository has.
std::string WhyFileIsBarred(absl::string_view path, absl::string_view content, uint32_t modes,
                            const ParsedConfig& settings);

// For a setting in a file that replaces `before`, whose own settings may stay. The result does not
// quote the value.
std::string WhySettingIsBarred(const ParsedConfig::Setting& setting, const ParsedConfig& before);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_CONFIG_CONFINED_RULES_H_
