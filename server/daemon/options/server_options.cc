#include "server/daemon/options/server_options.h"

#include <algorithm>
#include <cstddef>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/admin/base/arguments.h"
#include "server/admin/base/backup_paths.h"
#include "server/daemon/options/config_file.h"
#include "server/daemon/options/option_table.h"
#include "services/backup_directory/directory_session.h"
#include "storage/base/clean_text.h"
#include "storage/bucket.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "storage/text/setting_value.h"

namespace repotxn::daemon {
namespace {

absl::Status BadValue(absl::string_view name, absl::string_view cause) {
  return absl::InvalidArgumentError(absl::StrCat("invalid value for --", name, ": ", cause));
}

absl::Status BadCommandLine(absl::string_view cause) {
  return absl::InvalidArgumentError(absl::StrCat(storage::CleanLine(cause), " (see --help)"));
}

std::vector<admin::OptionSpec> ServeOptionSpecs() {
  std::vector<admin::OptionSpec> specs = {
      {"config", "FILE",
       "read options from `key = value` lines, without the leading dashes; the command line takes "
       "precedence"}};
  OptionDraft defaults;
  for (const auto& [name, value, help, group] : ServeOptions(&defaults)) {
    const std::string initial = value.initial.empty() ? "" : absl::StrCat(" (", value.initial, ")");
    specs.push_back({name, value.name, help + initial, group, /*flag_takes_value=*/true});
  }
  return specs;
}

// A path that exists exactly as written, quotes and all, is refused. Otherwise a store that
// was created under such a name would be replaced by an empty one.
absl::StatusOr<std::string> ReadPathSetting(const Setting& setting) {
  const auto is_present = [&setting](const std::string& path) {
    return storage::IsPathPresent(setting.key == "store" ? path + "/STORE" : path);
  };
  absl::StatusOr<std::string> path = ConfigPath(setting.value);
  if ((path.ok() && *path == setting.value) || !is_present(setting.value)) return path;
  return absl::InvalidArgumentError(absl::StrCat(setting.value, " exists under exactly that name; write its full path in single quotes, or rename it"));
}

// These must exist, so looking for them in a second place changes no configuration that worked.
bool NamesInputFile(absl::string_view key) {
  return key == "cluster" || key == "token-file" || absl::StartsWith(key, "tls-");
}

bool NamesPath(OptionValue::Kind kind, const absl::StatusOr<std::string>& value) {
  if (kind == OptionValue::Kind::kLogDestination) return value.ok() && !IsLogKeyword(*value);
  if (kind == OptionValue::Kind::kPathOrUrl) return !value.ok() || !storage::IsBucketUrl(*value);
  return kind == OptionValue::Kind::kPath;
}

absl::Status ApplySetting(const ServeOption& option, const Setting& setting,
                          absl::string_view file) {
  absl::StatusOr<std::string> value = ConfigValue(setting.value);
  if (NamesPath(option.value.kind, value)) value = ReadPathSetting(setting);
  if (value.ok() && NamesInputFile(setting.key)) value = storage::FindBesideFile(*value, file);
  return value.ok() ? option.value.set(*value) : value.status();
}

absl::Status ApplyConfig(absl::string_view text, absl::string_view file,
                         const std::vector<ServeOption>& options) {
  std::vector<std::string> switches;
  for (const ServeOption& option : options) {
    if (option.value.name.empty()) switches.push_back(option.name);
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<Setting> settings, ParseConfig(text, switches));
  for (const Setting& setting : settings) {
    const auto option = std::find_if(options.begin(), options.end(), [&](const ServeOption& known) {
      return known.name == setting.key;
    });
    if (option == options.end()) {
      return ConfigError(setting.line,
                         absl::StrCat("unknown key ", setting.key,
                                      setting.key == "config"
                                          ? ": a file cannot include another; repeat --config"
                                          : ": expected an option listed by --help"));
    }
    if (const absl::Status status = ApplySetting(*option, setting, file); !status.ok()) {
      return ConfigError(setting.line, BadValue(setting.key, status.message()).message());
    }
  }
  return absl::OkStatus();
}

absl::Status ApplyConfigFile(const std::string& path, const FileReader& read_file,
                             const std::vector<ServeOption>& options) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string text, read_file(path));
  const absl::Status status = ApplyConfig(text, path, options);
  if (status.ok()) return status;
  return absl::InvalidArgumentError(
      storage::CleanLine(absl::StrCat("configuration file ", path, ", ", status.message())));
}

