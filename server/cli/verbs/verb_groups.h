// The groups that the table of verbs is made of. To add a group, define a function like those below
// in a file of its own, declare it here and list it in verb_groups.cc.
//
// Pure and thread-safe.
#ifndef REPOTXN_CLI_VERB_GROUPS_H_
#define REPOTXN_CLI_VERB_GROUPS_H_

#include <vector>

#include "server/admin/base/arguments.h"
#include "server/cli/verbs/admin_verbs.h"

namespace repotxn::cli {

struct VerbGroup {
  std::vector<AdminVerb> verbs;
  // Options that CommonVerbOptions() lacks, or that need another help text for these verbs. A name
  // is a flag in all groups or in none.
  std::vector<admin::OptionSpec> options = {};
};

// Repositories, refs, files, keys, housekeeping and the cluster.
VerbGroup BasicVerbs();

// Reading and writing commits, and batches.
VerbGroup ContentVerbs();

// Setting a cluster up.
VerbGroup SetupVerbs();

// Import and export.
VerbGroup TransferVerbs();

// Ref history.
VerbGroup RefHistoryVerbs();

// Removing leaked secrets.
VerbGroup ExpungeVerbs();

// Backups.
VerbGroup BackupVerbs();

// Packs in object storage.
VerbGroup BucketVerbs();

// The state of a running store.
VerbGroup ActivityVerbs();

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_VERB_GROUPS_H_
