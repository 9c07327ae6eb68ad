// Writes many short pkt-lines to a stream in large pieces, with no allocation per line.
//
// Thread-compatible.
#ifndef REPOTXN_PROTOCOL_PKT_BATCH_H_
#define REPOTXN_PROTOCOL_PKT_BATCH_H_

#include <algorithm>
#include <cstddef>
#include <memory>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "protocol/stream.h"
#include "protocol/wire/pkt_line.h"
#include "storage/base/check.h"

namespace repotxn::protocol {

class PktBatch {
 public:
  // `out` must outlive it.
  explicit PktBatch(Stream& out) : out_(out), buffer_(new char[kBufferBytes]) {}

  // Adds one packet that holds `parts`, together at most kPktPayloadBytesMax. Returns false once a
  // write has failed.
  template <typename... Parts>
  bool Add(const Parts&... parts) {
    return AddViews(absl::string_view(parts)...);
  }
  void AddFlush() { Put(Reserve(kPktHeaderBytes), "0000"); }

  // Like Finish(), for a batch that is a whole stateless response. If nothing has been sent yet,
  // the stream is told the length.
  absl::Status FinishResponse() {
    AddFlush();
    if (!has_sent_) out_.SetResponseLength(used_);
    Send();
    return status_;
  }

  // Adds a flush packet and sends the rest. Returns the first error of the stream.
  absl::Status Finish() {
    AddFlush();
    Send();
    return status_;
  }

 private:
  static constexpr size_t kBufferBytes = 120 << 10;

  static char* Put(char* to, absl::string_view text) {
    return std::copy(text.begin(), text.end(), to);
  }

  template <typename... Views>
  bool AddViews(Views... parts) {
    const size_t size = (kPktHeaderBytes + ... + parts.size());
    REPOTXN_DCHECK(size <= kPktHeaderBytes + kPktPayloadBytesMax);
    char* to = Reserve(size);
    for (const int shift : {12, 8, 4, 0}) *to++ = "0123456789abcdef"[(size >> shift) & 15];
    ((to = Put(to, parts)), ...);
    return status_.ok();
  }

  char* Reserve(size_t size) {
    if (used_ + size > kBufferBytes) Send();
    used_ += size;
    return buffer_.get() + used_ - size;
  }

  void Send() {
    if (status_.ok()) status_ = out_.Write(absl::string_view(buffer_.get(), used_));
    used_ = 0;
    has_sent_ = true;
  }

  Stream& out_;
  const std::unique_ptr<char[]> buffer_;
  size_t used_ = 0;
  bool has_sent_ = false;
  absl::Status status_;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_PKT_BATCH_H_