absl::Status ApplyArgument(const ServeOption& option, const std::string& value) {
  // A shell does not expand the ~ in --store=~/git.
  const bool is_path = option.value.kind != OptionValue::Kind::kPlain;
  const absl::Status status =
      option.value.set(is_path ? storage::ExpandHomeUnlessPresent(value) : value);
  return status.ok() ? status : BadValue(option.name, status.message());
}

absl::Status CheckTlsOptions(const OptionDraft& draft) {
  const ServerOptions& options = draft.options;
  if (options.tls_cert.empty() != options.tls_key.empty()) {
    return absl::InvalidArgumentError("--tls-cert and --tls-key must be given together");
  }
  if (draft.listen_scheme == "https" && options.tls_cert.empty()) {
    return BadValue("listen", "https:// needs --tls-cert and --tls-key");
  }
  if (draft.listen_scheme == "http" && !options.tls_cert.empty()) {
    return BadValue("listen", "with --tls-cert the server speaks only HTTPS; remove http://");
  }
  return absl::OkStatus();
}

absl::Status CheckCacheOptions(const ServerOptions& options) {
  const txn::BucketCacheOptions& bucket = options.store_options.bucket;
  if (bucket.url.empty()) {
    return bucket.cache_bytes > 0 ? absl::InvalidArgumentError("--cache-size needs --bucket URL")
                                  : absl::OkStatus();
  }
  return admin::CheckPackBucket(bucket.url, options.bucket_endpoint, options.store);
}

absl::Status CheckDraft(const OptionDraft& draft) {
  if (draft.options.store.empty()) return absl::InvalidArgumentError("serve needs --store DIR");
  if (!draft.has_listen) return absl::InvalidArgumentError("serve needs --listen HOST:PORT");
  REPOTXN_RETURN_IF_ERROR(CheckTlsOptions(draft));
  REPOTXN_RETURN_IF_ERROR(CheckCacheOptions(draft.options));
  return CheckBackupOptions(draft.options);
}

}  // namespace

absl::StatusOr<ServerOptions> ReadServerConfig(const std::string& path) {
  OptionDraft draft;
  REPOTXN_RETURN_IF_ERROR(ApplyConfigFile(path, ReadTextFile, ServeOptions(&draft)));
  REPOTXN_RETURN_IF_ERROR(CheckTlsOptions(draft));
  if (!draft.has_listen) draft.options.http.host.clear();
  return draft.options;
}

absl::Status CheckBackupOptions(const ServerOptions& options) {
  if (options.backup_directory.empty()) {
    return options.archive_log
               ? absl::InvalidArgumentError("--archive-log needs --backup-directory DIR")
               : absl::OkStatus();
  }
  if (!txn::backup::HostPathOf(options.backup_directory)) {
    const auto bucket =
        storage::OpenBucket(options.backup_directory, {.endpoint = options.bucket_endpoint});
    return bucket.ok() ? absl::OkStatus() : BadValue("backup-directory", bucket.status().message());
  }
  const auto paths = admin::BackupPaths::Below(options.backup_directory, options.store);
  return paths.ok() ? absl::OkStatus() : BadValue("backup-directory", paths.status().message());
}

