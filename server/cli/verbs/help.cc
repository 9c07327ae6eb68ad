#include "server/cli/verbs/help.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "server/admin/base/arguments.h"
#include "server/cli/base/verb_syntax.h"
#include "server/cli/verbs/admin_verbs.h"
#include "server/cli/verbs/store_verbs.h"

namespace repotxn::cli {
namespace {

struct HelpTopic {
  const VerbSyntax* verb;
  bool works_on_store;
  bool works_on_server;
  const AdminVerb* admin = nullptr;
};

std::vector<HelpTopic> HelpTopics() {
  std::vector<HelpTopic> topics;
  for (const AdminVerb& verb : AdminVerbs()) {
    const bool has_target = verb.target != VerbTarget::kLocal;
    topics.push_back({&verb, has_target && verb.target != VerbTarget::kServer, has_target, &verb});
  }
  for (const bool works_on_server : {true, false}) {
    for (const StoreVerb& verb : StoreVerbs()) {
      if (verb.on_server.has_value() != works_on_server) continue;
      topics.push_back({&verb, true, works_on_server});
    }
  }
  return topics;
}

bool IsLocal(const HelpTopic& topic) { return !topic.works_on_store && !topic.works_on_server; }

std::vector<std::string> UsagesOf(const HelpTopic& topic, const std::string& command) {
  std::vector<std::string> usages;
  if (IsLocal(topic) || (topic.admin != nullptr && topic.admin->target == VerbTarget::kOptional)) {
    usages.push_back("repotxn " + command + " [options]");
  }
  if (topic.works_on_store) usages.push_back("repotxn --store DIR " + command + " [options]");
  if (topic.works_on_server) usages.push_back("repotxn --server URL " + command + " [options]");
  return usages;
}

admin::CommandHelp CommandHelpOf(const HelpTopic& topic) {
  return {topic.verb->Synopsis(), topic.verb->summary,
          IsLocal(topic)          ? "commands without --store or --server"
          : !topic.works_on_store ? "commands for --server only"
          : topic.works_on_server ? "commands for --store or --server"
                                  : "commands for --store only"};
}

admin::HelpPage VerbPage(const HelpTopic& topic) {
  const VerbSyntax& verb = *topic.verb;
  admin::HelpPage page;
  page.usages = UsagesOf(topic, verb.Synopsis());
  page.description = verb.summary + ".";
  page.description[0] = absl::ascii_toupper(static_cast<unsigned char>(page.description[0]));
  for (const admin::OptionSpec& option : VerbOptions()) {
    if (std::find(verb.options.begin(), verb.options.end(), option.name) != verb.options.end()) {
      page.options.push_back(option);
    }
    if (topic.admin == nullptr) continue;
    for (const admin::OptionSpec& own : topic.admin->own_options) {
      if (own.name == option.name) page.options.back() = own;
    }
  }
  page.options.insert(page.options.end(), GlobalOptions().begin(), GlobalOptions().end());
  return page;
}

admin::HelpPage OverviewPage() {
  admin::HelpPage page;
  page.usages = {"repotxn --store DIR COMMAND [options]", "repotxn --server URL COMMAND [options]",
                 "repotxn help [COMMAND]"};
  page.description =
      "Manages a repotxn store, either directly while no server has it open (--store) or through a "
      "running server (--server). `repotxn COMMAND --help` lists the options of a command.";
  for (const HelpTopic& topic : HelpTopics()) page.commands.push_back(CommandHelpOf(topic));
  page.options = GlobalOptions();
  page.footer = R"(exit codes:
  0 success
  1 problems found (see output)
  2 usage error
  3 the store cannot be opened or the server does not respond
  4 refused
  5 outcome unknown
  6 done, but the output could not be written
  7 expunged from the store, but not from the backups
)";
  return page;
}

}  // namespace

std::optional<std::string> HelpFor(const std::vector<std::string>& words) {
  if (words.empty()) return admin::FormatHelp(OverviewPage());
  admin::HelpPage group;
  for (const HelpTopic& topic : HelpTopics()) {
    if (topic.verb->Starts(words)) return admin::FormatHelp(VerbPage(topic));
    if (topic.verb->words.front() != words.front()) continue;
    group.usages = UsagesOf(topic, words.front() + " COMMAND");
    group.commands.push_back(CommandHelpOf(topic));
  }
  if (group.commands.empty()) return std::nullopt;
  group.description =
      absl::StrCat("`repotxn ", words.front(), " COMMAND --help` lists the options of a command.");
  group.options = GlobalOptions();
  return admin::FormatHelp(group);
}

}  // namespace repotxn::cli
