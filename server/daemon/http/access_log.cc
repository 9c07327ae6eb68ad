#include "server/daemon/http/access_log.h"

#include <atomic>
#include <climits>
#include <cstdio>
#include <deque>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "server/admin/base/call.h"
#include "spdlog/details/file_helper.h"
#include "storage/base/clean_text.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"
#include "storage/fs/private_modes.h"
#include "storage/os/timed_write.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

constexpr size_t kQueuedLinesMax = 4096;
constexpr size_t kLoggedTextBytesMax = 512;
constexpr size_t kLoggedFieldsMax = 15;
constexpr absl::Duration kStandardErrorPatience = absl::Milliseconds(200);
// On a busy server, the lines of this much time share their system calls.
constexpr absl::Duration kGatheringTime = absl::Milliseconds(10);

const char* DefaultResult(int status) {
  if (status == 0) return "abandoned";
  if (status == 401 || status == 403) return "denied";
  return status < 400 ? "ok" : "error";
}

double RoundedMilliseconds(absl::Duration duration) {
  return static_cast<double>(absl::ToInt64Microseconds(duration)) / 1000;
}

}  // namespace

std::string AccessLogLine(const FinishedRequest& finished, absl::Time now) {
  admin::Json line = admin::Json::object();
  // Growing would copy all earlier fields.
  line.get_ref<admin::Json::object_t&>().reserve(kLoggedFieldsMax);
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
  // Writes what is queued, and returns the number of lines.
  size_t Drain() {
    std::deque<std::string> lines;
    std::shared_ptr<spdlog::details::file_helper> destination;
    {
      const storage::MutexLock lock(&mutex);
      lines.swap(queued);
      destination = file;
    }
    for (auto next = lines.begin(); next != lines.end();) {
      // Other writers to standard error cannot come between the bytes of a piece of this size.
      spdlog::memory_buf_t piece;
      const auto first = next;
      do {
        piece.append(*next++);
      } while (next != lines.end() && piece.size() + next->size() <= PIPE_BUF);
      if (!Put(destination.get(), piece)) dropped += next - first;
    }
    return lines.size();
  }

  bool Put(spdlog::details::file_helper* destination, const spdlog::memory_buf_t& piece) {
    if (destination == nullptr) {
      // Once nobody reads, waiting for every piece would delay the shutdown by minutes.
      const absl::Duration patience = is_stalled ? absl::ZeroDuration() : kStandardErrorPatience;
      is_stalled =
          !storage::WriteLeavingRoom(fileno(stderr), {piece.data(), piece.size()}, patience);
      return !is_stalled;
    }
    try {
      destination->write(piece);
      destination->flush();
    } catch (const spdlog::spdlog_ex&) {
      return false;
    }
    return true;
  }

  std::string path;  // Empty for standard error.
  std::atomic<int64_t> dropped{0};
  bool is_stalled = false;
  storage::Mutex mutex{storage::MutexRank::kLeaf};
  std::deque<std::string> queued ABSL_GUARDED_BY(mutex);
  std::shared_ptr<spdlog::details::file_helper> file ABSL_GUARDED_BY(mutex);
  storage::Worker writer;
};

AccessLog::AccessLog() : state_(std::make_unique<State>()) {
  state_->writer.StartAtOpening([state = state_.get()] {
    while (state->writer.Wait()) {
      if (state->Drain() > 1) state->writer.Sleep(kGatheringTime);
    }
    state->Drain();
  });
}

AccessLog::~AccessLog() { state_->writer.Stop(); }

absl::StatusOr<std::unique_ptr<AccessLog>> AccessLog::Open(const std::string& destination) {
  std::unique_ptr<AccessLog> log(new AccessLog());
  if (destination != "-") log->state_->path = destination;
  REPOTXN_RETURN_IF_ERROR(log->Reopen());
  return log;
}

void AccessLog::Write(const FinishedRequest& finished) {
  std::string line = AccessLogLine(finished, absl::Now()) + "\n";
  const storage::MutexLock lock(&state_->mutex);
  if (state_->queued.size() == kQueuedLinesMax) {
    state_->queued.pop_front();
    ++state_->dropped;
  }
  state_->queued.push_back(std::move(line));
  if (state_->queued.size() == 1) state_->writer.Wake();
}

absl::Status AccessLog::Reopen() {
  if (state_->path.empty()) return absl::OkStatus();
  // spdlog would leave the mode to the umask, and the log names users and repositories.
  if (const absl::Status made = storage::MakePrivateHostFile(state_->path); !made.ok()) {
    return absl::UnavailableError(
        absl::StrCat("cannot open the access log: ", state_->path, ": ", made.message()));
  }
  auto file = std::make_shared<spdlog::details::file_helper>();
  try {
    file->open(state_->path);
  } catch (const spdlog::spdlog_ex& error) {
    return absl::UnavailableError(absl::StrCat("cannot open the access log: ", error.what()));
  }
  const storage::MutexLock lock(&state_->mutex);
  state_->file.swap(file);
  return absl::OkStatus();
}

int64_t AccessLog::dropped_lines() const { return state_->dropped; }

}  // namespace repotxn::daemon
