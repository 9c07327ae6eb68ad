// The heap of the process. Thread-safe.
#ifndef REPOTXN_STORAGE_OS_HEAP_H_
#define REPOTXN_STORAGE_OS_HEAP_H_

#include <malloc.h>

namespace repotxn::storage {

// Gives freed memory back to the kernel. Otherwise glibc keeps it in the arena of the thread that
// used it, and the peaks of jobs on different threads add up.
inline void ReturnFreeMemory() {
#ifdef __GLIBC__
  malloc_trim(0);
#endif
}

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_OS_HEAP_H_
