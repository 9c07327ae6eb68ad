// What nodes say about payload files: whatever decodes must encode to the very same bytes.
#include <cstdint>
#include <cstdlib>
#include <string>
#include <vector>

#include "wal/transfer/payload_message.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string bytes(reinterpret_cast<const char*>(data), size);
  if (const auto batch = repotxn::wal::DecodeBatch(bytes); batch.ok()) {
    std::string encoded;
    for (const auto& payload : *batch) repotxn::wal::AppendToBatch(payload, &encoded);
    if (encoded != bytes) std::abort();
  }
  const auto request = repotxn::wal::DecodePayloadRequest(bytes);
  if (!request.ok()) return 0;
  if (repotxn::wal::EncodePayloadRequest(*request) != bytes) std::abort();

  // Its own first bytes, as an answer to it.
  std::vector<repotxn::wal::PayloadFile> files;
  for (const repotxn::wal::PayloadRest& rest : request->files) files.push_back(rest.file);
  const std::string answer = bytes.substr(0, 8 * files.size());
  const auto held = repotxn::wal::DecodeHeld(answer, files);
  if (held.ok() && repotxn::wal::EncodeHeld(*held) != answer) std::abort();
  return 0;
}
