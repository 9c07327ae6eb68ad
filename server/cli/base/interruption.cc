#include "server/cli/base/interruption.h"

#include <semaphore.h>

#include <atomic>
#include <cerrno>
#include <cstddef>

#include "storage/base/thread.h"

namespace repotxn::cli {
namespace {

constexpr std::array<int, 2> kInterruptSignals = {SIGINT, SIGTERM};

std::atomic<int> first_interrupt{0};
sem_t interrupt_or_end;

void OnInterruptSignal(int number) {
  const int saved_errno = errno;
  if (int none = 0; first_interrupt.compare_exchange_strong(none, number)) {
    sem_post(&interrupt_or_end);
  } else {
    static_cast<void>(std::signal(number, SIG_DFL));
    static_cast<void>(std::raise(number));
  }
  errno = saved_errno;
}

}  // namespace

Interruption::Interruption() {
  first_interrupt.store(0);
  sem_init(&interrupt_or_end, 0, 0);
  const absl::Status started = storage::StartThread(&canceller_, [this] {
    while (sem_wait(&interrupt_or_end) != 0 && errno == EINTR) {
    }
    if (signal_number() != 0) source_.request_stop();
  });
  // Without the thread, a signal simply ends the command.
  if (!started.ok()) return;
  struct sigaction action = {};
  action.sa_handler = OnInterruptSignal;
  action.sa_flags = SA_RESTART;
  for (size_t i = 0; i < kInterruptSignals.size(); ++i) {
    sigaction(kInterruptSignals[i], nullptr, &previous_[i]);
    if (previous_[i].sa_handler != SIG_IGN) sigaction(kInterruptSignals[i], &action, nullptr);
  }
}

Interruption::~Interruption() {
  if (!canceller_.joinable()) return;
  for (size_t i = 0; i < kInterruptSignals.size(); ++i) {
    sigaction(kInterruptSignals[i], &previous_[i], nullptr);
  }
  sem_post(&interrupt_or_end);
  canceller_.join();
}

int Interruption::signal_number() { return first_interrupt.load(); }

}  // namespace repotxn::cli
