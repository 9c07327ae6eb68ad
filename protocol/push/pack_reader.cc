#include "protocol/push/pack_reader.h"

#include <array>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

constexpr size_t kPackStartBytes = 12;  // "PACK", the version and the number of objects.
constexpr size_t kVarintBytesMax = 10;
constexpr size_t kScanBytes = 64 << 10;
constexpr int kReservedType = 5;
constexpr int kOffsetDeltaType = 6;
constexpr int kRefDeltaType = 7;

absl::Status InvalidPack(absl::string_view expected) {
  return absl::InvalidArgumentError(absl::StrCat("invalid pack: expected ", expected));
}

absl::Status NoMemoryToInflate() {
  return absl::ResourceExhaustedError("cannot inflate the pack: out of memory");
}

}  // namespace

PackReader::PackReader(txn::ByteSource source, ObjectFormat format, int64_t bytes_max)
    : source_(std::move(source)), id_bytes_(ObjectIdBytes(format)), bytes_max_(bytes_max) {
  if (inflateInit(&zlib_) != Z_OK) status_ = NoMemoryToInflate();
}

PackReader::~PackReader() { inflateEnd(&zlib_); }

absl::StatusOr<size_t> PackReader::Read(absl::Span<char> buffer) {
  REPOTXN_RETURN_IF_ERROR(status_);
  if (field_ == Field::kEnd) return 0;
  absl::StatusOr<size_t> size = ReadAndScan(buffer.subspan(0, kScanBytes));
  status_ = size.status();
  return size;
}

absl::Status PackReader::Discard() {
  std::vector<char> buffer;
  while (field_ != Field::kEnd) {
    buffer.resize(kScanBytes);
    REPOTXN_RETURN_IF_ERROR(Read(absl::MakeSpan(buffer)).status());
  }
  return status_;
}

absl::StatusOr<size_t> PackReader::ReadAndScan(absl::Span<char> buffer) {
  REPOTXN_ASSIGN_OR_RETURN(const size_t size, source_(buffer));
  if (size == 0) return InvalidPack("more data before the end of the input");
  size_t offset = 0;
  while (offset < size && field_ != Field::kEnd) {
    if (field_ == Field::kData) {
      REPOTXN_ASSIGN_OR_RETURN(const size_t used, Inflate(buffer.subspan(offset, size - offset)));
      offset += used;
    } else {
      REPOTXN_RETURN_IF_ERROR(TakeByte(buffer[offset]));
      ++offset;
    }
  }
  bytes_read_ += static_cast<int64_t>(offset);
  if (bytes_read_ > bytes_max_) return InvalidPack(absl::StrCat("at most ", bytes_max_, " bytes"));
  return offset;
}

absl::Status PackReader::TakeByte(char byte) {
  REPOTXN_DCHECK(field_ != Field::kData && field_ != Field::kEnd);
  field_bytes_.push_back(byte);
  const size_t size = field_bytes_.size();
  if (field_ == Field::kHeader) {
    if (size == kPackStartBytes) return FinishHeader();
  } else if (field_ == Field::kBaseId || field_ == Field::kTrailer) {
    if (size == id_bytes_) Begin(field_ == Field::kBaseId ? Field::kData : Field::kEnd);
  } else if ((byte & 0x80) != 0) {  // The number goes on.
    if (size == kVarintBytesMax) return InvalidPack("a size or offset of at most 64 bits");
  } else if (field_ == Field::kTypeAndSize) {
    return FinishTypeAndSize();
  } else {
    Begin(Field::kData);
  }
  return absl::OkStatus();
}

absl::Status PackReader::FinishHeader() {
  if (!absl::StartsWith(field_bytes_, "PACK")) return InvalidPack("the signature PACK");
  for (const char byte : field_bytes_.substr(kPackStartBytes - sizeof(objects_left_))) {
    objects_left_ = objects_left_ << 8 | static_cast<uint8_t>(byte);
  }
  BeginNextObject();
  return absl::OkStatus();
}

absl::Status PackReader::FinishTypeAndSize() {
  const int type = (static_cast<uint8_t>(field_bytes_[0]) >> 4) & 7;
  if (type == 0 || type == kReservedType) return InvalidPack("a known object type");
  if (type == kOffsetDeltaType) {
    Begin(Field::kBaseOffset);
  } else {
    Begin(type == kRefDeltaType ? Field::kBaseId : Field::kData);
  }
  return absl::OkStatus();
}

absl::StatusOr<size_t> PackReader::Inflate(absl::Span<char> input) {
  std::array<Bytef, 32 << 10> dropped;
  zlib_.next_in = reinterpret_cast<Bytef*>(input.data());
  zlib_.avail_in = static_cast<uInt>(input.size());
  int code = Z_OK;
  // A stream ends with a checksum that zlib reads after all output, so it cannot end without input.
  while (code == Z_OK && zlib_.avail_in > 0) {
    zlib_.next_out = dropped.data();
    zlib_.avail_out = static_cast<uInt>(dropped.size());
    code = inflate(&zlib_, Z_NO_FLUSH);
  }
  zlib_.next_out = nullptr;
  if (code == Z_MEM_ERROR) return NoMemoryToInflate();
  if (code != Z_OK && code != Z_STREAM_END) return InvalidPack("intact zlib data");
  const size_t used = input.size() - zlib_.avail_in;
  if (code == Z_STREAM_END) {
    inflateReset(&zlib_);
    --objects_left_;
    BeginNextObject();
  }
  return used;
}

void PackReader::Begin(Field field) {
  field_ = field;
  field_bytes_.clear();
}

void PackReader::BeginNextObject() {
  Begin(objects_left_ > 0 ? Field::kTypeAndSize : Field::kTrailer);
}

}  // namespace repotxn::protocol
