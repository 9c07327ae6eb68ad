#include "server/cli/base/progress_line.h"

#include <algorithm>
#include <cstdint>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "storage/clock.h"
#include "storage/os/standard_streams.h"

namespace repotxn::cli {
namespace {

constexpr absl::Duration kRedrawPeriod = absl::Milliseconds(100);

}  // namespace

std::string ProgressAmount(int64_t amount, storage::Progress::Unit unit) {
  if (unit == storage::Progress::Unit::kItems) return absl::StrCat(amount);
  if (amount < 1024) return absl::StrCat(amount, " B");
  auto value = static_cast<double>(amount) / 1024;
  const char* prefix = "KMGTPE";
  for (; value >= 1024; ++prefix) value /= 1024;
  return absl::StrFormat("%.1f %ciB", value, *prefix);
}

std::string FormatProgress(const storage::Progress& progress, size_t width) {
  std::string amounts;
  if (progress.total > 0) {
    const double part = static_cast<double>(progress.done) / static_cast<double>(progress.total);
    amounts = absl::StrFormat(": %d%% (%s of %s)", static_cast<int>(std::clamp(part, 0., 1.) * 100),
                              ProgressAmount(progress.done, progress.unit),
                              ProgressAmount(progress.total, progress.unit));
  } else if (progress.done > 0) {
    amounts = ": " + ProgressAmount(progress.done, progress.unit);
  }
  // Only in ASCII is the number of columns known.
  std::string step = progress.step.substr(0, width - std::min(width, amounts.size()));
  const auto is_unsafe = [](char c) { return !absl::ascii_isprint(static_cast<unsigned char>(c)); };
  std::replace_if(step.begin(), step.end(), is_unsafe, '?');
  return (step + amounts).substr(0, width);
}

void ProgressLine::Update(const storage::Progress& progress) {
  if (terminal_ == nullptr) return;
  const absl::Duration now = storage::Clock::System()->Monotonic();
  const storage::MutexLock lock(&mutex_);
  if (now - drawn_at_ < kRedrawPeriod) return;
  drawn_at_ = now;
  // Writing to the last column may wrap the line.
  const size_t columns = storage::ErrorTerminalColumns() - 1;
  std::string text = FormatProgress(progress, columns);
  drawn_width_ = std::max(text.size(), std::min(drawn_width_, columns));
  text.resize(drawn_width_, ' ');
  *terminal_ << text + "\r" << std::flush;
}

void ProgressLine::Erase() {
  if (terminal_ == nullptr) return;
  const storage::MutexLock lock(&mutex_);
  if (drawn_width_ > 0) *terminal_ << std::string(drawn_width_, ' ') + "\r" << std::flush;
  drawn_width_ = 0;
}

}  // namespace repotxn::cli
