#include <csignal>
#include <iostream>
#include <string>
#include <vector>

#include "server/cli/base/interruption.h"
#include "server/cli/verbs/commands.h"
#include "storage/os/standard_streams.h"
#include "storage/s3.h"

int main(int argc, char** argv) {
#ifdef REPOTXN_S3
  repotxn::storage::EnableS3();
#endif
  using repotxn::cli::ExitCode;
  if (!repotxn::storage::OccupyClosedStandardStreams()) return static_cast<int>(ExitCode::kUsage);
  // A closed pipe must not end the process while the store is open. Unlike SIG_IGN, a handler is
  // not inherited by Git.
  static_cast<void>(std::signal(SIGPIPE, [](int) {}));

  const std::vector<std::string> arguments(argv + (argc > 0 ? 1 : 0), argv + argc);
  const ExitCode code = repotxn::cli::Main(arguments, std::cout, std::cerr);
  if (code == ExitCode::kInterrupted || code == ExitCode::kPipeClosed) {
    // A shell stops its script only if the command died of the signal.
    const int number =
        code == ExitCode::kPipeClosed ? SIGPIPE : repotxn::cli::Interruption::signal_number();
    static_cast<void>(std::signal(number, SIG_DFL));
    static_cast<void>(std::raise(number));
  }
  return static_cast<int>(code);
}
