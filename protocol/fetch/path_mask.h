// Keeps the server's directories out of what `git upload-pack` tells a client. It passes on the
// errors of `git pack-objects`, which name packs by their absolute paths. Private to protocol/.
// Thread-compatible.
#ifndef REPOTXN_PROTOCOL_FETCH_PATH_MASK_H_
#define REPOTXN_PROTOCOL_FETCH_PATH_MASK_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>

#include "absl/types/span.h"

namespace repotxn::protocol {

class PathMask {
 public:
  // `directory` is absolute, and in the store.
  explicit PathMask(std::string directory) : directory_(std::move(directory)) {}

  // Takes the next bytes of the child's output, cut anywhere. In its messages, each absolute path
  // is overwritten with asterisks as far as it equals `directory`. No length changes, so a pack is
  // neither copied nor held back.
  void Apply(absl::Span<char> bytes);

 private:
  enum class Part : uint8_t { kLength, kBand, kMessage, kData, kRawPack };

  void ReadLengthDigit(char digit);
  void MaskMessageByte(char& byte);

  const std::string directory_;
  Part part_ = Part::kLength;
  int digits_ = 0;
  size_t left_ = 0;  // Of the packet's payload, or the part of its length that has been read.
  // Git cuts its messages into packets anywhere, so these two outlast a packet.
  char previous_ = '\n';
  size_t matched_ = 0;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_PATH_MASK_H_
