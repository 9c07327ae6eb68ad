#include "bench/support/logged_errors.h"

#include <atomic>
#include <cstdint>
#include <iostream>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "storage/log.h"

namespace repotxn::bench {
namespace {

std::atomic<int64_t> logged_errors = 0;

}  // namespace

void WatchLoggedErrors() {
  storage::SetLogLevel(storage::LogLevel::kError);
  storage::SetLogSink([](storage::LogLevel, absl::string_view message) {
    ++logged_errors;
    std::cerr << absl::StrCat("the store logs an error: ", message, "\n");
  });
}

absl::Status CheckNoErrorWasLogged() {
  if (logged_errors == 0) return absl::OkStatus();
  return absl::InternalError(absl::StrCat("errors that the store logged: ", logged_errors.load()));
}

absl::Status CheckLogOfChild(absl::string_view log) {
  for (const absl::string_view line : absl::StrSplit(log, '\n')) {
    if (absl::StrContains(line, "[repotxn] [error]"))
      return absl::InternalError(absl::StrCat("a child process logged an error: ", line));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::bench
