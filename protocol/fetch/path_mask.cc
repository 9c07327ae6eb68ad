#include "protocol/fetch/path_mask.h"

#include <algorithm>
#include <charconv>

#include "objects/child/git_errors.h"

namespace repotxn::protocol {

void PathMask::Apply(absl::Span<char> bytes) {
  while (!bytes.empty() && part_ != Part::kRawPack) {
    if (part_ == Part::kLength) {
      ReadLengthDigit(bytes.front());
      bytes.remove_prefix(1);
      continue;
    }
    const size_t size = part_ == Part::kBand ? 1 : std::min(left_, bytes.size());
    if (part_ == Part::kBand) {
      // These are the bands of progress and of errors.
      part_ = bytes.front() == '\2' || bytes.front() == '\3' ? Part::kMessage : Part::kData;
    } else if (part_ == Part::kMessage) {
      for (char& byte : bytes.first(size)) MaskMessageByte(byte);
    }
    bytes.remove_prefix(size);
    left_ -= size;
    if (left_ == 0) part_ = Part::kLength;
  }
}

void PathMask::ReadLengthDigit(char digit) {
  constexpr int kLengthDigits = 4;
  size_t value = 0;
  if (std::from_chars(&digit, &digit + 1, value, 16).ec != std::errc()) {
    // For a client without side bands the pack follows as it is, and no message does.
    part_ = Part::kRawPack;
    return;
  }
  left_ = left_ * 16 + value;
  if (++digits_ < kLengthDigits) return;
  digits_ = 0;
  left_ -= std::min<size_t>(left_, kLengthDigits);
  if (left_ > 0) part_ = Part::kBand;
}

void PathMask::MaskMessageByte(char& byte) {
  const bool may_match = matched_ > 0 || objects::MayPrecedePath(previous_);
  previous_ = byte;
  if (may_match && matched_ < directory_.size() && byte == directory_[matched_]) {
    ++matched_;
    byte = '*';
  } else {
    matched_ = 0;
  }
}

}  // namespace repotxn::protocol
