// Turns the first SIGINT or SIGTERM into a cancellation. A second one ends the process at once.
//
// At most one may exist at a time. Signals that the process was started ignoring stay ignored.
#ifndef REPOTXN_CLI_INTERRUPTION_H_
#define REPOTXN_CLI_INTERRUPTION_H_

#include <array>
#include <csignal>
#include <thread>

#include "storage/wait_limit.h"

namespace repotxn::cli {

class Interruption {
 public:
  Interruption();
  // Restores the previous signal handlers.
  ~Interruption();
  Interruption(const Interruption&) = delete;
  Interruption& operator=(const Interruption&) = delete;

  storage::CancellationToken token() const { return source_.get_token(); }
  // The signal that the latest Interruption received, or 0.
  static int signal_number();

 private:
  storage::CancellationSource source_;
  std::array<struct sigaction, 2> previous_ = {};
  // Cancelling runs callbacks, which a signal handler must not do.
  std::thread canceller_;
};

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_INTERRUPTION_H_
