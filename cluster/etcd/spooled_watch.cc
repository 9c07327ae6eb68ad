#include "cluster/etcd/spooled_watch.h"

#include <utility>

#include "services/scan/copy_stream.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {
namespace {

constexpr absl::Duration kSpoolLookPeriod = absl::Milliseconds(20);
constexpr absl::Duration kResubscribePause = absl::Milliseconds(200);
constexpr int64_t kSpooledPieceBytes = 256 << 10;

}  // namespace

SpooledWatch::SpooledWatch(Subscribe subscribe, storage::TemporaryFile file, int64_t bytes_max)
    : subscribe_(std::move(subscribe)),
      bytes_max_(bytes_max),
      file_(std::move(file)),
      watch_(subscribe_().value_or(nullptr)) {
  worker_.StartAtOpening([this] { Spool(); });
}

void SpooledWatch::Spool() {
  int64_t written = 0;
  int64_t piece_bytes = 0;
  while (!worker_.stop_requested()) {
    if (watch_ == nullptr) {
      if (worker_.Sleep(kResubscribePause)) watch_ = subscribe_().value_or(nullptr);
      continue;
    }
    const auto rows = watch_->Next(kSpoolLookPeriod);
    if (!rows.ok()) watch_.reset();
    if (!rows.ok() || rows->empty()) continue;
    std::string bytes;
    for (const wal::SequencerRow& row : *rows) txn::AppendCopiedRow(row.key, row.value, &bytes);
    if (written + std::ssize(bytes) > bytes_max_ || !file_->WriteAt(written, bytes).ok()) {
      watch_.reset();
      return;
    }
    written += std::ssize(bytes);
    const storage::MutexLock lock(&mutex_);
    if (ends_.empty() || piece_bytes >= kSpooledPieceBytes) {
      ends_.push_back(0);
      piece_bytes = 0;
    }
    ends_.back() = written;
    piece_bytes += std::ssize(bytes);
  }
}

absl::StatusOr<std::vector<wal::SequencerRow>> SpooledWatch::ReadSpooled() {
  std::vector<wal::SequencerRow> rows;
  std::string bytes;
  {
    const storage::MutexLock lock(&mutex_);
    if (ends_.empty()) return rows;
    bytes.resize(static_cast<size_t>(ends_.front() - read_));
    ends_.pop_front();
  }
  const int64_t offset = std::exchange(read_, read_ + std::ssize(bytes));
  REPOTXN_RETURN_IF_ERROR(file_->ReadAt(offset, absl::MakeSpan(bytes)));
  auto reader =
      txn::CopyStreamReader::OfRows([&rows](absl::string_view key, absl::string_view value) {
        rows.push_back({std::string(key), std::string(value)});
        return absl::OkStatus();
      });
  REPOTXN_RETURN_IF_ERROR(reader.Feed(bytes));
  return rows;
}

absl::StatusOr<std::vector<wal::SequencerRow>> SpooledWatch::Next(absl::Duration timeout) {
  if (file_) {
    auto rows = ReadSpooled();
    if (!rows.ok() || !rows->empty()) return rows;
    worker_.Stop();
    // The worker may have added some before it stopped.
    rows = ReadSpooled();
    if (!rows.ok() || !rows->empty()) return rows;
    file_.reset();
  }
  if (watch_ == nullptr) return absl::UnavailableError("the watch has ended");
  return watch_->Next(timeout);
}

}  // namespace repotxn::cluster
