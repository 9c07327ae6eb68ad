// The calls of the C interface that need no store.
#include <string>

#include "bindings/c/arguments.h"
#include "bindings/c/handles.h"
#include "bindings/c/results.h"
#include "objects/git_child.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::capi {

extern "C" const char* repotxn_version() { return REPOTXN_VERSION_TEXT; }

extern "C" repotxn_error* repotxn_error_new(int32_t code, repotxn_bytes message) {
  if (code < REPOTXN_CANCELLED || code > REPOTXN_UNAUTHENTICATED) code = REPOTXN_UNKNOWN;
  return Call({{"message", message}},
              [&] { return absl::Status(static_cast<absl::StatusCode>(code), View(message)); });
}

extern "C" repotxn_error* repotxn_set_git_program(repotxn_bytes path) {
  return Call({{"path", path}}, [&] { return objects::SetGitProgram(std::string(View(path))); });
}

extern "C" repotxn_error* repotxn_set_log(repotxn_log_fn log, void* context) {
  static_assert(REPOTXN_LOG_ERROR == static_cast<int>(storage::LogLevel::kError));
  return Call({}, [&] {
    const auto sink = [=](storage::LogLevel level, absl::string_view line) {
      log(context, static_cast<int32_t>(level), Borrow(line));
    };
    storage::SetLogSink(log != nullptr ? sink : storage::LogSink());
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_cancel_new(repotxn_cancel** cancel) {
  return Call({{"cancel", cancel}}, [&] {
    *cancel = new repotxn_cancel();
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_cancel_request(repotxn_cancel* cancel) {
  return Call({{"cancel", cancel}}, [&] {
    cancel->source.request_stop();
    return absl::OkStatus();
  });
}

extern "C" void repotxn_cancel_free(repotxn_cancel* cancel) { delete cancel; }

}  // namespace repotxn::capi
