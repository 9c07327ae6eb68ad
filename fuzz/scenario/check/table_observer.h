// Reads the refs of a reftable repository from its files. It shares no code with refs/reftable/.
#ifndef REPOTXN_FUZZ_SCENARIO_TABLE_OBSERVER_H_
#define REPOTXN_FUZZ_SCENARIO_TABLE_OBSERVER_H_

#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "fuzz/scenario/history.h"
#include "storage/file_system.h"

namespace repotxn::scenario {

// Returns the "format" and "ref:" rows. `tree` lists the repository; the stubs and the stack are
// removed from it. kDataLoss if a table is malformed, if a stub is wrong, or if there is a loose
// ref, a packed-refs or a table that is not in the stack.
absl::StatusOr<Rows> TakeTables(storage::FileSystem& fs, const storage::StorePath& directory,
                                std::map<std::string, storage::FileKind>* tree);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_TABLE_OBSERVER_H_
