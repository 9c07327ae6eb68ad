// The command `rebuild-catalogue` (services/rebuild_catalogue.h).
#ifndef REPOTXN_CLI_REBUILD_CATALOGUE_H_
#define REPOTXN_CLI_REBUILD_CATALOGUE_H_

#include <ostream>
#include <string>

#include "cli/base/session.h"
#include "cli/verbs/command_line.h"

namespace repotxn::cli {

Outcome RunRebuildCatalogue(const CommandLine& command, const std::string& root, std::ostream& out);

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_REBUILD_CATALOGUE_H_
