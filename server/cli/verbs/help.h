// The help pages of `repotxn`: an overview, one page per group of verbs, and one per verb.
//
// Pure and thread-safe.
#ifndef REPOTXN_CLI_HELP_H_
#define REPOTXN_CLI_HELP_H_

#include <optional>
#include <string>
#include <vector>

namespace repotxn::cli {

// Returns the page of the verb that `words` start with, or else of the group that the first word
// names, such as `repo`. Returns the overview for no words, and nothing for an unknown topic.
std::optional<std::string> HelpFor(const std::vector<std::string>& words);

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_HELP_H_
