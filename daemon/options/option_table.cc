#include "daemon/options/option_table.h"

#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "daemon/events/webhook.h"
#include "daemon/options/store_option_table.h"
#include "storage/status_macros.h"
#include "storage/text/setting_value.h"

namespace repotxn::daemon {
namespace {

using admin::OptionSpec;
using OptionKind = ServeOption::Kind;

constexpr int kThreadCountMax = 10'000;
constexpr int kSocketCountMax = 1'000'000;
constexpr absl::Duration kOptionDurationMax = absl::Hours(30 * 24);

ServeOption PathOption(OptionSpec spec, std::string ServerOptions::*field) {
  const bool is_directory = spec.value_name == "DIR";
  return {std::move(spec), OptionKind::kPath,
          [field, is_directory](const std::string& value, OptionDraft& draft) {
            if (value.empty() || (!is_directory && value.back() == '/')) {
              return absl::InvalidArgumentError(is_directory ? "expected a directory"
                                                             : "expected a file");
            }
            draft.options.*field = value;
            return absl::OkStatus();
          }};
}

ServeOption CountOption(OptionSpec spec, int ServerOptions::*field, int min, int max) {
  return {std::move(spec), OptionKind::kValue,
          [field, min, max](const std::string& value, OptionDraft& draft) -> absl::Status {
            REPOTXN_ASSIGN_OR_RETURN(const int64_t count, storage::ParseCount(value, min, max));
            draft.options.*field = static_cast<int>(count);
            return absl::OkStatus();
          }};
}

ServeOption SizeOption(OptionSpec spec, int64_t ServerOptions::*field) {
  return {std::move(spec), OptionKind::kValue,
          [field](const std::string& value, OptionDraft& draft) -> absl::Status {
            REPOTXN_ASSIGN_OR_RETURN(draft.options.*field, storage::ParseByteSize(value));
            return absl::OkStatus();
          }};
}

absl::StatusOr<absl::Duration> ParsePositiveDuration(const std::string& value) {
  REPOTXN_ASSIGN_OR_RETURN(
      const absl::Duration duration,
      storage::ParseTimeSpan(value, kOptionDurationMax, storage::BareNumber::kSeconds));
  if (duration > absl::ZeroDuration()) return duration;
  return absl::InvalidArgumentError("expected a duration above zero");
}

ServeOption DurationOption(OptionSpec spec, absl::Duration ServerOptions::*field) {
  return {std::move(spec), OptionKind::kValue,
          [field](const std::string& value, OptionDraft& draft) -> absl::Status {
            REPOTXN_ASSIGN_OR_RETURN(draft.options.*field, ParsePositiveDuration(value));
            return absl::OkStatus();
          }};
}

absl::Status SetListen(const std::string& value, OptionDraft& draft) {
  absl::string_view address = value;
  draft.listen_scheme.clear();
  for (const absl::string_view scheme : {"http", "https"}) {
    if (!absl::StartsWithIgnoreCase(value, absl::StrCat(scheme, "://"))) continue;
    draft.listen_scheme = std::string(scheme);
    address = absl::StripSuffix(address.substr(scheme.size() + 3), "/");
  }
  draft.has_listen = true;
  if (ParseListenAddress(address, &draft.options.host, &draft.options.port).ok()) {
    return absl::OkStatus();
  }
  const absl::StatusOr<int64_t> port =
      storage::ParseCount(absl::StripPrefix(address, ":"), 0, 65'535);
  if (!port.ok()) return absl::InvalidArgumentError("expected HOST:PORT or [IPv6]:PORT");
  return absl::InvalidArgumentError(absl::StrCat("expected HOST:PORT; write 127.0.0.1:", *port,
                                                 " for this machine only, or 0.0.0.0:", *port,
                                                 " for every interface"));
}

absl::Status SetCreateOnPush(const std::string& value, OptionDraft& draft) {
  REPOTXN_ASSIGN_OR_RETURN(draft.options.create_on_push, storage::ParseSwitch(value));
  return absl::OkStatus();
}

absl::Status SetLocalReads(const std::string& value, OptionDraft& draft) {
  REPOTXN_ASSIGN_OR_RETURN(draft.options.local_reads, storage::ParseSwitch(value));
  return absl::OkStatus();
}

absl::Status SetArchiveLog(const std::string& value, OptionDraft& draft) {
  REPOTXN_ASSIGN_OR_RETURN(draft.options.archive_log, storage::ParseSwitch(value));
  return absl::OkStatus();
}

absl::Status SetWebhook(const std::string& value, OptionDraft& draft) {
  std::string& url = draft.options.webhook;
  url = value;
  if (const size_t end = url.find("://"); end != std::string::npos) {
    url.replace(0, end, absl::AsciiStrToLower(url.substr(0, end)));
  }
  return ParseWebhookUrl(url).status();
}

absl::Status SetScrubInterval(const std::string& value, OptionDraft& draft) {
  const absl::StatusOr<absl::Duration> interval =
      absl::EqualsIgnoreCase(value, "off") ? absl::ZeroDuration() : ParsePositiveDuration(value);
  if (!interval.ok()) {
    return absl::InvalidArgumentError(absl::StrCat(interval.status().message(), ", or off"));
  }
  draft.options.scrub_interval = *interval;
  return absl::OkStatus();
}

absl::Status SetPackCache(const std::string& value, OptionDraft& draft) {
  const bool is_off = !storage::ParseSwitch(value).value_or(true);
  const absl::StatusOr<int64_t> bytes = is_off ? 0 : storage::ParseByteSize(value);
  if (!bytes.ok()) {
    return absl::InvalidArgumentError(absl::StrCat(bytes.status().message(), "; or 0 or off"));
  }
  draft.options.pack_cache_bytes_max = *bytes;
  return absl::OkStatus();
}

absl::Status SetAccessLog(const std::string& value, OptionDraft& draft) {
  if (value.empty() || value.back() == '/') {
    return absl::InvalidArgumentError("expected a file, - for standard error, or off");
  }
  if (IsLogKeyword(value)) {
    draft.options.access_log = storage::ParseSwitch(value).value_or(true) ? "-" : "";
  } else {
    draft.options.access_log = value;
  }
  return absl::OkStatus();
}

std::vector<ServeOption> MakeServeOptions() {
  using O = ServerOptions;
  const std::string network = "network";
  const std::string limits = "limits";
  std::vector<ServeOption> table = {
      PathOption({"store", "DIR", "root directory of the store; created if missing"}, &O::store),
      {{"listen", "HOST:PORT",
        "address to listen on; [::1]:8080 for IPv6; port 0 picks a free port"},
       OptionKind::kValue,
       SetListen},
      PathOption({"cluster", "FILE", "run as a cluster node; see docs/server/cluster.md"},
                 &O::cluster_file),
      {{"local-reads", "", "in a cluster, answer reads without asking etcd; they may be stale",
        "options", true},
       OptionKind::kValue,
       SetLocalReads},
      {{"create-on-push", "", "create a repository on the first push to it", "options", true},
       OptionKind::kValue,
       SetCreateOnPush},
      PathOption(
          {"token-file", "FILE",
           "access tokens, see docs/server/access.md; without it all requests are allowed and "
           "HOST must be a loopback address"},
          &O::token_file),
      PathOption({"git-program", "FILE", "the Git program to run (git on PATH)"}, &O::git_program),
      PathOption({"hooks-directory", "DIR", "hooks that run for every repository, before its own"},
                 &O::hooks_directory),
      PathOption({"events-file", "FILE", "append a line of JSON for every push to FILE"},
                 &O::events_file),
      {{"webhook", "URL",
        "POST each push event to an http:// or https:// URL, in order, retrying until the "
        "response is 2xx"},
       OptionKind::kValue,
       SetWebhook},
      {{"scrub-interval", "TIME", "how often every repository is verified, or `off` (7d)"},
       OptionKind::kValue,
       SetScrubInterval},
      SizeOption({"scrub-rate", "SIZE", "maximum bytes per second read by scrubbing (16 MiB)"},
                 &O::scrub_bytes_per_second),

      PathOption({"backup-directory", "DIR",
                  "where `repotxn backup` may write, outside the store; see docs/server/backup.md",
                  "backups"},
                 &O::backup_directory),
      {{"archive-log", "", "copy every commit to it, to restore any LSN or time", "backups", true},
       OptionKind::kValue,
       SetArchiveLog},
      DurationOption(
          {"archive-interval", "TIME", "the longest that a commit waits for that (10s)", "backups"},
          &O::archive_interval),
      SizeOption({"archive-max-lag", "SIZE",
                  "log kept while the archive fails; beyond it there is a gap (16 GiB)", "backups"},
                 &O::archive_lag_bytes_max),

      PathOption(
          {"tls-cert", "FILE", "PEM certificate chain; with --tls-key, serve HTTPS only", network},
          &O::tls_cert),
      PathOption({"tls-key", "FILE", "PEM private key of --tls-cert", network}, &O::tls_key),
      PathOption(
          {"tls-ca", "FILE",
           "PEM authorities to trust for webhooks and other nodes (those of the system)", network},
          &O::tls_ca),
      {{"access-log", "FILE",
        "append a line per request to FILE; `-` is standard error, `off` is no log (-)", network},
       OptionKind::kLogDestination,
       SetAccessLog},

      SizeOption(
          {"max-body-bytes", "SIZE", "maximum request body after decompression (4 GiB)", limits},
          &O::body_bytes_max),
      DurationOption({"request-timeout", "TIME", "maximum duration of a request (1h)", limits},
                     &O::request_timeout),
      DurationOption(
          {"idle-timeout", "TIME", "maximum time without traffic on a connection (30s)", limits},
          &O::idle_timeout),
      DurationOption({"hook-timeout", "TIME", "maximum duration of a hook (5m)", limits},
                     &O::hook_timeout),
      DurationOption({"pin-time", "TIME", "how long advertised refs stay fetchable (60s)", limits},
                     &O::pin_duration),
      {{"pack-cache", "SIZE", "disk space for cached fetch responses; 0 is no cache (1 GiB)",
        limits},
       OptionKind::kValue,
       SetPackCache},
      DurationOption(
          {"stop-grace", "TIME", "time for running requests to finish at shutdown (30s)", limits},
          &O::stop_grace),
      CountOption(
          {"open-connections", "N", "maximum open connections, idle ones included (16384)", limits},
          &O::open_connections_max, 1, kSocketCountMax),
      CountOption({"max-connections", "N", "maximum requests handled at once (256)", limits},
                  &O::connections_max, 1, kThreadCountMax),
      CountOption({"concurrent-pushes", "N", "maximum concurrent pushes; others wait (64)", limits},
                  &O::pushes_max, 1, kThreadCountMax),
      CountOption(
          {"concurrent-fetches", "N", "maximum concurrent fetches; others wait (64)", limits},
          &O::fetches_max, 1, kThreadCountMax),
      CountOption({"queue-length", "N",
                   "requests that may wait for each limit; others get 503 (1024)", limits},
                  &O::queue_length_max, 0, kSocketCountMax),
      DurationOption(
          {"queue-timeout", "TIME", "how long a request waits before it gets 503 (5m)", limits},
          &O::queue_timeout),
  };
  AddHousekeepingOptions(&table);
  return table;
}

}  // namespace

const std::vector<ServeOption>& ServeOptions() {
  static const auto* const options = new std::vector<ServeOption>(MakeServeOptions());
  return *options;
}

bool IsLogKeyword(const std::string& value) {
  return value == "-" || absl::EqualsIgnoreCase(value, "stderr") ||
         storage::ParseSwitch(value).ok();
}

}  // namespace repotxn::daemon
