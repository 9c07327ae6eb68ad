#include <fcntl.h>
#include <unistd.h>

#include <csignal>
#include <iostream>
#include <string>
#include <vector>

#include "cli/commands.h"
#include "cli/interruption.h"

int main(int argc, char** argv) {
  using repotxn::cli::ExitCode;
  // Otherwise a file of the store could get the number of a closed stream, and with it the output.
  for (const int stream : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) {
    if (fcntl(stream, F_GETFD) < 0 && open("/dev/null", O_RDONLY) < 0) {
      return static_cast<int>(ExitCode::kOutputLost);
    }
  }
  // A closed pipe must not end the process while the store is open. Unlike SIG_IGN, a handler is
  // not inherited by Git.
  std::signal(SIGPIPE, [](int) {});

  const std::vector<std::string> arguments(argv + (argc > 0 ? 1 : 0), argv + argc);
  const ExitCode code = repotxn::cli::Main(arguments, std::cout, std::cerr);
  if (code == ExitCode::kInterrupted || code == ExitCode::kPipeClosed) {
    // A shell stops its script only if the command died of the signal.
    const int number =
        code == ExitCode::kPipeClosed ? SIGPIPE : repotxn::cli::Interruption::signal_number();
    std::signal(number, SIG_DFL);
    std::raise(number);
  }
  return static_cast<int>(code);
}