absl::Status ParseListenAddress(absl::string_view text, std::string* host, int* port) {
  const absl::Status fault = BadValue("listen", "expected HOST:PORT or [IPv6]:PORT");
  const size_t colon = text.rfind(':');
  if (colon == absl::string_view::npos) return fault;
  absl::string_view name = text.substr(0, colon);
  const absl::string_view digits = text.substr(colon + 1);
  if (absl::ConsumePrefix(&name, "[")) {
    if (!absl::ConsumeSuffix(&name, "]") || !absl::StrContains(name, ':')) return fault;
  } else if (absl::StrContains(name, ':')) {
    return fault;
  }
  int number = 0;
  const bool is_number = digits.find_first_not_of("0123456789") == absl::string_view::npos &&
                         absl::SimpleAtoi(digits, &number);
  if (name.empty() || !is_number || number > 65535) return fault;
  if (name.find_first_of(" \t/,\"'") != absl::string_view::npos) return fault;
  *host = std::string(name.data(), name.size());
  *port = number;
  return absl::OkStatus();
}

std::string HostForUrl(absl::string_view host) {
  return absl::StrContains(host, ':') ? absl::StrCat("[", host, "]")
                                      : std::string(host.data(), host.size());
}

absl::StatusOr<CommandLine> ParseCommandLine(const std::vector<std::string>& words,
                                             const FileReader& read_file) {
  CommandLine line;
  for (const std::string& word : words) {
    if (word == "--help" || word == "-h" || words[0] == "help") {
      line.action = CommandLine::Action::kHelp;
    }
    if (word == "--version") line.action = CommandLine::Action::kVersion;
    if (line.action != CommandLine::Action::kServe) return line;
  }
  if (!words.empty() && words[0] == "check-cluster") {
    if (words.size() != 2) return BadCommandLine("check-cluster needs one file");
    line.action = CommandLine::Action::kCheckCluster;
    line.options.cluster_file = words[1];
    return line;
  }
  if (words.empty() || words[0] != "serve") {
    return BadCommandLine("missing or unknown command: expected serve");
  }
  absl::StatusOr<admin::ParsedArguments> given = admin::ParseArguments(ServeOptionSpecs(), words);
  if (!given.ok()) return BadCommandLine(given.status().message());
  if (given->words.size() > 1) return BadCommandLine("unknown option " + given->words[1]);

  OptionDraft draft;
  const std::vector<ServeOption> options = ServeOptions(&draft);
  for (const std::string& path : given->options["config"]) {
    REPOTXN_RETURN_IF_ERROR(
        ApplyConfigFile(storage::ExpandHomeUnlessPresent(path), read_file, options));
  }
  for (const ServeOption& option : options) {
    for (const std::string& value : given->options[option.name]) {
      REPOTXN_RETURN_IF_ERROR(ApplyArgument(option, value));
    }
  }
  REPOTXN_RETURN_IF_ERROR(CheckDraft(draft));
  line.options = draft.options;
  return line;
}

absl::StatusOr<CommandLine> ParseCommandLine(const std::vector<std::string>& words) {
  return ParseCommandLine(words, ReadTextFile);
}

std::string HelpText() {
  admin::HelpPage page;
  page.usages = {"repotxnd serve --store DIR --listen HOST:PORT [options]",
                 "repotxnd check-cluster FILE    (what `repotxn cluster check` runs; prints JSON)",
                 "repotxnd --help | --version"};
  page.description =
      "A Git server in which every push is a transaction. Defaults are in parentheses.";
  page.options = ServeOptionSpecs();
  page.footer =
      "SIZE is a number of bytes, or has a unit: 64M, 4 GiB. TIME is 500ms, 30s, 5min, 12h or 1d.\n"
      "Times for housekeeping and retention may be as long as 50y.\n"
      "The server prints `listening on URL` when it is ready. It reloads tokens and certificates\n"
      "on SIGHUP, and stops on SIGTERM or SIGINT. See also docs/reference/options.md.\n";
  return admin::FormatHelp(page);
}

std::string VersionText() { return absl::StrCat("repotxnd ", REPOTXN_VERSION_TEXT, "\n"); }

}  // namespace repotxn::daemon
