// The one thread that starts children, and what happens between fork and exec. Private to storage/.
//
// The child shares our memory until it has called exec (as after vfork, on a stack of its own), so
// a start costs the same whatever the size of the process; in return it may only make system calls.
// Everything it needs is prepared by the caller and pointed to by the request.
//
// The child's parent is not this process but a supervisor, which shares our memory and descriptors
// and only waits for the child. The host would otherwise take the exit status from us, by ignoring
// SIGCHLD or with waitpid(-1). Neither affects a process that was cloned without an exit signal,
// but exec restores that signal, so the child cannot be such a process itself.
//
// Thread-safe.
#ifndef REPOTXN_STORAGE_CHILD_SPAWNER_H_
#define REPOTXN_STORAGE_CHILD_SPAWNER_H_

#include <sys/resource.h>

#include <csignal>
#include <cstddef>
#include <utility>
#include <vector>

namespace repotxn::storage {

// The memory of a supervisor. It must stay in place until that process has ended.
struct Supervisor {
  // How the child ended, as in siginfo_t. A supervisor that is killed takes its child with it.
  int end_kind = CLD_KILLED;
  int end_status = SIGKILL;
  // A futex. The supervisor clears it after the child's exec, and the kernel if it dies earlier.
  int is_starting = 1;
  // Most of this is for the dynamic linker, which saves all vector registers.
  alignas(16) char stack[32 << 10];
};

struct SpawnRequest {
  // In. Pointers live until the call returns.
  const char* program = nullptr;
  char* const* argv = nullptr;
  char* const* environment = nullptr;
  const char* directory = nullptr;
  int streams[3] = {-1, -1, -1};  // descriptors that become 0, 1 and 2
  std::vector<int> inherited;     // sorted, distinct, above 2
  std::vector<std::pair<int, rlimit>> limits;
  int lifeline[2] = {-1, -1};  // see ChildGroup
  Supervisor* supervisor = nullptr;

  // Out. With an error no child is left.
  int pid = -1;
  int pid_fd = -1;  // of the supervisor; close-on-exec, the caller's
  int error = 0;    // errno of failed_step
  const char* failed_step = "";
};

// Returns the top of a new stack for children, above a page that cannot be touched, or null.
void* MapChildStack(size_t page_bytes);

void SpawnOnSpawnerThread(SpawnRequest* request);

// Waits until the supervisor has ended, which it does right after its child.
void ReapSupervisor(int pid_fd);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_CHILD_SPAWNER_H_
