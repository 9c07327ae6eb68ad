#include "storage/os/first_process.h"

#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>

#include "storage/base/errno_status.h"

namespace repotxn::storage {

absl::Status LeaveReaperIfFirstProcess(sigset_t signals) {
  if (getpid() != 1) return absl::OkStatus();
  // An ignored SIGCHLD may be inherited, and would discard the server's exit status.
  const struct sigaction by_default = {};
  sigaction(SIGCHLD, &by_default, nullptr);
  const pid_t server = fork();
  if (server < 0) return ErrnoStatus(errno, "start the server's process");
  if (server == 0) return absl::OkStatus();
  sigaddset(&signals, SIGCHLD);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  while (true) {
    int status = 0;
    for (pid_t ended = 0; (ended = waitpid(-1, &status, WNOHANG | __WALL)) > 0;) {
      if (ended == server) _exit(WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status));
    }
    if (int received = 0; sigwait(&signals, &received) == 0 && received != SIGCHLD)
      kill(server, received);
  }
}

}  // namespace repotxn::storage
