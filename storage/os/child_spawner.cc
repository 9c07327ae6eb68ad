#include "storage/os/child_spawner.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <sched.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <condition_variable>
#include <csignal>
#include <cstdint>
#include <deque>
#include <mutex>
#include <thread>

#include "storage/base/check.h"
#include "storage/base/fork_count.h"
#include "storage/base/sync.h"
#include "storage/base/thread.h"

namespace repotxn::storage {
namespace {

constexpr size_t kStackBytes = 64 << 10;
constexpr int kExecFailed = 127;
// Not in the headers of Linux before 5.11, or of glibc before 2.36.
constexpr int kCloseRangeOnExec = 1 << 2;
constexpr int kWaitForPidDescriptor = 3;

// --- In the child: system calls only. Each step gives false with errno set. ---

// The host may have ThreadSanitizer even if this file is built without it, so these two always go past its interceptors.
// It keeps the handlers in memory, which the child shares with us, and its sigaction() would reset ours too. It also takes
// clone() for a fork, which a child that shares our memory is not.
extern "C" int __sigaction(int, const struct sigaction*, struct sigaction*);
extern "C" int __clone(int (*)(void*), void*, int, void*, ...);

bool ResetSignals() {
  struct sigaction action = {};
  action.sa_handler = SIG_DFL;
  for (int signal = 1; signal < NSIG; ++signal) {
    // Those that cannot be set, SIGKILL and the threading library's own, stay as they are.
    if (__sigaction(signal, &action, nullptr) != 0 && errno != EINVAL) return false;
  }
  sigset_t none;
  sigemptyset(&none);
  return sigprocmask(SIG_SETMASK, &none, nullptr) == 0;
}

// Asks the kernel to kill us with our parent; false with ESRCH when it is dead already.
bool DieWithParent(pid_t parent) {
  if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0) return false;
  errno = ESRCH;
  return getppid() == parent;
}

// Makes our new group the one that the lifeline kills.
bool HoldLifeline(const int* ends) {
  const int group = -getpid();
  return fcntl(ends[0], F_SETOWN, group) == 0 && fcntl(ends[1], F_SETOWN, group) == 0;
}

bool PlaceStreams(const int* streams) {
  int moved[3];
  // First out of the way of 0 to 2, where a source may sit that a later stream still needs. The
  // copies are close-on-exec, the final ones not.
  for (int i = 0; i < 3; ++i) {
    moved[i] = fcntl(streams[i], F_DUPFD_CLOEXEC, 3);
    if (moved[i] < 0) return false;
  }
  for (int i = 0; i < 3; ++i) {
    // The bare call: sanitizers keep books of dup2(), by numbers that are the parent's to them.
    if (syscall(SYS_dup3, moved[i], i, 0) < 0) return false;
  }
  return true;
}

// Makes every descriptor above 2 close-on-exec.
bool MarkDescriptors() {
#ifdef SYS_close_range
  // It needs Linux 5.11, and a container's system call filter may refuse it.
  if (syscall(SYS_close_range, 3, UINT_MAX, kCloseRangeOnExec) == 0) return true;
#endif
  const long directory =
      syscall(SYS_openat, AT_FDCWD, "/proc/self/fd", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (directory < 0) return false;
  alignas(dirent64) char entries[4096];
  while (true) {
    const long size = syscall(SYS_getdents64, directory, entries, sizeof(entries));
    if (size <= 0) return size == 0;
    for (long at = 0; at < size;) {
      const auto* const entry = reinterpret_cast<const dirent64*>(entries + at);
      int fd = 0;
      for (const char* c = entry->d_name; *c >= '0' && *c <= '9'; ++c) fd = 10 * fd + (*c - '0');
      if (fd > STDERR_FILENO && fcntl(fd, F_SETFD, FD_CLOEXEC) != 0) return false;
      at += entry->d_reclen;
    }
  }
}

// Closes everything but 0 to 2 and the inherited ones. Marks instead of closing: what a
// shared-memory child closes early it could still need on the way to exec.
bool KeepOnly(const std::vector<int>& inherited) {
  if (!MarkDescriptors()) return false;
  for (const int fd : inherited) {
    if (fcntl(fd, F_SETFD, 0) != 0) return false;
  }
  return true;
}

bool SetLimits(const std::vector<std::pair<int, rlimit>>& limits) {
  for (const auto& [resource, limit] : limits) {
    if (setrlimit(static_cast<__rlimit_resource_t>(resource), &limit) != 0) return false;
  }
  return true;
}

#ifdef REPOTXN_TSAN
// The child shares our memory and never returns: what it does must not enter the books that are kept of this thread.
#define REPOTXN_IN_CHILD __attribute__((no_sanitize("thread"), disable_sanitizer_instrumentation))
#else
#define REPOTXN_IN_CHILD
#endif
// Code that runs while another process uses the same thread-local storage, or on a stack in the heap.
#define REPOTXN_BESIDE_CHILD REPOTXN_IN_CHILD __attribute__((no_sanitize("address", "undefined")))

struct ChildStart {
  SpawnRequest* request;
  pid_t parent;  // of the supervisor, and then of the child
  void* stack_top;
};

REPOTXN_IN_CHILD int RunChild(void* argument) {
  const ChildStart& start = *static_cast<ChildStart*>(argument);
  SpawnRequest& request = *start.request;
  const auto fail = [&request](const char* step) {
    request.error = errno;
    request.failed_step = step;
    // Not _exit(): ASan would warn on the child's standard error, and TSan would shut down its
    // runtime in the memory that the child shares with us.
    syscall(SYS_exit_group, kExecFailed);
  };
  umask(022);
  if (!DieWithParent(start.parent)) fail("set parent-death signal");
  if (setpgid(0, 0) != 0) fail("set process group");
  if (!HoldLifeline(request.lifeline)) fail("tie child to this process");
  if (!ResetSignals()) fail("reset signals");
  if (!PlaceStreams(request.streams)) fail("redirect standard streams");
  if (!KeepOnly(request.inherited)) fail("close descriptors");
  if (chdir(request.directory) != 0) fail("enter working directory");
  if (!SetLimits(request.limits)) fail("set limits");
  execve(request.program, request.argv, request.environment);
  fail("execute program");
  return kExecFailed;
}

// --- In the supervisor: bare system calls only. ---

// Makes a system call without the C library, whose syscall() a preloaded library may replace. Such
// code would run in the supervisor and the spawner thread at once, with the same thread-local
// storage, and could overflow the supervisor's stack into the heap. A failure is negative.
REPOTXN_BESIDE_CHILD long KernelCall(long number, long first = 0, long second = 0, long third = 0,
                                     long fourth = 0) {
#if defined(__x86_64__)
  register long r10 asm("r10") = fourth;
  register long r8 asm("r8") = 0;
  asm volatile("syscall"
               : "+a"(number)
               : "D"(first), "S"(second), "d"(third), "r"(r10), "r"(r8)
               : "rcx", "r11", "memory");
  return number;
#elif defined(__aarch64__)
  register long x8 asm("x8") = number;
  register long x0 asm("x0") = first;
  register long x1 asm("x1") = second;
  register long x2 asm("x2") = third;
  register long x3 asm("x3") = fourth;
  register long x4 asm("x4") = 0;
  asm volatile("svc 0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4) : "memory");
  return x0;
#else
  return syscall(number, first, second, third, fourth, 0L);
#endif
}

REPOTXN_BESIDE_CHILD long WordOf(const void* pointer) { return reinterpret_cast<long>(pointer); }

// Its errno is that of the spawner thread, which sleeps while `is_starting` is set. After that, no
// call may fail, and `start` and its request are gone.
REPOTXN_BESIDE_CHILD int Supervise(void* argument) {
  auto* const start = static_cast<ChildStart*>(argument);
  SpawnRequest* const request = start->request;
  Supervisor* const self = request->supervisor;
  if (KernelCall(SYS_prctl, PR_SET_PDEATHSIG, SIGKILL) != 0) return 0;
  if (KernelCall(SYS_getppid) != start->parent) return 0;
  // Under the host's name, ps would show it as a second instance of the host.
  KernelCall(SYS_prctl, PR_SET_NAME, WordOf("git-supervisor"));
  // All zeros are SIG_DFL without flags, in the kernel's structure of every architecture.
  static constexpr uint64_t kDefaultAction[8] = {};
  KernelCall(SYS_rt_sigaction, SIGCHLD, WordOf(kDefaultAction), 0, NSIG / 8);

  start->parent = static_cast<pid_t>(KernelCall(SYS_getpid));
  const int pid = __clone(RunChild, start->stack_top, CLONE_VM | CLONE_VFORK | SIGCHLD, start);
  if (pid < 0) {
    request->error = errno;
    request->failed_step = "start child";
    return 0;
  }
  request->pid = pid;
  __atomic_store_n(&self->is_starting, 0, __ATOMIC_RELEASE);
  KernelCall(SYS_futex, WordOf(&self->is_starting), FUTEX_WAKE, 1);

  siginfo_t info;
  if (KernelCall(SYS_waitid, P_PID, pid, WordOf(&info), WEXITED) != 0) return 0;
  self->end_kind = info.si_code;
  self->end_status = info.si_status;
  return 0;
}

// --- In this process ---

// Returns false if there is no supervisor, and otherwise once the child has called exec or failed.
REPOTXN_BESIDE_CHILD bool StartSupervisor(ChildStart* start) {
  Supervisor* const supervisor = start->request->supervisor;
  // There is no exit signal among these. With a table of its own the supervisor would keep our
  // pipes open. Signals are blocked in this thread, so no handler of the process runs in the
  // supervisor or the child, on memory that they share with us.
  constexpr int kFlags = CLONE_VM | CLONE_FS | CLONE_FILES | CLONE_PIDFD | CLONE_CHILD_CLEARTID;
  if (__clone(Supervise, supervisor->stack + sizeof(supervisor->stack), kFlags, start,
              &start->request->pid_fd, nullptr, &supervisor->is_starting) < 0) {
    return false;
  }
  while (__atomic_load_n(&supervisor->is_starting, __ATOMIC_ACQUIRE) != 0) {
    KernelCall(SYS_futex, WordOf(&supervisor->is_starting), FUTEX_WAIT, 1);
  }
  return true;
}

void FailRequest(SpawnRequest* request, int error, const char* step) {
  request->error = error;
  request->failed_step = step;
  request->pid_fd = -1;
}

void Spawn(SpawnRequest* request, void* stack_top) {
  ChildStart start = {request, getpid(), stack_top};
  if (!StartSupervisor(&start)) return FailRequest(request, errno, "start child");
  if (request->error == 0 && request->pid > 0) return;
  ReapSupervisor(request->pid_fd);
  close(request->pid_fd);
  request->pid_fd = -1;
  // The supervisor was killed before it could report.
  if (request->error == 0) FailRequest(request, EINTR, "start child");
}

// It uses no storage::Mutex: Abseil has locks for the whole process, and this thread must hold none
// of them when the host forks.
class Spawner {
 public:
  void Handle(SpawnRequest* request) {
    std::unique_lock lock(mutex_);
    if (stack_top_ == nullptr) stack_top_ = MapChildStack(static_cast<size_t>(sysconf(_SC_PAGESIZE)));
    if (stack_top_ == nullptr) return FailRequest(request, ENOMEM, "start child");
    if (!has_thread_) has_thread_ = StartThread();
    if (!has_thread_) return FailRequest(request, EAGAIN, "start child");
    Work work = {request, false};
    queue_.push_back(&work);
    changed_.notify_all();
    changed_.wait(lock, [&work] { return work.is_done; });
  }

 private:
  struct Work {
    SpawnRequest* request;
    bool is_done;
  };

  bool StartThread() {
    // A new thread has the mask of its maker.
    sigset_t all;
    sigset_t old_mask;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &old_mask);
    std::thread thread;
    const bool is_started = storage::StartThread(&thread, [this] { Run(); }).ok();
    if (is_started) thread.detach();
    pthread_sigmask(SIG_SETMASK, &old_mask, nullptr);
    return is_started;
  }

  [[noreturn]] void Run() {
    std::unique_lock lock(mutex_);
    while (true) {
      changed_.wait(lock, [this] { return !queue_.empty(); });
      Work* const work = queue_.front();
      queue_.pop_front();
      lock.unlock();
      Spawn(work->request, stack_top_);
      lock.lock();
      work->is_done = true;
      changed_.notify_all();
    }
  }

  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<Work*> queue_;
  void* stack_top_ = nullptr;  // A start waits for the exec, so one stack is enough.
  bool has_thread_ = false;
};

}  // namespace

void* MapChildStack(size_t page_bytes) {
  const size_t size = page_bytes + (kStackBytes + page_bytes - 1) / page_bytes * page_bytes;
  void* const base =
      mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
  if (base == MAP_FAILED) return nullptr;
  if (mprotect(base, page_bytes, PROT_NONE) == 0) return static_cast<char*>(base) + size;
  munmap(base, size);
  return nullptr;
}

void SpawnOnSpawnerThread(SpawnRequest* request) {
  REPOTXN_DCHECK(request->supervisor != nullptr && request->supervisor->is_starting == 1);
  // Never destroyed: the thread must not end while a child lives, for its end would kill the child.
  PerProcess<Spawner>().Handle(request);
}

void ReapSupervisor(int pid_fd) {
  // ECHILD means that the host has reaped it with __WALL, so it has ended in that case too.
  siginfo_t info = {};
  while (waitid(static_cast<idtype_t>(kWaitForPidDescriptor), static_cast<id_t>(pid_fd), &info,
                WEXITED | __WALL) != 0 &&
         errno == EINTR) {
  }
}

}  // namespace repotxn::storage
