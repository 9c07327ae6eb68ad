// The sanitizers' settings. They are linked into the tests and both programs, so that they hold
// however those are started. ASAN_OPTIONS and its like override them.

// NOLINTBEGIN(bugprone-reserved-identifier)
extern "C" {

// Long allocation stacks and fresh pages cost time. The stack of the faulty access is always whole.
// UBSan reports a bad pointer as SIGILL (cmake/development.cmake).
const char* __asan_default_options() {
  return "abort_on_error=1:handle_sigill=1:malloc_context_size=12:quarantine_size_mb=64:"
         "allocator_release_to_os_interval_ms=-1";
}

const char* __ubsan_default_options() { return "print_stacktrace=1"; }

const char* __lsan_default_options() {
  return "print_suppressions=0:suppressions='" REPOTXN_SOURCE_DIR
         "/tests/runner/lsan_suppressions.txt'";
}

// TSan cannot see how OpenSSL and other packaged libraries order their threads, so it ignores their
// calls of memcpy() and the like. By default it would also sleep for a second at each exit.
const char* __tsan_default_options() {
  return "halt_on_error=1:ignore_noninstrumented_modules=1:atexit_sleep_ms=0:"
         "second_deadlock_stack=1:suppressions='" REPOTXN_SOURCE_DIR
         "/tests/runner/tsan_suppressions.txt'";
}

}  // extern "C"
// NOLINTEND(bugprone-reserved-identifier)
