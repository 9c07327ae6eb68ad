// How much of the heap of this process is in use.
#ifndef REPOTXN_BENCH_HEAP_H_
#define REPOTXN_BENCH_HEAP_H_

#include <malloc.h>

namespace repotxn::bench {

// As glibc counts it, in bytes: allocated and not freed, all threads' together.
inline double HeapBytes() { return static_cast<double>(mallinfo2().uordblks); }

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_HEAP_H_
