// Command line of `repotxn` as a value.
//
//   repotxn --store DIR VERB                      (StoreVerbs(), AdminVerbs())
//   repotxn --server URL [--token-file FILE] VERB (AdminVerbs(), StoreVerb::on_server)
//   repotxn help [VERB] | [VERB] --help | --version
//
// `--json` turns the answer into one JSON document on standard output. Options may stand before,
// between or behind the words of a command, as `--name value` or `--name=value`; `--` ends them.
// A leading ~ in the path of a global option is expanded. Thread-safe.
#ifndef REPOTXN_CLI_COMMAND_LINE_H_
#define REPOTXN_CLI_COMMAND_LINE_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/cli/verbs/admin_verbs.h"
#include "storage/progress.h"
#include "storage/wait_limit.h"
#include "txn/repository_path.h"

namespace repotxn::cli {

enum class Verb : uint8_t { kHelp, kVersion, kStore, kAdmin };

struct StoreVerb;

struct CommandLine {
  Verb verb = Verb::kHelp;
  // Of kHelp: the words to explain (server/cli/verbs/help.h).
  std::vector<std::string> topic;
  // Root of the store as it was typed; relative to the working directory. Empty for help and
  // version, and with a server.
  std::string store;
  // URL of a server, and the file with the token for it; only of kAdmin.
  std::string server;
  std::string token_file;
  // PEM file of the authorities to trust for an https:// server; empty: those of the system.
  std::string tls_ca;
  // With a store; empty: the first `git` on PATH.
  std::string git_program;
  // Empty: as storage::BucketOptions::endpoint describes.
  std::string bucket_endpoint;
  // Of kAdmin. A flag among the options has an empty value.
  const AdminVerb* admin = nullptr;
  AdminArguments arguments;
  // Of kStore (server/cli/verbs/store_verbs.h).
  const StoreVerb* store_verb = nullptr;
  // Of `log list` (first LSN, most entries; 0: all) and `log show` (the LSN).
  uint64_t from_lsn = 0;
  size_t limit = 0;
  // Repository of `unadopt` and, optionally, `verify`; where `adopt` puts what it takes: with `--tree` a group, optionally.
  txn::RepositoryPath repository;
  bool has_repository = false;
  // Directory of `adopt` (taken from) and `unadopt` (given to), below the store's root.
  std::string directory;
  bool dry_run = false;
  bool accept_files = false;
  bool accept_objects = false;
  bool tree = false;
  bool json = false;
  // Set by RunCommand(): the progress line on a terminal, and what SIGINT and SIGTERM cancel.
  storage::ProgressCallback progress = {};
  storage::CancellationToken cancellation = {};
};

// Parses the arguments behind the program's name.
//
// Errors: kInvalidArgument with a message for people that names the argument; UsageText() tells the
// rest.
absl::StatusOr<CommandLine> ParseCommandLine(const std::vector<std::string>& arguments);

// What --help prints, newline at the end.
std::string UsageText();
// What --version prints, newline at the end.
std::string VersionText();

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_COMMAND_LINE_H_
