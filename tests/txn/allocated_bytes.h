// A measure of work that does not depend on the machine or its load.
#ifndef REPOTXN_TESTS_TXN_ALLOCATED_BYTES_H_
#define REPOTXN_TESTS_TXN_ALLOCATED_BYTES_H_

#include <cstddef>

namespace repotxn::testing {

// All that this thread has asked of the operator new in commit/critical_section_test.cc. It stays
// zero under a sanitizer.
inline thread_local size_t bytes_allocated_by_thread = 0;

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_TXN_ALLOCATED_BYTES_H_
