// Makes one start of a thread fail, as under a limit on tasks:
//
//   FAILING_THREAD=N LD_PRELOAD=./failing_threads.so repotxnd ...
//
// The Nth start fails, and says so on standard error. Those of gRPC are not counted, because gRPC
// does not report their failure.
#include <dlfcn.h>
#include <pthread.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <string_view>

extern "C" int pthread_create(pthread_t* thread, const pthread_attr_t* attr,
                              void* (*routine)(void*), void* arg) noexcept {
  static auto* const real =
      reinterpret_cast<decltype(&pthread_create)>(dlsym(RTLD_NEXT, "pthread_create"));
  static const char* const chosen = std::getenv("FAILING_THREAD");
  static std::atomic<int64_t> starts{0};
  Dl_info owner{};
  const bool is_of_grpc = dladdr(reinterpret_cast<void*>(routine), &owner) != 0 &&
                          std::strstr(owner.dli_fname, "libgpr") != nullptr;
  if (chosen == nullptr || is_of_grpc || ++starts != std::strtol(chosen, nullptr, 10))
    return real(thread, attr, routine, arg);
  constexpr std::string_view kNote = "a thread was refused\n";
  return write(STDERR_FILENO, kNote.data(), kNote.size()) < 0 ? EIO : EAGAIN;
}
