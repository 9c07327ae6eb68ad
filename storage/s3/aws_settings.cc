#include "storage/s3/aws_settings.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <initializer_list>
#include <system_error>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "storage/base/clean_text.h"
#include "storage/os/host_paths.h"
#include "storage/s3/aws_file.h"
#include "storage/status_macros.h"
#include "storage/text/setting_value.h"
#include "storage/text/text_file.h"

namespace repotxn::storage {
namespace {

constexpr size_t kAwsFileBytesMax = 4 << 20;
constexpr absl::string_view kHowToGiveKeys =
    "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or put keys in ";

template <typename... Parts>
absl::Status BadAwsSetting(const Parts&... parts) {
  return absl::FailedPreconditionError(CleanLine(absl::StrCat(parts...)));
}

std::string FirstSet(std::initializer_list<absl::string_view> values) {
  for (const absl::string_view value : values) {
    if (!value.empty()) return std::string(value);
  }
  return "";
}

absl::string_view SettingOf(const AwsSection& settings, const char* name) {
  const auto found = settings.find(name);
  return found == settings.end() ? "" : StripSpaces(found->second);
}

std::string AwsPath(const AwsVariables& variables, const std::string& path) {
  if (!absl::StartsWith(path, "~/")) return path;
  return absl::StrCat(SettingOf(variables, "HOME"), path.substr(1));
}

absl::StatusOr<AwsFile> LoadAwsFile(const std::string& path) {
  // A service often cannot look into its home directory, and then has no such file.
  if (!IsPathPresent(path)) return AwsFile();
  const auto unreadable = [&] {
    return BadAwsSetting("cannot read ", path, ": ", std::generic_category().message(errno));
  };
  std::FILE* const stream = std::fopen(path.c_str(), "re");
  if (stream == nullptr) return unreadable();
  const absl::Cleanup close = [&] { static_cast<void>(std::fclose(stream)); };
  std::string bytes;
  std::array<char, 4096> piece{};
  while (const size_t size = std::fread(piece.data(), 1, piece.size(), stream)) {
    bytes.append(piece.data(), size);
    if (bytes.size() > kAwsFileBytesMax) return BadAwsSetting(path, " is too large");
  }
  if (std::ferror(stream) != 0) return unreadable();
  absl::StatusOr<AwsFile> file = ParseAwsFile(bytes);
  if (!file.ok()) return BadAwsSetting(path, ": ", file.status().message());
  return file;
}

bool HasAwsKey(const AwsCredentials& keys) {
  return !keys.access_key.empty() || !keys.secret_key.empty();
}

AwsCredentials KeysOfProfile(const AwsSection& profile) {
  return {std::string(SettingOf(profile, "aws_access_key_id")),
          std::string(SettingOf(profile, "aws_secret_access_key")),
          std::string(SettingOf(profile, "aws_session_token"))};
}

absl::Status CheckAwsKeys(const AwsCredentials& keys, absl::string_view source) {
  if (keys.access_key.empty() || keys.secret_key.empty()) {
    return BadAwsSetting(source, " lacks ",
                         keys.access_key.empty() ? "AWS_ACCESS_KEY_ID" : "AWS_SECRET_ACCESS_KEY");
  }
  const std::string all = absl::StrCat(keys.access_key, keys.secret_key, keys.session_token);
  if (std::all_of(all.begin(), all.end(), absl::ascii_isprint)) return absl::OkStatus();
  return BadAwsSetting("a key in ", source, " has a character that is not printable ASCII");
}

// The setting that would make AWS's own tools fetch credentials, or null. Roles and sign-on win
// over the keys of a profile, so using those keys would mean acting as somebody else.
const char* UnsupportedAwsSource(const AwsVariables& variables, const AwsSection& profile,
                                 bool has_keys) {
  const auto is_set = [&](const char* name) {
    return !SettingOf(variables, name).empty() || !SettingOf(profile, name).empty();
  };
  for (const char* name :
       {"role_arn", "sso_session", "sso_start_url", "AWS_WEB_IDENTITY_TOKEN_FILE"}) {
    if (is_set(name)) return name;
  }
  for (const char* name : {"credential_process", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
                           "AWS_CONTAINER_CREDENTIALS_FULL_URI"}) {
    if (!has_keys && is_set(name)) return name;
  }
  return nullptr;
}

}  // namespace

AwsVariables ProcessAwsVariables() {
  AwsVariables variables = {{"HOME", HomeDirectoryOf("").value_or("")}};
  for (const std::string& entry : ProcessEnvironment()) {
    std::pair<std::string, std::string> variable = absl::StrSplit(entry, absl::MaxSplits('=', 1));
    if (absl::StartsWith(entry, "AWS_")) variables.insert(std::move(variable));
  }
  return variables;
}

absl::StatusOr<AwsSettings> LoadAwsSettings(const AwsVariables& variables) {
  const auto variable = [&](const char* name) { return SettingOf(variables, name); };
  const std::string keys_path =
      AwsPath(variables, FirstSet({variable("AWS_SHARED_CREDENTIALS_FILE"), "~/.aws/credentials"}));
  const std::string config_path =
      AwsPath(variables, FirstSet({variable("AWS_CONFIG_FILE"), "~/.aws/config"}));
  REPOTXN_ASSIGN_OR_RETURN(AwsFile keys_file, LoadAwsFile(keys_path));
  REPOTXN_ASSIGN_OR_RETURN(AwsFile config, LoadAwsFile(config_path));

  const std::string title =
      "profile " + FirstSet({variable("AWS_PROFILE"), variable("AWS_DEFAULT_PROFILE"), "default"});
  if (title != "profile default" && !keys_file.contains(title) && !config.contains(title)) {
    return BadAwsSetting("the AWS ", title, " is in neither ", keys_path, " nor ", config_path);
  }
  AwsSection profile = keys_file[title];
  profile.insert(config[title].begin(), config[title].end());

  AwsSettings settings;
  AwsCredentials& keys = settings.credentials;
  keys = {std::string(variable("AWS_ACCESS_KEY_ID")),
          std::string(variable("AWS_SECRET_ACCESS_KEY")),
          std::string(variable("AWS_SESSION_TOKEN"))};
  settings.credentials_are_in_file = !HasAwsKey(keys);
  if (settings.credentials_are_in_file) {
    // The three values belong together, so they all come from one file.
    keys = KeysOfProfile(keys_file[title]);
    if (!HasAwsKey(keys)) keys = KeysOfProfile(config[title]);
    if (const char* source = UnsupportedAwsSource(variables, profile, HasAwsKey(keys))) {
      return BadAwsSetting("AWS credentials from ", source, " are not supported; ", kHowToGiveKeys,
                           keys_path, " and remove that setting");
    }
    if (!HasAwsKey(keys)) {
      return BadAwsSetting("the AWS ", title, " has no credentials; ", kHowToGiveKeys, keys_path);
    }
  }
  REPOTXN_RETURN_IF_ERROR(CheckAwsKeys(
      keys, settings.credentials_are_in_file ? "the AWS " + title : "the environment"));

  const std::string services = absl::StrCat("services ", SettingOf(profile, "services"));
  if (profile.contains("services") && !config.contains(services)) {
    return BadAwsSetting(config_path, " has no section [", services, "]");
  }
  settings.endpoint =
      FirstSet({variable("AWS_ENDPOINT_URL_S3"), variable("AWS_ENDPOINT_URL"),
                SettingOf(config[services], "s3.endpoint_url"),
                SettingOf(profile, "s3.endpoint_url"), SettingOf(profile, "endpoint_url")});
  if (settings.endpoint.empty() && config[services].contains("endpoint_url")) {
    // Ignoring it would send the requests to Amazon.
    return BadAwsSetting(config_path, ": in [", services, "], indent endpoint_url below 's3 ='");
  }
  settings.region = FirstSet({variable("AWS_REGION"), variable("AWS_DEFAULT_REGION"),
                              SettingOf(profile, "region"), "us-east-1"});
  settings.ca_bundle =
      AwsPath(variables, FirstSet({variable("AWS_CA_BUNDLE"), SettingOf(profile, "ca_bundle")}));
  return settings;
}

}  // namespace repotxn::storage
