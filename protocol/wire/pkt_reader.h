// Reads packets from a Stream. Private to protocol/. Not thread-safe.
#ifndef REPOTXN_PROTOCOL_PKT_READER_H_
#define REPOTXN_PROTOCOL_PKT_READER_H_

#include <cstddef>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "protocol/stream.h"
#include "protocol/wire/pkt_line.h"

namespace repotxn::protocol {

class PktReader {
 public:
  // Reads up to `buffer_bytes` at a time. `stream` must outlive the reader.
  explicit PktReader(Stream* stream, size_t buffer_bytes = 16 << 10)
      : stream_(stream), buffer_(buffer_bytes) {}

  // Returns no value at the end of the input, and kInvalidArgument for a malformed or cut packet.
  absl::StatusOr<std::optional<Pkt>> Next();

 private:
  Stream* const stream_;
  std::vector<char> buffer_;
  PktDecoder decoder_;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_PKT_READER_H_
