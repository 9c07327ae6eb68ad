#include "server/admin/base/arguments.h"

#include <CLI/App.hpp>
#include <CLI/Config.hpp>
#include <CLI/Formatter.hpp>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "storage/status_macros.h"

namespace repotxn::admin {
namespace {

constexpr size_t kHelpWidth = 100;
constexpr size_t kHelpColumn = 32;

// CLI11 reads `--name=` as `--name`, taking the next argument as its value, and does not tell
// `--flag=true` from `--flag`. Appending a byte that no argument can contain preserves both.
constexpr char kValueMark = '\0';

std::string WithValueMark(const std::string& argument) {
  const bool has_value = absl::StartsWith(argument, "--") && absl::StrContains(argument, '=');
  return has_value ? argument + kValueMark : argument;
}

bool RemoveValueMark(std::string& text) {
  if (text.empty() || text.back() != kValueMark) return false;
  text.pop_back();
  return true;
}

std::string WrapWords(const std::string& text, size_t width) {
  std::string out;
  size_t line_start = 0;
  for (const absl::string_view word : absl::StrSplit(text, ' ')) {
    if (!out.empty()) {
      const bool fits = out.size() - line_start + 1 + word.size() <= width;
      out.push_back(fits ? ' ' : '\n');
      if (!fits) line_start = out.size();
    }
    absl::StrAppend(&out, word);
  }
  return out;
}

void AddOptions(const std::vector<OptionSpec>& options, CLI::App& app) {
  app.set_help_flag();  // The caller decides what --help does.
  for (const OptionSpec& spec : options) {
    const std::string names = spec.name == "help" ? "-h,--help" : "--" + spec.name;
    CLI::Option* const option = spec.value_name.empty()
                                    ? app.add_flag(names)
                                    : app.add_option(names)->type_name(spec.value_name);
    option->multi_option_policy(CLI::MultiOptionPolicy::TakeAll)
        ->description(WrapWords(spec.help, kHelpWidth - kHelpColumn))
        ->group(spec.group);
  }
}

// Returns the arguments that CLI11 left over, which include `--` and unknown options.
absl::StatusOr<std::vector<std::string>> RemainingWords(const CLI::App& app) {
  std::vector<std::string> words;
  bool options_ended = false;
  for (std::string& word : app.remaining()) {
    RemoveValueMark(word);
    if (options_ended || word.size() < 2 || word.front() != '-') {
      words.push_back(std::move(word));
    } else if (word == "--") {
      options_ended = true;
    } else {
      return absl::InvalidArgumentError(
          absl::StrCat("unknown option ", word.substr(0, word.find('='))));
    }
  }
  return words;
}

}  // namespace

// Verbs are plain words here, not CLI11 subcommands. Those would not accept a verb's options before
// the verb, and would take an operand such as `list` or `++` for syntax.
absl::StatusOr<ParsedArguments> ParseArguments(const std::vector<OptionSpec>& options,
                                               const std::vector<std::string>& arguments) {
  CLI::App app;
  app.allow_extras();
  AddOptions(options, app);
  std::vector<std::string> reversed;
  reversed.reserve(arguments.size());
  for (auto argument = arguments.rbegin(); argument != arguments.rend(); ++argument) {
    reversed.push_back(WithValueMark(*argument));
  }
  try {
    app.parse(std::move(reversed));
  } catch (const CLI::ArgumentMismatch&) {
    // An option takes any next argument as its value, so only the last one can lack it.
    return absl::InvalidArgumentError(absl::StrCat(arguments.back(), " needs a value"));
  } catch (const CLI::ParseError& error) {
    return absl::InvalidArgumentError(error.what());
  }

  ParsedArguments parsed;
  REPOTXN_ASSIGN_OR_RETURN(parsed.words, RemainingWords(app));
  for (const OptionSpec& spec : options) {
    for (std::string value : app.get_option("--" + spec.name)->results()) {
      if (RemoveValueMark(value) && spec.value_name.empty() && !spec.flag_takes_value) {
        return absl::InvalidArgumentError(absl::StrCat("--", spec.name, " takes no value"));
      }
      parsed.options[spec.name].push_back(std::move(value));
    }
  }
  return parsed;
}

std::string FormatHelp(const HelpPage& page) {
  CLI::App app;
  AddOptions(page.options, app);
  for (const CommandHelp& command : page.commands) {
    app.add_subcommand("", WrapWords(command.summary, kHelpWidth - kHelpColumn))
        ->name(command.synopsis)
        ->group(command.group);
  }
  CLI::Formatter formatter;
  formatter.column_width(kHelpColumn);
  const std::string text =
      absl::StrCat("usage: ", absl::StrJoin(page.usages, "\n       "), "\n\n",
                   WrapWords(page.description, kHelpWidth), "\n",
                   formatter.make_subcommands(&app, CLI::AppFormatMode::Normal),
                   formatter.make_groups(&app, CLI::AppFormatMode::Normal), "\n", page.footer);
  return absl::StrCat(
      absl::StripTrailingAsciiWhitespace(absl::StrReplaceAll(text, {{"\n\n\n", "\n\n"}})), "\n");
}

}  // namespace repotxn::admin
