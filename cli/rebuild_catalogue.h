// The command `rebuild-catalogue` (txn/rebuild_catalogue.h).
#ifndef REPOTXN_CLI_REBUILD_CATALOGUE_H_
#define REPOTXN_CLI_REBUILD_CATALOGUE_H_

#include <ostream>
#include <string>

#include "cli/command_line.h"
#include "cli/session.h"

namespace repotxn::cli {

Outcome RunRebuildCatalogue(const CommandLine& command, const std::string& root, std::ostream& out);

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_REBUILD_CATALOGUE_H_
