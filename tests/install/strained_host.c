// Opens a store while each start of a thread fails in turn, and then with each number of
// descriptors that is too small. Every failure must be a shortage, leave nothing open, and let the
// next attempt succeed. usage: strained_host STORE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <repotxn/c.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

enum { kPlenty = 512 };

static _Atomic int threads_left = kPlenty;

int pthread_create(pthread_t* thread, const pthread_attr_t* attr, void* (*routine)(void*),
                   void* arg) {
  if (threads_left-- <= 0) return EAGAIN;
  return ((__typeof__(&pthread_create))dlsym(RTLD_NEXT, "pthread_create"))(thread, attr, routine,
                                                                           arg);
}

static void Require(bool holds, const char* what) {
  if (holds) return;
  dprintf(STDOUT_FILENO, "FAILED: %s\n", what);
  _exit(1);
}

static int CountDescriptors(void) {
  int count = 0;
  for (int fd = 0; fd < kPlenty; ++fd) count += fcntl(fd, F_GETFD) >= 0;
  return count;
}

static void Allow(int threads, int descriptors) {
  const struct rlimit limit = {(rlim_t)descriptors, kPlenty};
  Require(setrlimit(RLIMIT_NOFILE, &limit) == 0, "setrlimit");
  threads_left = threads;
}

static bool Opens(const char* root, int threads, int descriptors) {
  const repotxn_store_options options = {.size = sizeof options, .create_if_missing = true};
  repotxn_store* store = NULL;
  Allow(threads, descriptors);
  repotxn_error* const error =
      repotxn_store_open((repotxn_bytes){root, strlen(root)}, &options, &store);
  Allow(kPlenty, kPlenty);
  if (error == NULL) {
    Require(repotxn_store_close(store) == NULL, "it closes");
    repotxn_store_free(store);
    return true;
  }
  dprintf(STDOUT_FILENO, "%d threads, %d descriptors: %.*s\n", threads, descriptors,
          (int)error->message.length, error->message.data);
  Require(error->code == REPOTXN_RESOURCE_EXHAUSTED, "the error is a shortage");
  repotxn_free(error);
  return false;
}

int main(int argc, char** argv) {
  Require(argc == 2 && Opens(argv[1], kPlenty, kPlenty), "it is created");
  const int open = CountDescriptors();
  for (int lacks_threads = 0; lacks_threads < 2; ++lacks_threads) {
    // What RocksDB does at an opening depends on its number of tables, which repeats after four.
    int attempt = 0;
    while (lacks_threads ? !Opens(argv[1], attempt / 4, kPlenty)
                         : !Opens(argv[1], kPlenty, open + attempt / 4)) {
      Require(Opens(argv[1], kPlenty, kPlenty), "it opens again");
      Require(CountDescriptors() == open, "no descriptor stays open");
      ++attempt;
    }
    Require(attempt / 4 > 3, "some openings fail");
  }
  return puts("passed") < 0;
}
