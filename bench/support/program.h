// main() of a program of benchmarks: options, preparation, rounds, and a last look at whether what
// was measured was right.
//
//   class SnapshotBench final : public Program { ... };
//   int main(int argc, char** argv) { return repotxn::bench::RunProgram<SnapshotBench>(argc, argv);
//   }
#ifndef REPOTXN_BENCH_PROGRAM_H_
#define REPOTXN_BENCH_PROGRAM_H_

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "bench/support/logged_errors.h"
#include "bench/support/rounds.h"

namespace repotxn::bench {

class Program {
 public:
  explicit Program(Options options) : options_(std::move(options)) {}
  virtual ~Program() = default;

  // Makes what the rounds share and registers the benchmarks. Returns what they answer.
  virtual absl::StatusOr<std::vector<Question>> Prepare() = 0;
  // After the last round. An error fails the program.
  virtual absl::Status Finish() { return absl::OkStatus(); }

 protected:
  const Options& options() const { return options_; }
  // A place of its own below the directory of the options.
  std::string Directory(absl::string_view name) const;
  // Length of one measurement, in seconds: what the command line says, else `full`, or `quick` in a
  // quick run.
  absl::Duration Length(double full, double quick) const;

 private:
  const Options options_;
};

// Returns 0, or prints the error and returns 1.
int ExitCodeOf(const absl::Status& status);

// Exit code: 0; 1 when something failed; 2 for a wrong command line.
int RunProgram(Program* program, const Options& options);

// Every program but those that measure processor and memory alone `needs_directory`.
Options OptionsOfProgram(int* argc, char** argv, bool needs_directory, bool takes_operands = false);

template <typename T>
int RunProgram(int argc, char** argv, bool needs_directory = true, bool takes_operands = false) {
  const Options options = OptionsOfProgram(&argc, argv, needs_directory, takes_operands);
  auto program = std::make_unique<T>(options);
  const int code = RunProgram(program.get(), options);
  // A store that is closed by its destructor can only log that this failed.
  program.reset();
  return code != 0 ? code : ExitCodeOf(CheckNoErrorWasLogged());
}

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_PROGRAM_H_
