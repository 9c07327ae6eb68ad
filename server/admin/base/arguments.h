// Command-line parsing and help pages for repotxn and repotxnd. The programs describe their options
// in tables, so that only arguments.cc includes CLI11, which is slow to compile.
//
// All functions are pure and thread-safe.
#ifndef REPOTXN_ADMIN_ARGUMENTS_H_
#define REPOTXN_ADMIN_ARGUMENTS_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace repotxn::admin {

struct OptionSpec {
  std::string name;        // Without dashes. "help" also has the short form -h.
  std::string value_name;  // For help. Empty for a flag.
  std::string help;
  std::string group = "options";  // The heading in help.
  bool flag_takes_value = false;  // Allows --flag=VALUE.
};

struct ParsedArguments {
  // The values of each option that was given, in order. A flag without a value has "true".
  std::map<std::string, std::vector<std::string>> options;
  // The other arguments, in order.
  std::vector<std::string> words;
};

// Options may appear anywhere before `--`, as `--name value` or `--name=value`. A value may be
// empty or start with a dash. Returns kInvalidArgument, naming the option, if it is unknown, lacks
// a value, or has a value that it does not take.
absl::StatusOr<ParsedArguments> ParseArguments(const std::vector<OptionSpec>& options,
                                               const std::vector<std::string>& arguments);

struct CommandHelp {
  std::string synopsis;  // Unique within a page.
  std::string summary;
  std::string group;
};

struct HelpPage {
  std::vector<std::string> usages;
  std::string description;
  std::vector<CommandHelp> commands;
  std::vector<OptionSpec> options;
  std::string footer;
};

// Returns the page as text that ends with a newline.
std::string FormatHelp(const HelpPage& page);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_ARGUMENTS_H_
