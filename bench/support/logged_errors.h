// Fails a benchmark whose store has logged an error, because its figures may then be those of
// repairs and retries. No benchmark provokes one. Thread-safe.
#ifndef REPOTXN_BENCH_SUPPORT_LOGGED_ERRORS_H_
#define REPOTXN_BENCH_SUPPORT_LOGGED_ERRORS_H_

#include "absl/status/status.h"
#include "absl/strings/string_view.h"

namespace repotxn::bench {

// From now on, this process prints and counts the library's errors, and drops its other lines.
void WatchLoggedErrors();

// Returns kInternal if an error was logged since WatchLoggedErrors().
absl::Status CheckNoErrorWasLogged();

// Returns kInternal with the first error in the standard error of a child that uses the library.
absl::Status CheckLogOfChild(absl::string_view log);

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_SUPPORT_LOGGED_ERRORS_H_
