#include "cli/command_line.h"

#include <map>
#include <optional>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "storage/status_macros.h"

namespace repotxn::cli {
namespace {

constexpr absl::string_view kVersion = "0.1.0";

absl::Status Usage(absl::string_view text) { return absl::InvalidArgumentError(text); }

// Options as they were typed, before anybody knows which command they belong to.
struct Options {
  std::optional<std::string> store;
  std::optional<std::string> server;
  std::optional<std::string> token_file;
  std::optional<std::string> tls_ca;
  std::optional<std::string> from;
  // Those of AdminVerb::options, without dashes.
  std::map<std::string, std::optional<std::string>> admin;
  bool json = false;
  bool dry_run = false;
  bool tree = false;
  bool accept_files = false;
  bool all = false;
  bool help = false;
  bool version = false;
};

// Where an option's value is stored; null for an option without value, which sets a flag.
std::optional<std::string>* ValueOption(absl::string_view name, Options& options) {
  if (name == "--store") return &options.store;
  if (name == "--server") return &options.server;
  if (name == "--token-file") return &options.token_file;
  if (name == "--tls-ca") return &options.tls_ca;
  if (name == "--from") return &options.from;
  if (absl::ConsumePrefix(&name, "--") && IsAdminOption(std::string(name))) {
    return &options.admin[std::string(name)];
  }
  return nullptr;
}

bool* FlagOption(absl::string_view name, Options& options) {
  if (name == "--json") return &options.json;
  if (name == "--dry-run") return &options.dry_run;
  if (name == "--accept-files") return &options.accept_files;
  if (name == "--tree") return &options.tree;
  if (name == "--all") return &options.all;
  if (name == "--help" || name == "-h") return &options.help;
  if (name == "--version") return &options.version;
  return nullptr;
}

// Takes one option at `index`, and its value, which may be the next argument; `index` ends at the
// last one taken.
absl::Status TakeOption(const std::vector<std::string>& arguments, size_t& index,
                        Options& options) {
  const std::string& argument = arguments[index];
  const size_t equals = argument.find('=');
  const std::string name = argument.substr(0, equals);
  if (bool* flag = FlagOption(name, options); flag != nullptr) {
    if (equals != std::string::npos) return Usage(absl::StrCat(name, " takes no value"));
    *flag = true;
    return absl::OkStatus();
  }
  std::optional<std::string>* value = ValueOption(name, options);
  if (value == nullptr) return Usage(absl::StrCat("unknown option ", name));
  if (value->has_value()) return Usage(absl::StrCat(name, " is given twice"));
  if (equals != std::string::npos) {
    *value = argument.substr(equals + 1);
  } else if (index + 1 < arguments.size()) {
    *value = arguments[++index];
  } else {
    return Usage(absl::StrCat(name, " needs a value"));
  }
  if ((*value)->empty()) return Usage(absl::StrCat(name, " needs a value that is not empty"));
  return absl::OkStatus();
}

struct VerbRule {
  Verb verb;
  std::vector<std::string> words;
  // Operands behind the words: at least, at most.
  size_t operands_min;
  size_t operands_max;
  bool takes_consumer = false;   // its operand, not a repository
  bool takes_directory = false;  // as the first operand
  bool takes_dry_run = false;
};

const std::vector<VerbRule>& Rules() {
  static const std::vector<VerbRule>* const rules = new std::vector<VerbRule>{
      {Verb::kInit, {"init"}, 0, 0},
      {Verb::kLogVerify, {"log", "verify"}, 0, 0},
      {Verb::kLogList, {"log", "list"}, 0, 0},
      {Verb::kLogShow, {"log", "show"}, 1, 1},
      {Verb::kRecover, {"recover"}, 0, 0},
      {Verb::kRebuildCatalogue, {"rebuild-catalogue"}, 0, 0},
      {Verb::kVerify, {"verify"}, 0, 1},
      {Verb::kConsumersList, {"consumers", "list"}, 0, 0},
      {Verb::kConsumersDrop, {"consumers", "drop"}, 1, 1, true},
      {Verb::kAdopt, {"adopt"}, 1, 2, false, true, true},
      {Verb::kUnadopt, {"unadopt"}, 2, 2, false, true},
      {Verb::kReconcile, {"reconcile"}, 0, 0, false, false, true},
  };
  return *rules;
}

bool BeginsWith(const std::vector<std::string>& words, const std::vector<std::string>& prefix) {
  if (words.size() < prefix.size()) return false;
  for (size_t i = 0; i < prefix.size(); ++i) {
    if (words[i] != prefix[i]) return false;
  }
  return true;
}

std::string Joined(const std::vector<std::string>& words) {
  std::string text;
  for (const std::string& word : words) absl::StrAppend(&text, text.empty() ? "" : " ", word);
  return text;
}

absl::StatusOr<const VerbRule*> FindRule(const std::vector<std::string>& words) {
  for (const VerbRule& rule : Rules()) {
    if (!BeginsWith(words, rule.words)) continue;
    const size_t operands = words.size() - rule.words.size();
    if (operands < rule.operands_min)
      return Usage(absl::StrCat(Joined(rule.words), rule.takes_consumer    ? " needs the name of a consumer"
                                                    : rule.takes_directory ? " needs a directory and a repository path"
                                                    : rule.verb == Verb::kLogShow ? " needs an LSN"
                                                                                  : " needs a repository path"));
    if (operands > rule.operands_max) {
      return Usage(absl::StrCat("unexpected argument ",
                                words[rule.words.size() + rule.operands_max], " after ",
                                Joined(rule.words)));
    }
    return &rule;
  }
  return Usage(absl::StrCat("unknown command ", Joined(words)));
}

// Options of the administration that were given.
std::map<std::string, std::string> GivenOptions(const Options& options) {
  std::map<std::string, std::string> given;
  for (const auto& [name, value] : options.admin) {
    if (value.has_value()) given[name] = *value;
  }
  if (options.all) given["all"] = "";
  return given;
}

absl::Status ReadAdminVerb(const AdminVerb& verb, const std::vector<std::string>& words,
                           const Options& options, CommandLine& command) {
  command.verb = Verb::kAdmin;
  command.admin = &verb;
  if (command.store.empty() && command.server.empty()) {
    return Usage("--store is missing (or --server)");
  }
  if (options.token_file.has_value() && command.server.empty()) {
    return Usage("--token-file requires --server");
  }
  if (options.dry_run || options.tree) {
    return Usage(absl::StrCat(options.dry_run ? "--dry-run" : "--tree", " is not valid for ", Joined(verb.words)));
  }
  command.tls_ca = options.tls_ca.value_or("");
  command.token_file = options.token_file.value_or("");
  std::map<std::string, std::string> given = GivenOptions(options);
  if (options.from.has_value()) given["from"] = *options.from;
  REPOTXN_ASSIGN_OR_RETURN(command.arguments, ReadAdminArguments(verb, words, given));
  // What only the call's own reading can find.
  return verb.call(command.arguments).status();
}

// Of a verb that is none of the administration's.
absl::Status CheckOptions(const VerbRule& rule, const Options& options) {
  const bool is_list = rule.verb == Verb::kLogList;
  std::map<std::string, std::string> given = GivenOptions(options);
  if (is_list) given.erase("limit");
  if (options.from.has_value() && !is_list) given["from"] = "";
  if (options.token_file.has_value()) given["token-file"] = "";
  if (given.empty()) return absl::OkStatus();
  return Usage(
      absl::StrCat("--", given.begin()->first, " is not valid for ", Joined(rule.words)));
}

absl::Status ReadLogBounds(const VerbRule& rule, const std::vector<std::string>& words,
                           const Options& options, CommandLine& command) {
  const std::string lsn = rule.verb == Verb::kLogShow ? words.back() : options.from.value_or("1");
  if (!absl::SimpleAtoi(lsn, &command.from_lsn) || command.from_lsn == 0) {
    return Usage(absl::StrCat("invalid LSN ", lsn, ": expected a positive number"));
  }
  const std::map<std::string, std::string> given = GivenOptions(options);
  const auto limit = given.find("limit");
  if (limit == given.end()) return absl::OkStatus();
  uint64_t number = 0;
  if (!absl::SimpleAtoi(limit->second, &number) || number == 0) {
    return Usage("invalid value for --limit: expected a positive number");
  }
  command.limit = number;
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<CommandLine> ParseCommandLine(const std::vector<std::string>& arguments) {
  Options options;
  std::vector<std::string> words;
  bool only_words = false;
  for (size_t i = 0; i < arguments.size(); ++i) {
    const std::string& argument = arguments[i];
    if (!only_words && argument == "--") {
      only_words = true;
    } else if (!only_words && argument.size() > 1 && argument[0] == '-') {
      REPOTXN_RETURN_IF_ERROR(TakeOption(arguments, i, options));
    } else {
      words.push_back(argument);
    }
  }

  CommandLine command;
  command.json = options.json;
  if (options.help || options.version) {
    command.verb = options.help ? Verb::kHelp : Verb::kVersion;
    return command;
  }
  if (words.empty()) return Usage("no command given");
  if (options.server.has_value() && options.store.has_value()) {
    return Usage("--store and --server are mutually exclusive");
  }
  if (options.accept_files && words.front() != "verify") {
    return Usage("--accept-files is only valid for verify");
  }
  command.accept_files = options.accept_files;
  command.store = options.store.value_or("");
  command.server = options.server.value_or("");
  if (const AdminVerb* verb = FindAdminVerb(words); verb != nullptr) {
    REPOTXN_RETURN_IF_ERROR(ReadAdminVerb(*verb, words, options, command));
    return command;
  }
  REPOTXN_ASSIGN_OR_RETURN(const VerbRule* rule, FindRule(words));
  command.verb = rule->verb;
  if (!options.store.has_value()) return Usage("--store is missing");
  REPOTXN_RETURN_IF_ERROR(CheckOptions(*rule, options));
  if (rule->verb == Verb::kLogList || rule->verb == Verb::kLogShow) {
    REPOTXN_RETURN_IF_ERROR(ReadLogBounds(*rule, words, options, command));
    return command;
  }
  if (options.dry_run && !rule->takes_dry_run) {
    return Usage(absl::StrCat("--dry-run is not valid for ", Joined(rule->words)));
  }
  if (options.tree && rule->verb != Verb::kAdopt) {
    return Usage(absl::StrCat("--tree is not valid for ", Joined(rule->words)));
  }
  command.dry_run = options.dry_run;
  command.tree = options.tree;
  size_t operands = words.size() - rule->words.size();
  if (rule->takes_directory) {
    command.directory = words[rule->words.size()];
    if (--operands == 0 && !command.tree) return Usage("adopt needs a repository path");
  }
  if (rule->takes_consumer) {
    command.consumer = words.back();
  } else if (operands > 0) {
    const std::string& path = words.back();
    auto parsed = txn::RepositoryPath::ParseUrl(absl::string_view(path.data(), path.size()));
    if (!parsed.ok())
      return Usage(
          absl::StrCat("invalid repository path: ", path, ": ", parsed.status().message()));
    command.repository = *std::move(parsed);
    command.has_repository = true;
  }
  return command;
}

std::string UsageText() {
  return R"(usage: repotxn --store DIR COMMAND [--json]
       repotxn --server URL [--token-file FILE] COMMAND [--json]

Manages a repotxn store, either directly while no server has it open (--store) or through a running
server (--server).

commands for --store or --server
  repo create PATH [--object-format sha1|sha256] [--head REF]
                             create a repository and its parent groups
  repo list [--prefix P]     list repositories: id, object format, path
  repo show PATH             show a repository: id, format, partition, HEAD, links, refs
  repo delete PATH           delete a repository and free its path; prints the id for undelete
  repo undelete ID PATH      restore a deleted repository
  repo deleted               list the deleted repositories that can still be restored
  repo purge ID|PATH         permanently remove a deleted repository and free its space
  repo move PATH NEW         rename a repository
  repo fork PATH NEW         create NEW with the refs of PATH, borrowing its objects
  repo pool PATH NEW         create the pool NEW with all objects of PATH, and link PATH to it
  repo link PATH POOL        borrow the objects of POOL
  repo unlink PATH POOL      copy the borrowed objects and stop borrowing from POOL
  refs list PATH [--prefix P]
  refs get PATH NAME
  refs set PATH NAME VALUE [--old VALUE]
  refs delete PATH NAME [--old VALUE]
                             VALUE is an object id, 'ref: NAME', or 'absent'
  head get PATH
  head set PATH NAME [--old VALUE]
  file list PATH [DIRECTORY] list files other than refs and objects, such as config and hooks
  file get PATH FILE         print a file's exact content
  file put PATH FILE CONTENT [--mode 0755]
  file put PATH FILE --content-of LOCAL-FILE [--mode 0755]
  file delete PATH FILE
  group list [GROUP]
  group remove GROUP         remove an empty group
  key get KEY                keys belong to the store, to --partition N or to --repository PATH
  key put KEY VALUE
  key delete KEY
  key list [--first KEY] [--end KEY]
  housekeeping plan [PATH]   show the tasks that one or all repositories need, and why
  housekeeping run [PATH] [--all | --task NAMES] [--expire now|TIME]
                             run the needed tasks, all tasks, or a comma-separated list of
                             pack-refs, merge-packs, repack and indexes. A repack removes
                             unreachable objects older than TIME (such as 36h; default 14d)
  housekeeping status [PATH] show pending and running tasks and the last result of each
  housekeeping pause, housekeeping resume
                             pause or resume background tasks; a server restart resumes them
  scrub run [PATH]           verify checksums now; a cluster node also repairs itself from its peers
  scrub status [PATH]        show known damage and the time of the last verification
  cluster members            list the nodes, their liveness and progress, and the log owner
  cluster status             show current risks and the state of each node and of the log
  cluster transfer NODE      transfer log ownership to NODE without failing pushes
  cluster add NODE [--peer ADDRESS] [--url URL]
                             add a running node as a member once it has caught up
  cluster remove NODE        remove a member; it can then be stopped
  cluster replace NODE [NEW-NODE]
                             remove NODE and add NEW-NODE in one step; omit NEW-NODE if NODE
                             has a new disk
  cluster drain NODE, cluster undrain NODE
                             forbid or allow log ownership; reports whether NODE can be stopped
  cluster verify             compare all nodes; reports the first file that differs, and where
  cluster repair NODE [--from OTHER]
                             rebuild NODE from another node's store, copying only what differs
  cluster restore [--without NODES]
                             update etcd from the nodes after it was restored from a backup.
                             NODES is a comma-separated list of permanently lost nodes
  cluster accept-loss [--without NODES] [--confirm DIGEST]
                             continue without permanently lost nodes and the data only they had.
                             Without --confirm, only print what would be lost and its DIGEST
  outcome ID                 show a transaction's outcome; an id reported as not committed can
                             no longer commit
  outcome --request ID --issued-at TIME
                             show the outcome of a request id
  List commands accept --limit N; repo list and refs list also accept --after. Write commands accept
  --request-id ID: a command repeated with the same id is applied only once.

commands for --store only
  init                       create an empty store at DIR
  adopt [--dry-run] SOURCE PATH
                             move the bare repository SOURCE, a directory under DIR, into the store
  adopt [--dry-run] --tree SOURCE [GROUP]
                             adopt all bare repositories under SOURCE
  unadopt TARGET PATH        move a repository out of the store to TARGET, under DIR
  reconcile [--dry-run]      compare the catalogue with the disk and fix differences where possible
  log verify                 check every write-ahead log entry without opening the store
  log list [--from LSN] [--limit N]
                             list log entries: LSN, transaction, size, summary
  log show LSN               decode one log entry
  recover                    open the store, replay its log and close it cleanly
  rebuild-catalogue          rebuild a lost or damaged meta/ from the directories and the log;
                             prints what could not be recovered
  verify [PATH]              check a cleanly closed store or one repository: log, catalogue,
                             leftover files, git fsck, refs (compared with Git), file checksums
    --accept-files           accept refs and files that were changed outside the store
  consumers list             list log consumers with their position and lag
  consumers drop NAME        remove a consumer; its unacknowledged entries are never delivered

  --json                     print the result as one JSON document
  --help, --version

exit codes
  0 success
  1 problems found (see output)
  2 usage error
  3 the store cannot be opened or the server does not respond
  4 refused
  5 outcome unknown
)";
}

std::string VersionText() { return absl::StrCat("repotxn ", kVersion, "\n"); }

}  // namespace repotxn::cli
