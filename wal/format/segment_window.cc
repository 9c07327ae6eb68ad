#include "wal/format/segment_window.h"

#include <algorithm>
#include <vector>

#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "wal/format/byte_order.h"

namespace repotxn::wal {

absl::StatusOr<absl::string_view> SegmentWindow::View(int64_t offset, size_t bytes) {
  if (offset < 0 || offset >= file_bytes_) return absl::string_view();
  const int64_t wanted = std::min<int64_t>(static_cast<int64_t>(bytes), file_bytes_ - offset);
  const int64_t end = start_ + static_cast<int64_t>(buffer_.size());
  if (offset < start_ || offset + wanted > end) {
    // The buffer is used again: to make one costs as much as to read it.
    buffer_.resize(static_cast<size_t>(std::min(std::max(wanted, read_bytes_), file_bytes_ - offset)));
    start_ = offset;
    const auto got = file_->ReadAt(offset, absl::Span<char>(&buffer_[0], buffer_.size()));
    buffer_.resize(got.ok() ? *got : 0);
    REPOTXN_RETURN_IF_ERROR(got.status());
  }
  const absl::string_view all(buffer_.data(), buffer_.size());
  return all.substr(static_cast<size_t>(offset - start_), static_cast<size_t>(wanted));
}

absl::StatusOr<size_t> ReadAhead::ReadAt(int64_t offset, absl::Span<char> out) const {
  REPOTXN_ASSIGN_OR_RETURN(const absl::string_view bytes, window_.View(offset, out.size()));
  std::copy(bytes.begin(), bytes.end(), out.begin());
  return bytes.size();
}

absl::Status ForEachRecordMagic(SegmentWindow* window, int64_t from, uint32_t magic,
                                const std::function<absl::Status(int64_t offset)>& found) {
  REPOTXN_DCHECK(from % 8 == 0 && window->read_bytes() % 8 == 0);
  std::string text;
  Append32(magic, &text);
  std::vector<int64_t> places;
  for (int64_t offset = from; offset < window->file_bytes(); offset += window->read_bytes()) {
    REPOTXN_ASSIGN_OR_RETURN(const absl::string_view bytes,
                             window->View(offset, static_cast<size_t>(window->read_bytes())));
    places.clear();
    for (size_t at = bytes.find(text); at != absl::string_view::npos; at = bytes.find(text, at + 1)) {
      if (at % 8 == 0 && at + 8 <= bytes.size()) places.push_back(offset + static_cast<int64_t>(at));
    }
    // Not while looking at `bytes`: `found` moves the window.
    for (const int64_t place : places) REPOTXN_RETURN_IF_ERROR(found(place));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::wal
