#include "server/admin/routes/conversion_scan.h"

#include "absl/strings/ascii.h"

namespace repotxn::admin {

void ConversionScan::Add(absl::string_view bytes) {
  for (const char byte : bytes) {
    if (expands_id_) FindId(byte);
    has_bare_lf_ |= byte == '\n' && previous_ != '\r';
    if (line_ends_ == CrlfConversion::kUnlessBinary) Count(byte);
    previous_ = byte;
  }
}

void ConversionScan::FindId(char byte) {
  constexpr absl::string_view kOpening = "$Id:";
  if (byte == '$') {
    has_id_ |= keyword_bytes_ >= kOpening.size() - 1;
    keyword_bytes_ = 1;
    return;
  }
  // Git takes a value with an inner space for that of another system, and leaves it.
  const bool has_inner_space = previous_ == ' ' && keyword_bytes_ > kOpening.size() + 1;
  const bool goes_on = keyword_bytes_ < kOpening.size() ? byte == kOpening[keyword_bytes_]
                                                        : byte != '\n' && !has_inner_space;
  keyword_bytes_ = goes_on ? keyword_bytes_ + 1 : 0;
}

void ConversionScan::Count(char byte) {
  if (byte == '\0' || byte == '\r') line_ends_ = CrlfConversion::kNone;
  if (byte == '\n') return;
  const bool is_usual_in_text = byte == '\t' || byte == '\b' || byte == '\f' || byte == '\x1b';
  ++(absl::ascii_iscntrl(static_cast<unsigned char>(byte)) && !is_usual_in_text ? controls_
                                                                                : printable_);
}

bool ConversionScan::is_decided() const {
  return has_id_ || (has_bare_lf_ && line_ends_ == CrlfConversion::kAlways) ||
         (!expands_id_ && line_ends_ == CrlfConversion::kNone);
}

bool ConversionScan::is_converted() const {
  // For Git, text has at most one control character for 128 others, apart from a last Ctrl-Z.
  const bool is_text = controls_ - (previous_ == '\x1a' ? 1 : 0) <= printable_ / 128;
  return has_id_ || (has_bare_lf_ && line_ends_ != CrlfConversion::kNone && is_text);
}

}  // namespace repotxn::admin
