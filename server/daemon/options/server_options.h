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
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "protocol/options.h"
#include "server/daemon/http/http_server.h"
#include "txn/store.h"

namespace repotxn::daemon {

// The initializers, here and in the nested structs, are the defaults of the options. The rows in
// option_table.cc say what each field means. An empty path or URL turns its feature off.
struct ServerOptions {
  std::string store;
  std::string cluster_file;
  bool local_reads = false;
  std::string token_file;
  std::string git_program;
  std::string events_file;
  std::string webhook;
  std::string bucket_endpoint;
  std::string backup_directory;
  absl::Duration backup_age_max;  // Zero: a backup is never overdue.
  bool archive_log = false;
  std::string tls_cert;
  std::string tls_key;
  std::string tls_ca;
  std::string access_log = "-";
  absl::Duration stop_grace = absl::Seconds(30);
  int pushes_max = 64;
  int fetches_max = 64;
  int push_refs_max = static_cast<int>(protocol::PushRequestLimits().commands_max);
  absl::Duration packing_timeout = absl::Minutes(10);

  // The server passes these on. It overwrites the fields that follow from other options, such as
  // `http.tls`, `push.pack_bytes_max` and `store_options.archive_directory`.
  HttpServerOptions http;
  protocol::ReceivePackOptions push;
  protocol::UploadPackOptions fetch;
  txn::StoreOptions store_options;
};

struct CommandLine {
  enum class Action : uint8_t { kServe, kHelp, kVersion, kCheckCluster };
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

// The options of one configuration file, which need not be complete. Without `listen` the host is
// empty. The errors are those of ParseCommandLine().
absl::StatusOr<ServerOptions> ReadServerConfig(const std::string& path);

// kInvalidArgument if the backup directory is inside the store, or is missing for the archive.
absl::Status CheckBackupOptions(const ServerOptions& options);

// HOST:PORT, [IPv6]:PORT; port 0 to 65535.
absl::Status ParseListenAddress(absl::string_view text, std::string* host, int* port);
// As it stands in a URL: brackets around IPv6.
std::string HostForUrl(absl::string_view host);

std::string HelpText();
std::string VersionText();

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_SERVER_OPTIONS_H_
