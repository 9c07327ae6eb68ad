// What the verbs of `repotxn` look like on a command line, and the options that they can take.
//
// Pure and thread-safe. The tables live until the process exits.
#ifndef REPOTXN_CLI_VERB_SYNTAX_H_
#define REPOTXN_CLI_VERB_SYNTAX_H_

#include <cstddef>
#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "server/admin/base/arguments.h"

namespace repotxn::cli {

struct VerbSyntax {
  std::vector<std::string> words;
  std::string summary;
  // Names for help and messages. Those that end in PATH are repository paths. The last one may be
  // repeated if it ends in "...".
  std::vector<std::string> operands;
  size_t operands_min = 0;
  std::vector<std::string> options;  // Names from VerbOptions().

  std::string name() const;
  // The name and the operands, with the optional ones in brackets.
  std::string Synopsis() const;
  // True if `line` starts with the words of this verb.
  bool Starts(const std::vector<std::string>& line) const;
  // Checks the number of operands and that the verb takes the options. Returns kInvalidArgument.
  absl::Status Check(const std::vector<std::string>& given_operands,
                     const std::map<std::string, std::string>& given_options) const;
};

// Options that say where and how a verb runs.
const std::vector<admin::OptionSpec>& GlobalOptions();
// Options that belong to some verbs.
const std::vector<admin::OptionSpec>& VerbOptions();
// Those of them that no group of verbs defines for itself.
const std::vector<admin::OptionSpec>& CommonVerbOptions();

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_VERB_SYNTAX_H_
