#include "daemon/http/access_log.h"

#include <atomic>
#include <cstdio>
#include <mutex>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "admin/base/call.h"
#include "spdlog/async_logger.h"
#include "spdlog/details/file_helper.h"
#include "spdlog/details/thread_pool.h"
#include "spdlog/sinks/base_sink.h"
#include "storage/base/clean_text.h"
#include "storage/os/timed_write.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

constexpr size_t kQueuedLinesMax = 4096;
constexpr size_t kLoggedTextBytesMax = 512;
constexpr absl::Duration kStandardErrorPatience = absl::Milliseconds(200);

const char* DefaultResult(int status) {
  if (status == 0) return "abandoned";
  if (status == 401 || status == 403) return "denied";
  return status < 400 ? "ok" : "error";
}

double RoundedMilliseconds(absl::Duration duration) {
  return static_cast<double>(absl::ToInt64Microseconds(duration)) / 1000;
}

class AccessLogSink final : public spdlog::sinks::base_sink<std::mutex> {
 public:
  absl::Status OpenFile(const std::string& path) {
    auto file = std::make_unique<spdlog::details::file_helper>();
    try {
      file->open(path);
    } catch (const spdlog::spdlog_ex& error) {
      return absl::UnavailableError(absl::StrCat("cannot open the access log: ", error.what()));
    }
    const std::lock_guard<std::mutex> lock(mutex_);
    file_ = std::move(file);
    return absl::OkStatus();
  }

  std::atomic<int64_t> dropped{0};

 private:
  void sink_it_(const spdlog::details::log_msg& message) override {
    spdlog::memory_buf_t line;
    line.append(message.payload);
    line.push_back('\n');
    if (file_ != nullptr) {
      file_->write(line);
      file_->flush();
      return;
    }
    // Once nobody reads, waiting for every line would delay the shutdown by minutes.
    const absl::Duration patience = is_stalled_ ? absl::ZeroDuration() : kStandardErrorPatience;
    is_stalled_ = !storage::WriteLeavingRoom(fileno(stderr), {line.data(), line.size()}, patience);
    if (is_stalled_) ++dropped;
  }
  void flush_() override {}

  std::unique_ptr<spdlog::details::file_helper> file_;
  bool is_stalled_ = false;
};

}  // namespace

std::string AccessLogLine(const FinishedRequest& finished, absl::Time now) {
  admin::Json line;
  const auto add_text = [&line](const char* name, const std::string& text) {
    if (!text.empty()) line[name] = storage::EscapeInvalidUtf8(text.substr(0, kLoggedTextBytesMax));
  };
  const RequestNotes& notes = finished.notes;
  line["time"] = absl::FormatTime("%Y-%m-%dT%H:%M:%E3SZ", now, absl::UTCTimeZone());
  add_text("peer", finished.request.peer);
  add_text("user", notes.user);
  add_text("method", finished.request.method);
  add_text("path", finished.request.path);
  add_text("repository", notes.repository);
  line["status"] = finished.transfer.status;
  line["result"] = notes.result.empty() ? DefaultResult(finished.transfer.status) : notes.result;
  add_text("detail", notes.detail);
  if (notes.lsn != 0) line["lsn"] = notes.lsn;
  line["duration_ms"] = RoundedMilliseconds(finished.duration);
  line["queue_ms"] = RoundedMilliseconds(finished.transfer.queued);
  line["bytes_in"] = finished.transfer.bytes_received;
  line["bytes_out"] = finished.transfer.bytes_sent;
  if (!finished.transfer.is_complete) line["incomplete"] = true;
  return line.dump(-1, ' ', /*ensure_ascii=*/true, admin::Json::error_handler_t::replace);
}

struct AccessLog::State {
  std::string path;  // Empty for standard error.
  std::shared_ptr<AccessLogSink> sink = std::make_shared<AccessLogSink>();
  std::shared_ptr<spdlog::details::thread_pool> writer =
      std::make_shared<spdlog::details::thread_pool>(kQueuedLinesMax, 1);
  std::shared_ptr<spdlog::async_logger> logger = std::make_shared<spdlog::async_logger>(
      "access", sink, writer, spdlog::async_overflow_policy::overrun_oldest);
};

AccessLog::AccessLog() : state_(std::make_unique<State>()) {
  state_->logger->set_error_handler([sink = state_->sink](const std::string&) { ++sink->dropped; });
}

AccessLog::~AccessLog() = default;

absl::StatusOr<std::unique_ptr<AccessLog>> AccessLog::Open(const std::string& destination) {
  std::unique_ptr<AccessLog> log(new AccessLog());
  if (destination != "-") log->state_->path = destination;
  REPOTXN_RETURN_IF_ERROR(log->Reopen());
  return log;
}

void AccessLog::Write(const FinishedRequest& finished) {
  const std::string line = AccessLogLine(finished, absl::Now());
  state_->logger->log(spdlog::level::info, spdlog::string_view_t(line.data(), line.size()));
}

absl::Status AccessLog::Reopen() {
  return state_->path.empty() ? absl::OkStatus() : state_->sink->OpenFile(state_->path);
}

int64_t AccessLog::dropped_lines() const {
  return state_->sink->dropped + static_cast<int64_t>(state_->writer->overrun_counter());
}

}  // namespace repotxn::daemon
