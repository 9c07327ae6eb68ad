#include "bench/support/program.h"

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>

#include "absl/strings/str_cat.h"
#include "bench/support/logged_errors.h"

namespace repotxn::bench {

std::string Program::Directory(absl::string_view name) const {
  return absl::StrCat(options_.directory, "/", name);
}

absl::Duration Program::Length(double full, double quick) const {
  return absl::Seconds(options_.seconds > 0 ? options_.seconds : options_.quick ? quick : full);
}

Options OptionsOfProgram(int* argc, char** argv, bool needs_directory, bool takes_operands) {
  Options options = ParseOptions(argc, argv, takes_operands);
  if (needs_directory && options.directory.empty()) {
    std::fprintf(stderr, "%s: give --dir DIR on a journaled file system\n",
                 program_invocation_short_name);
    std::exit(2);
  }
  WatchLoggedErrors();
  return options;
}

int ExitCodeOf(const absl::Status& status) {
  if (status.ok()) return 0;
  std::fprintf(stderr, "%s: %s\n", program_invocation_short_name, status.ToString().c_str());
  return 1;
}

int RunProgram(Program* program, const Options& options) {
  const auto questions = program->Prepare();
  if (!questions.ok()) return ExitCodeOf(questions.status());
  const int code = RunRounds(options, *questions);
  return std::max(code, ExitCodeOf(program->Finish()));
}

}  // namespace repotxn::bench
