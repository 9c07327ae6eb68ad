// Finds the end of a pack on a connection that stays open after it.
//
// A pack states the number of its objects but not their compressed sizes, so the reader inflates
// each one and drops the output. It checks only the framing; indexing verifies the content.
//
// Private to protocol/. Not thread-safe.
#ifndef REPOTXN_PROTOCOL_PACK_READER_H_
#define REPOTXN_PROTOCOL_PACK_READER_H_

#include <zlib.h>

#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/object_id.h"
#include "txn/object_staging.h"

namespace repotxn::protocol {

class PackReader {
 public:
  PackReader(txn::ByteSource source, ObjectFormat format, int64_t bytes_max);
  ~PackReader();
  PackReader(const PackReader&) = delete;
  PackReader& operator=(const PackReader&) = delete;

  // Returns the next bytes of the pack, and 0 after its trailer without calling the source again.
  // Bytes beyond the trailer are dropped. kInvalidArgument if the pack is malformed, cut off or
  // larger than `bytes_max`. Errors, including those of the source, are permanent.
  absl::StatusOr<size_t> Read(absl::Span<char> buffer);

  // Reads and drops the rest of the pack.
  absl::Status Discard();

 private:
  enum class Field : uint8_t { kHeader, kTypeAndSize, kBaseOffset, kBaseId, kData, kTrailer, kEnd };

  absl::StatusOr<size_t> ReadAndScan(absl::Span<char> buffer);
  // Takes a byte of any field but kData.
  absl::Status TakeByte(char byte);
  absl::Status FinishHeader();
  absl::Status FinishTypeAndSize();
  // Returns how much of `input` belongs to the current object.
  absl::StatusOr<size_t> Inflate(absl::Span<char> input);
  void Begin(Field field);
  void BeginNextObject();

  const txn::ByteSource source_;
  const size_t id_bytes_;
  const int64_t bytes_max_;
  int64_t bytes_read_ = 0;
  uint32_t objects_left_ = 0;
  Field field_ = Field::kHeader;
  std::string field_bytes_;
  z_stream zlib_ = {};
  absl::Status status_;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_PACK_READER_H_
