#include "protocol/session/request_check.h"

#include <cstddef>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "protocol/hooks/git_hook.h"
#include "refs/ref_name.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

// Both reach a child through its environment, in which Linux limits a variable to 128 KiB. Git
// puts all patterns into one, and adds 24 bytes to each.
constexpr size_t kHiddenRefPatternsMax = 1000;
constexpr size_t kHostAdditionBytesMax = 64 << 10;

// Git accepts any text, but a pattern such as "refs/pull/*" or "pull" would silently hide nothing.
bool IsHiddenRefPattern(absl::string_view pattern) {
  absl::ConsumePrefix(&pattern, "!");
  absl::ConsumeSuffix(&pattern, "/");
  return pattern == "HEAD" || !refs::FindRefNameFault(absl::StrCat(pattern, "/x"));
}

absl::Status CheckRequestSettings(const RequestSettings& settings) {
  size_t bytes = 0;
  for (size_t i = 0; i < settings.hidden_refs.size(); ++i) {
    bytes += settings.hidden_refs[i].size();
    if (IsHiddenRefPattern(settings.hidden_refs[i])) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("invalid request: hidden_refs[", i,
                     "] is no pattern: expected a full ref name or a directory of refs, such as "
                     "refs/pull, without wildcards"));
  }
  if (settings.hidden_refs.size() > kHiddenRefPatternsMax || bytes > kHostAdditionBytesMax) {
    return absl::InvalidArgumentError(absl::StrCat("invalid request: expected at most ",
                                                   kHiddenRefPatternsMax, " hidden_refs of ",
                                                   kHostAdditionBytesMax, " bytes in all"));
  }
  if (settings.pack_bytes_max.value_or(1) <= 0) {
    return absl::InvalidArgumentError("invalid request: expected a positive pack_bytes_max");
  }
  return absl::OkStatus();
}

absl::Status CheckHookVariable(const std::string& name, const std::string& value) {
  const auto is_word = [](unsigned char c) { return absl::ascii_isalnum(c) || c == '_'; };
  if (name.empty() || absl::ascii_isdigit(static_cast<unsigned char>(name[0])) ||
      !absl::c_all_of(name, is_word)) {
    return absl::InvalidArgumentError(
        "invalid request: expected the name of a hook variable to match [A-Za-z_][A-Za-z0-9_]*");
  }
  if (IsServerHookVariable(name)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "invalid request: the server sets the hook variable ", name, ": expected another name"));
  }
  if (absl::StrContains(value, '\0')) {
    return absl::InvalidArgumentError(
        absl::StrCat("invalid request: expected no NUL byte in the hook variable ", name));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckHostAdditions(const Request& request) {
  REPOTXN_RETURN_IF_ERROR(CheckRequestSettings(request.settings));
  size_t bytes = 0;
  for (const auto& [name, value] : request.hook_variables) {
    bytes += name.size() + value.size();
    if (bytes > kHostAdditionBytesMax) {
      return absl::InvalidArgumentError(absl::StrCat(
          "invalid request: expected at most ", kHostAdditionBytesMax, " bytes of hook variables"));
    }
    REPOTXN_RETURN_IF_ERROR(CheckHookVariable(name, value));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::protocol
