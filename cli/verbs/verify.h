// The commands `verify` and `log verify`.
//
// Single-threaded.
#ifndef REPOTXN_CLI_VERIFY_H_
#define REPOTXN_CLI_VERIFY_H_

#include <ostream>
#include <string>

#include "cli/base/session.h"
#include "cli/verbs/command_line.h"

namespace repotxn::cli {

Outcome RunVerify(const CommandLine& command, const std::string& root, std::ostream& out);
Outcome RunLogVerify(const CommandLine& command, const std::string& root, std::ostream& out);

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_VERIFY_H_
