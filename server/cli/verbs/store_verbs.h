// The verbs of `repotxn` that work on the files of a store, as a table. Some also run on a server.
//
// The table is thread-safe and lives until the process exits. The verbs are single-threaded.
#ifndef REPOTXN_CLI_STORE_VERBS_H_
#define REPOTXN_CLI_STORE_VERBS_H_

#include <optional>
#include <ostream>
#include <string>
#include <vector>

#include "server/cli/base/session.h"
#include "server/cli/base/verb_syntax.h"
#include "server/cli/verbs/admin_verbs.h"
#include "server/cli/verbs/command_line.h"

namespace repotxn::cli {

struct StoreVerb : VerbSyntax {
  // `root` is the absolute path of command.store. If null, the store gets the call of `on_server`.
  Outcome (*run)(const CommandLine& command, const std::string& root, std::ostream& out) = nullptr;
  // A signal can simply end a verb that opens no store.
  bool opens_store = true;
  // Empty if the verb cannot run on a server. It is not in AdminVerbs().
  std::optional<AdminVerb> on_server = std::nullopt;
};

const std::vector<StoreVerb>& StoreVerbs();

// ExitCode::kFoundWrong when something of a tree, or of a dry run, cannot be adopted.
Outcome RunAdopt(const CommandLine& command, const std::string& root, std::ostream& out);
Outcome RunUnadopt(const CommandLine& command, const std::string& root, std::ostream& out);
// ExitCode::kFoundWrong when something was found, mended or not. Nobody else has the store open, so
// one look is enough.
Outcome RunReconcile(const CommandLine& command, const std::string& root, std::ostream& out);

// Prints a line for each entry, with what kinds of operations it has.
Outcome RunLogList(const CommandLine& command, const std::string& root, std::ostream& out);
// Prints one entry with its operations and its note. kNotFound: not retained, or not there.
Outcome RunLogShow(const CommandLine& command, const std::string& root, std::ostream& out);

Outcome RunVerify(const CommandLine& command, const std::string& root, std::ostream& out);
Outcome RunLogVerify(const CommandLine& command, const std::string& root, std::ostream& out);
Outcome RunRebuildCatalogue(const CommandLine& command, const std::string& root, std::ostream& out);

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_STORE_VERBS_H_
