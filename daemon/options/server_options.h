// The command line of repotxnd.
//
//   repotxnd serve [--config FILE] --store DIR --listen HOST:PORT [--create-on-push]
//       [--cluster FILE] [--token-file FILE] [--events-file FILE] [--webhook URL] [limits]
//
// Every option but --config may stand in the file instead, without its dashes (config_file.h); what
// the command line says wins. A key that is no option is an error with the number of its line.
//
// Thread-compatible.
#ifndef REPOTXN_DAEMON_SERVER_OPTIONS_H_
#define REPOTXN_DAEMON_SERVER_OPTIONS_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace repotxn::daemon {

// Values for the fields of txn::StoreOptions with similar names. One that is unset keeps its default.
struct HousekeepingSettings {
  std::optional<absl::Duration> interval;
  std::optional<int> concurrency;
  std::optional<absl::Duration> repack_interval;
  std::optional<absl::Duration> indexes_interval;
  std::optional<absl::Duration> unreachable_grace;
  std::optional<absl::Duration> undelete_retention;
  std::optional<absl::Duration> outcome_retention;
  std::optional<absl::Duration> ref_history_retention;
  std::optional<absl::Duration> ref_history_objects_kept;
  std::optional<int64_t> consumer_bytes_max;
};

struct ServerOptions {
  std::string store;  // absolute once the server has it
  std::string host = "127.0.0.1";
  int port = 0;
  bool create_on_push = false;
  std::string token_file;
  // Where committed ref changes are told; empty: nowhere.
  std::string events_file;
  std::string webhook;  // http[s]://HOST[:PORT][/PATH]
  // Configuration of a node of a replicated store (cluster/node_options.h); empty: the store is on this node alone.
  std::string cluster_file;

  int64_t body_bytes_max = int64_t{4} << 30;
  absl::Duration request_timeout = absl::Hours(1);
  absl::Duration idle_timeout = absl::Seconds(30);
  absl::Duration hook_timeout = absl::Minutes(5);
  absl::Duration pin_duration = absl::Seconds(60);
  // How long running requests may go on after a signal.
  absl::Duration stop_grace = absl::Seconds(30);
  int connections_max = 256;  // requests handled at once
  int pushes_max = 64;   // at once; more wait in a queue
  int fetches_max = 64;  // at once; more wait in a queue

  // See txn::StoreOptions.
  absl::Duration scrub_interval = absl::Hours(7 * 24);
  int64_t scrub_bytes_per_second = 16 << 20;
  HousekeepingSettings housekeeping = {};

  // The only place that the backup routes may use; empty: they are refused.
  std::string backup_directory = {};
  // Copy every log entry to it. See txn::StoreOptions for the other two.
  bool archive_log = false;
  absl::Duration archive_interval = absl::Seconds(10);
  int64_t archive_lag_bytes_max = int64_t{16} << 30;

  // PEM files. With both, the server speaks HTTPS only.
  std::string tls_cert;
  std::string tls_key;
  // Authorities to trust for webhooks and other nodes; empty: those of the system.
  std::string tls_ca;
  // A file that gets one line per request; "-" is standard error, and empty turns the log off.
  std::string access_log = "-";
  // Connections that may be open at once, idle ones included.
  int open_connections_max = 16384;
  // Requests that may wait for each concurrency limit, and for how long; others get 503.
  int queue_length_max = 1024;
  absl::Duration queue_timeout = absl::Minutes(5);
  // The Git program; empty: the first `git` on PATH.
  std::string git_program;
  // Hooks that run for every repository, before its own; empty: none.
  std::string hooks_directory;
  // Disk space for cached fetch responses; 0: no cache.
  int64_t pack_cache_bytes_max = int64_t{1} << 30;
  // In a cluster, answer reads from this node's state unless the request asks for more.
  bool local_reads = false;
};

struct CommandLine {
  enum class Action : uint8_t { kServe, kHelp, kVersion };
  Action action = Action::kServe;
  ServerOptions options;
};

// Gives the content of a file.
using FileReader = std::function<absl::StatusOr<std::string>(const std::string& path)>;

// Words after the program's name. kInvalidArgument with a sentence for people; kNotFound when the
// configuration file cannot be read.
absl::StatusOr<CommandLine> ParseCommandLine(const std::vector<std::string>& words,
                                             const FileReader& read_file);
absl::StatusOr<CommandLine> ParseCommandLine(const std::vector<std::string>& words);

// kInvalidArgument if the backup directory is inside the store, or is missing for the archive.
absl::Status CheckBackupOptions(const ServerOptions& options);

// The content of a configuration file. kNotFound when it cannot be read, or is empty.
absl::StatusOr<std::string> ReadTextFile(const std::string& path);

// HOST:PORT, [IPv6]:PORT; port 0 to 65535.
absl::Status ParseListenAddress(absl::string_view text, std::string* host, int* port);
// As it stands in a URL: brackets around IPv6.
std::string HostForUrl(absl::string_view host);

std::string HelpText();
std::string VersionText();

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_SERVER_OPTIONS_H_
