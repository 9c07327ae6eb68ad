// How `verify` and `consumers` become calls of the administration. On a command line they are store
// verbs (cli/verbs/command_line.h), so they are not in AdminVerbs().
//
// Thread-safe. The verbs live until the process exits.
#ifndef REPOTXN_CLI_NODE_VERBS_H_
#define REPOTXN_CLI_NODE_VERBS_H_

#include "cli/verbs/admin_verbs.h"
#include "cli/verbs/command_line.h"

namespace repotxn::cli {

// Null if the verb cannot run on a server.
const AdminVerb* AdminFormOf(Verb verb);

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_NODE_VERBS_H_
