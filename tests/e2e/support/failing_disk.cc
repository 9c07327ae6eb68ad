// Makes calls on the files below one directory fail at random, while a test asks for it:
//
//   c++ -std=c++23 -shared -fPIC -o failing_disk.so failing_disk.cc
//   FAILING_DIRECTORY=DIR FAILING_CONTROL=FILE LD_PRELOAD=./failing_disk.so repotxnd ...
//
// DIR is absolute and has no symlinks. FILE holds a Control, which the test may change at any time.
// The calls are those that storage/ makes, and write() for Git.
#include <dlfcn.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <climits>
#include <cstdarg>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <string_view>

namespace {

// The kinds of calls. A failure of the last kind stops the store until it is restarted.
enum Kind { kRead, kRemove, kWrite, kDurable, kKinds };

// soak_disk.py has the same layout.
struct Control {
  std::atomic<uint64_t> error;
  std::atomic<uint64_t> per_million[kKinds];
  std::atomic<uint64_t> injected[kKinds];
};

template <typename Function>
Function* Real(Function* /*own*/, const char* name) {
  return reinterpret_cast<Function*>(dlsym(RTLD_NEXT, name));
}

Control& Shared() {
  static Control* const control = [] {
    const char* const path = std::getenv("FAILING_CONTROL");
    const int file = path == nullptr ? -1 : open(path, O_RDWR | O_CLOEXEC);
    void* const bytes = mmap(nullptr, sizeof(Control), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (bytes == MAP_FAILED || std::getenv("FAILING_DIRECTORY") == nullptr) std::abort();
    close(file);
    return static_cast<Control*>(bytes);
  }();
  return *control;
}

bool Chance(uint64_t per_million) {
  uint64_t drawn = 0;
  return per_million > 0 && getrandom(&drawn, sizeof(drawn), 0) > 0 &&
         drawn % 1'000'000 < per_million;
}

// Whether `file` is the directory's `part` or lies below it. An empty part is the directory itself.
bool IsWithin(int file, std::string_view part = "") {
  char link[32];
  char target[PATH_MAX];
  if (std::snprintf(link, sizeof(link), "/proc/self/fd/%d", file) < 0) return false;
  const ssize_t size = readlink(link, target, sizeof(target));
  std::string_view path(target, size < 0 ? 0 : static_cast<size_t>(size));
  for (const std::string_view next : {std::string_view(std::getenv("FAILING_DIRECTORY")), part}) {
    if (!path.starts_with(next)) return false;
    path.remove_prefix(next.size());
  }
  return path.empty() || path.front() == '/';
}

// Sets errno if the call on `file`, or on a name relative to it, is to fail.
bool Fails(Kind kind, int file) {
  Control& control = Shared();
  if (!Chance(control.per_million[kind]) || !IsWithin(file)) return false;
  ++control.injected[kind];
  errno = static_cast<int>(control.error);
  return true;
}

// The log is the only file whose writes are durable when they return.
bool IsLog(int file) { return (fcntl(file, F_GETFL) & O_DSYNC) != 0; }

// Payload that is being synced belongs to no entry yet, so only its transaction fails.
bool SyncFails(int file) { return Fails(IsWithin(file, "/payload") ? kWrite : kDurable, file); }

}  // namespace

extern "C" {

// The C library has no function for openat2.
long syscall(long number, ...) noexcept {  // NOLINT(cert-dcl50-cpp)
  // A second thread would wait for a static's initializer by calling this function, without end.
  static std::atomic<decltype(&syscall)> found{nullptr};
  if (found.load() == nullptr) found.store(Real(&syscall, "syscall"));
  auto* const real = found.load();
  va_list list;
  va_start(list, number);
  long words[6];
  for (long& word : words) word = va_arg(list, long);
  va_end(list);
  if (number == SYS_openat2) {
    // NOLINTNEXTLINE(performance-no-int-to-ptr)
    const bool creates = (reinterpret_cast<const open_how*>(words[2])->flags & O_CREAT) != 0;
    if (Fails(creates ? kWrite : kRead, static_cast<int>(words[0]))) return -1;
  }
  return real(number, words[0], words[1], words[2], words[3], words[4], words[5]);
}

ssize_t pread(int file, void* bytes, size_t size, off_t offset) {
  static auto* const real = Real(&pread, "pread");
  return Fails(IsLog(file) ? kDurable : kRead, file) ? -1 : real(file, bytes, size, offset);
}

ssize_t pwrite(int file, const void* bytes, size_t size, off_t offset) {
  static auto* const real = Real(&pwrite, "pwrite");
  if (!Fails(IsLog(file) ? kDurable : kWrite, file)) return real(file, bytes, size, offset);
  // A write that reports a failure may have reached the disk all the same.
  const int error = errno;
  if (Chance(500'000)) real(file, bytes, size, offset);
  errno = error;
  return -1;
}

ssize_t write(int file, const void* bytes, size_t size) {
  static auto* const real = Real(&write, "write");
  return Fails(kWrite, file) ? -1 : real(file, bytes, size);
}

int ftruncate(int file, off_t size) noexcept {
  static auto* const real = Real(&ftruncate, "ftruncate");
  return Fails(kWrite, file) ? -1 : real(file, size);
}

int fstatat(int directory, const char* name, struct stat* found, int flags) noexcept {
  static auto* const real = Real(&fstatat, "fstatat");
  return Fails(kRead, directory) ? -1 : real(directory, name, found, flags);
}

int mkdirat(int directory, const char* name, mode_t mode) noexcept {
  static auto* const real = Real(&mkdirat, "mkdirat");
  return Fails(kWrite, directory) ? -1 : real(directory, name, mode);
}

int unlinkat(int directory, const char* name, int flags) noexcept {
  static auto* const real = Real(&unlinkat, "unlinkat");
  return Fails(kRemove, directory) ? -1 : real(directory, name, flags);
}

int renameat(int from, const char* old_name, int to, const char* name) noexcept {
  static auto* const real = Real(&renameat, "renameat");
  return Fails(kWrite, to) ? -1 : real(from, old_name, to, name);
}

int linkat(int from, const char* old_name, int to, const char* name, int flags) noexcept {
  static auto* const real = Real(&linkat, "linkat");
  return Fails(kWrite, to) ? -1 : real(from, old_name, to, name, flags);
}

int symlinkat(const char* target, int directory, const char* name) noexcept {
  static auto* const real = Real(&symlinkat, "symlinkat");
  return Fails(kWrite, directory) ? -1 : real(target, directory, name);
}

int fsync(int file) {
  static auto* const real = Real(&fsync, "fsync");
  return SyncFails(file) ? -1 : real(file);
}

int fdatasync(int file) {
  static auto* const real = Real(&fdatasync, "fdatasync");
  return SyncFails(file) ? -1 : real(file);
}

int syncfs(int file) noexcept {
  static auto* const real = Real(&syncfs, "syncfs");
  return SyncFails(file) ? -1 : real(file);
}

}  // extern "C"
