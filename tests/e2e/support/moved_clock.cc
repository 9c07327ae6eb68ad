// A wall clock that a test moves for one process, as an operator or the time service does for a machine:
//
//   c++ -shared -fPIC -o moved_clock.so moved_clock.cc
//   MOVED_CLOCK=FILE LD_PRELOAD=./moved_clock.so repotxnd ...
//
// FILE has the seconds by which the clock is ahead, 8 bytes, little-endian; what is written there counts at once. Waits until a
// time of that clock end when it shows that time, those under way too: after an hour back they last an hour longer. The monotonic
// clock goes on.
#include <dlfcn.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <pthread.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstdarg>
#include <cstdint>
#include <cstdlib>
#include <ctime>

namespace {

constexpr int64_t kSecond = 1'000'000'000;
// Between two looks at the clock of whoever waits for a time.
constexpr int64_t kLookPeriod = kSecond / 50;
// A time before 2001 is one of the monotonic clock.
constexpr int64_t kWallClockMin = 1'000'000'000;

template <typename Function>
Function* Real(Function* /*own*/, const char* name) {
  return reinterpret_cast<Function*>(dlsym(RTLD_NEXT, name));
}

int64_t SecondsAhead() {
  static const std::atomic<int64_t>* const ahead = [] {
    const char* const path = std::getenv("MOVED_CLOCK");
    const int file = path == nullptr ? -1 : open(path, O_RDONLY | O_CLOEXEC);
    void* const bytes = mmap(nullptr, sizeof(int64_t), PROT_READ, MAP_SHARED, file, 0);
    if (bytes == MAP_FAILED) std::abort();
    close(file);
    return static_cast<const std::atomic<int64_t>*>(bytes);
  }();
  return ahead->load();
}

int64_t RealNow() {
  static auto* const real = Real(&clock_gettime, "clock_gettime");
  timespec now = {};
  real(CLOCK_REALTIME, &now);
  return now.tv_sec * kSecond + now.tv_nsec;
}

int64_t Now() { return RealNow() + SecondsAhead() * kSecond; }

timespec TimeOf(int64_t nanoseconds) { return {nanoseconds / kSecond, nanoseconds % kSecond}; }

// What is left until a time of the moved clock.
int64_t Until(const timespec& time) { return time.tv_sec * kSecond + time.tv_nsec - Now(); }

}  // namespace

extern "C" {

int clock_gettime(clockid_t clock, timespec* now) noexcept {
  static auto* const real = Real(&clock_gettime, "clock_gettime");
  const int result = real(clock, now);
  if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) now->tv_sec += SecondsAhead();
  return result;
}

int gettimeofday(timeval* now, void* /*zone*/) noexcept {
  const int64_t time = Now();
  *now = {time / kSecond, time % kSecond / 1000};
  return 0;
}

time_t time(time_t* now) noexcept {
  const time_t seconds = Now() / kSecond;
  if (now != nullptr) *now = seconds;
  return seconds;
}

int pthread_cond_timedwait(pthread_cond_t* condition, pthread_mutex_t* mutex, const timespec* time) {
  static auto* const real =
      reinterpret_cast<decltype(&pthread_cond_timedwait)>(dlvsym(RTLD_NEXT, "pthread_cond_timedwait", "GLIBC_2.3.2"));
  if (time->tv_sec < kWallClockMin) return real(condition, mutex, time);
  const int64_t left = Until(*time);
  const timespec next = TimeOf(RealNow() + std::min(std::max<int64_t>(left, 0), kLookPeriod));
  const int result = real(condition, mutex, &next);
  // Else woken for nothing, which is allowed: the caller waits again.
  return result == ETIMEDOUT && Until(*time) > 0 ? 0 : result;
}

// Abseil waits by this call.
long syscall(long number, ...) noexcept {  // NOLINT(google-runtime-int)
  // A second thread would wait for a static's initializer by calling this function, without end.
  static std::atomic<decltype(&syscall)> found{nullptr};
  if (found.load() == nullptr) found.store(Real(&syscall, "syscall"));
  auto* const real = found.load();
  va_list list;
  va_start(list, number);
  long words[6];  // NOLINT(google-runtime-int)
  for (auto& word : words) word = va_arg(list, long);  // NOLINT(google-runtime-int)
  va_end(list);
  const auto* const time = reinterpret_cast<const timespec*>(words[3]);
  if (number != SYS_futex || (words[1] & FUTEX_CLOCK_REALTIME) == 0 || time == nullptr) {
    return real(number, words[0], words[1], words[2], words[3], words[4], words[5]);
  }
  while (true) {
    const timespec next = TimeOf(RealNow() + std::min(std::max<int64_t>(Until(*time), 0), kLookPeriod));
    const auto result = real(number, words[0], words[1], words[2], &next, words[4], words[5]);
    if (result == 0 || errno != ETIMEDOUT || Until(*time) <= 0) return result;
  }
}

}  // extern "C"
