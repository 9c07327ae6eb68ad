#include "protocol/wire/git_config.h"

#include "objects/config/config_rules.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {

absl::StatusOr<GitConfig> GitConfig::Parse(absl::string_view text) {
  GitConfig config;
  REPOTXN_ASSIGN_OR_RETURN(config.parsed_, objects::ParsedConfig::Parse(text));
  return config;
}

std::vector<std::string> GitConfig::All(absl::string_view key) const {
  std::vector<std::string> values;
  for (const objects::ParsedConfig::Setting& setting : parsed_.settings()) {
    if (key == setting.key) values.push_back(setting.value.value_or("true"));
  }
  return values;
}

bool GitConfig::Bool(absl::string_view key, bool fallback) const {
  const std::vector<std::string> values = All(key);
  return values.empty() ? fallback : objects::ConfigBool(values.back()).value_or(fallback);
}

}  // namespace repotxn::protocol
