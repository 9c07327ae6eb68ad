#include "server/cli/verbs/command_line.h"

#include <cstddef>
#include <map>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/string_view.h"
#include "server/admin/base/arguments.h"
#include "server/cli/verbs/help.h"
#include "server/cli/verbs/store_verbs.h"
#include "storage/status_macros.h"
#include "storage/text/setting_value.h"

namespace repotxn::cli {
namespace {

absl::Status Usage(absl::string_view text) { return absl::InvalidArgumentError(text); }

// By name without dashes. A flag has an empty value, and no other option has.
using GivenOptions = std::map<std::string, std::string>;

std::vector<admin::OptionSpec> AllOptions() {
  std::vector<admin::OptionSpec> all = GlobalOptions();
  all.insert(all.end(), VerbOptions().begin(), VerbOptions().end());
  return all;
}

absl::StatusOr<GivenOptions> SingleValues(const std::vector<admin::OptionSpec>& known,
                                          const admin::ParsedArguments& parsed) {
  GivenOptions given;
  for (const admin::OptionSpec& option : known) {
    const auto found = parsed.options.find(option.name);
    if (found == parsed.options.end()) continue;
    std::string& value = given[option.name];
    if (option.value_name.empty()) continue;
    if (found->second.size() > 1) return Usage(absl::StrCat("--", option.name, " is given twice"));
    value = found->second.front();
    if (value.empty()) {
      return Usage(absl::StrCat("--", option.name, " needs a value that is not empty"));
    }
  }
  return given;
}

// Removes an option and returns its value, or "" if it was not given.
std::string TakeOption(GivenOptions& options, const std::string& name) {
  auto node = options.extract(name);
  return node.empty() ? "" : std::move(node.mapped());
}

// A shell does not expand the ~ in --store=~/git.
std::string TakePathOption(GivenOptions& options, const std::string& name) {
  return storage::ExpandHomeUnlessPresent(TakeOption(options, name));
}

absl::Status ReadAdminVerb(const AdminVerb& verb, const std::vector<std::string>& words,
                           GivenOptions options, CommandLine& command) {
  command.verb = Verb::kAdmin;
  command.admin = &verb;
  const bool has_target = !command.store.empty() || !command.server.empty();
  // It would look as if the verb had acted on that store or server.
  if (has_target && verb.target == VerbTarget::kLocal) {
    return Usage(absl::StrCat(verb.name(), " takes neither --store nor --server"));
  }
  if (!has_target && verb.target != VerbTarget::kOptional && verb.target != VerbTarget::kLocal) {
    return Usage("--store is missing (or --server)");
  }
  for (const char* const name : {"token-file", "tls-ca"}) {
    if (options.contains(name) && command.server.empty()) {
      return Usage(absl::StrCat("--", name, " requires --server"));
    }
  }
  if (!command.git_program.empty() && !command.server.empty()) {
    return Usage("--git-program requires --store; to choose a server's Git, start repotxnd with --git-program");
  }
  command.token_file = TakePathOption(options, "token-file");
  command.tls_ca = TakePathOption(options, "tls-ca");
  REPOTXN_ASSIGN_OR_RETURN(command.arguments, ReadAdminArguments(verb, words, options));
  // What only the call's own reading can find.
  return verb.call(command.arguments).status();
}

absl::Status ReadLogBounds(const std::string& lsn, const std::string& limit, CommandLine& command) {
  if (!lsn.empty() && (!absl::SimpleAtoi(lsn, &command.from_lsn) || command.from_lsn == 0)) {
    return Usage(absl::StrCat("invalid LSN ", lsn, ": expected a positive number"));
  }
  if (!limit.empty() && (!absl::SimpleAtoi(limit, &command.limit) || command.limit == 0)) {
    return Usage("invalid value for --limit: expected a positive number");
  }
  return absl::OkStatus();
}

absl::Status ReadStoreOperand(const std::string& name, const std::string& text,
                              CommandLine& command) {
  if (name == "LSN") {
    return text.empty() ? Usage("log show needs an LSN") : ReadLogBounds(text, "", command);
  }
  if (name != "PATH") {
    command.directory = text;
    return absl::OkStatus();
  }
  auto path = txn::RepositoryPath::ParseUrl(text);
  if (!path.ok()) {
    return Usage(absl::StrCat("invalid repository path: ", text, ": ", path.status().message()));
  }
  command.repository = *std::move(path);
  command.has_repository = true;
  return absl::OkStatus();
}

absl::Status ReadStoreVerb(const StoreVerb& verb, const std::vector<std::string>& words,
                           GivenOptions options, CommandLine& command) {
  command.verb = Verb::kStore;
  command.store_verb = &verb;
  if (command.store.empty()) return Usage("--store is missing");
  const std::vector<std::string> operands(
      words.begin() + static_cast<std::ptrdiff_t>(verb.words.size()), words.end());
  REPOTXN_RETURN_IF_ERROR(verb.Check(operands, options));
  if (verb.run == nullptr) {
    command.verb = Verb::kAdmin;
    command.admin = &verb.on_server.value();
    command.arguments.operands = operands;
    return absl::OkStatus();
  }
  command.dry_run = options.contains("dry-run");
  command.tree = options.contains("tree");
  command.accept_files = options.contains("accept-files");
  command.accept_objects = options.contains("accept-objects");
  for (size_t i = 0; i < operands.size(); ++i) {
    REPOTXN_RETURN_IF_ERROR(ReadStoreOperand(verb.operands[i], operands[i], command));
  }
  if (verb.run == RunAdopt && !command.tree && !command.has_repository) {
    return Usage("adopt needs a repository path");
  }
  if (verb.run != RunLogList) return absl::OkStatus();
  command.from_lsn = 1;
  return ReadLogBounds(options["from"], options["limit"], command);
}

absl::Status ReadVerb(const std::vector<std::string>& words, GivenOptions options,
                      CommandLine& command) {
  if (words.empty()) return Usage("no command given");
  command.store = TakePathOption(options, "store");
  command.server = TakeOption(options, "server");
  command.git_program = TakePathOption(options, "git-program");
  command.bucket_endpoint = TakeOption(options, "bucket-endpoint");
  if (!command.store.empty() && !command.server.empty()) {
    return Usage("--store and --server are mutually exclusive");
  }
  if (const AdminVerb* verb = FindAdminVerb(words); verb != nullptr) {
    return ReadAdminVerb(*verb, words, std::move(options), command);
  }
  for (const StoreVerb& verb : StoreVerbs()) {
    if (!verb.Starts(words)) continue;
    if (verb.on_server && command.store.empty()) {
      return ReadAdminVerb(*verb.on_server, words, std::move(options), command);
    }
    return ReadStoreVerb(verb, words, std::move(options), command);
  }
  return Usage(absl::StrCat("unknown command ", absl::StrJoin(words, " ")));
}

}  // namespace

absl::StatusOr<CommandLine> ParseCommandLine(const std::vector<std::string>& arguments) {
  const std::vector<admin::OptionSpec> known = AllOptions();
  REPOTXN_ASSIGN_OR_RETURN(const admin::ParsedArguments parsed,
                           admin::ParseArguments(known, arguments));
  REPOTXN_ASSIGN_OR_RETURN(GivenOptions options, SingleValues(known, parsed));
  const std::vector<std::string>& words = parsed.words;
  const bool is_help_verb = !words.empty() && words.front() == "help";

  CommandLine command;
  command.json = options.erase("json") > 0;
  if (options.contains("version") && !options.contains("help")) {
    command.verb = Verb::kVersion;
  } else if (options.contains("help") || is_help_verb) {
    command.verb = Verb::kHelp;
    command.topic.assign(words.begin() + (is_help_verb ? 1 : 0), words.end());
    if (!options.contains("help") && !HelpFor(command.topic)) {
      return Usage(absl::StrCat("unknown command ", absl::StrJoin(command.topic, " ")));
    }
  } else {
    REPOTXN_RETURN_IF_ERROR(ReadVerb(words, std::move(options), command));
  }
  return command;
}

std::string UsageText() { return HelpFor({}).value_or(""); }

std::string VersionText() { return absl::StrCat("repotxn ", REPOTXN_VERSION_TEXT, "\n"); }

}  // namespace repotxn::cli
