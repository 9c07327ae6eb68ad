#include "protocol/push/band_writer.h"

#include <string>

#include "protocol/wire/pkt_line.h"

namespace repotxn::protocol {

BandWriter::BandWriter(Stream& out, const PushCapabilities& capabilities,
                       absl::Duration keep_alive_interval)
    : out_(out), capabilities_(capabilities), interval_(keep_alive_interval) {}

void BandWriter::Send(absl::string_view bytes) {
  if (status_.ok() && !bytes.empty()) status_ = out_.Write(bytes);
}

void BandWriter::Progress(absl::string_view text) {
  if (!capabilities_.side_band_64k || text.empty()) return;
  std::string frames;
  AppendBand(Band::kProgress, text, &frames);
  const storage::MutexLock lock(&mutex_);
  Send(frames);
}

void BandWriter::StartTicking() {
  if (!capabilities_.side_band_64k || interval_ <= absl::ZeroDuration()) return;
  std::string frame;
  AppendKeepAlive(&frame);
  if (out_.SetKeepAlive(frame, interval_)) return;
  storage::Worker* const ticker = &ticker_.emplace();
  // Without a thread, the push goes on without keep-alives.
  ticker->StartIfPossible([this, ticker, frame] {
    while (ticker->Sleep(interval_)) {
      const storage::MutexLock lock(&mutex_);
      Send(frame);
    }
  });
}

absl::Status BandWriter::Finish(const PushReport& report) {
  // Nothing comes after the report.
  ticker_.reset();
  out_.SetKeepAlive("", absl::ZeroDuration());
  const storage::MutexLock lock(&mutex_);
  Send(EncodePushReport(report, capabilities_));
  return status_;
}

}  // namespace repotxn::protocol
