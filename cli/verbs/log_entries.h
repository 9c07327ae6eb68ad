// Entries of the write-ahead log of a closed store, read one by one; `log list` and `log show`.
//
// Read-only. Thread-compatible.
#ifndef REPOTXN_CLI_LOG_ENTRIES_H_
#define REPOTXN_CLI_LOG_ENTRIES_H_

#include <cstdint>
#include <optional>
#include <ostream>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cli/base/session.h"
#include "cli/verbs/command_line.h"
#include "services/verify/closed_store.h"
#include "storage/file_system.h"
#include "wal/format/entry_codec.h"
#include "wal/log/recovery.h"

namespace repotxn::cli {

using txn::verify::LogRecord;

// `log list [--from LSN] [--limit N]`: a line an entry, with what kinds of operations it has.
Outcome RunLogList(const CommandLine& command, const std::string& root, std::ostream& out);
// `log show LSN`: one entry with its operations and its note. kNotFound: not retained, or not there.
Outcome RunLogShow(const CommandLine& command, const std::string& root, std::ostream& out);

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_LOG_ENTRIES_H_
