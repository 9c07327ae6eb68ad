// Writes proto3 messages field by field: the bytes that the generated class would give, without
// making an object a field.
//
// Fields are written in the ascending order of their numbers, which the caller keeps. A field that
// equals its default is left out, an element of a repeated one never is. Wire format: protobuf.dev,
// "Encoding".
//
// Thread-compatible.
#ifndef REPOTXN_WAL_FORMAT_MESSAGE_BUFFER_H_
#define REPOTXN_WAL_FORMAT_MESSAGE_BUFFER_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string>
#include <utility>

#include "absl/base/attributes.h"
#include "absl/strings/string_view.h"

namespace repotxn::wal {

class MessageBuffer {
 public:
  // `capacity` is the expected size of the message.
  explicit MessageBuffer(size_t capacity) : bytes_(capacity, '\0') {}

  // The message. Nothing may be written afterwards.
  std::string Finish() {
    bytes_.erase(size_);
    return std::move(bytes_);
  }

  int64_t size() const { return static_cast<int64_t>(size_); }
  // Not inside Message().
  void Clear() { size_ = 0; }

  // uint32, uint64, bool.
  void Number(int field, uint64_t value) {
    if (value == 0) return;
    EndAt(PutVarint(value, PutVarint(static_cast<uint64_t>(field) << 3, Room(0))));
  }
  // sint64.
  void Signed(int field, int64_t value) {
    const uint64_t doubled = static_cast<uint64_t>(value) << 1;
    Number(field, value < 0 ? ~doubled : doubled);
  }
  void Bytes(int field, absl::string_view value) {
    if (!value.empty()) Element(field, value);
  }
  // Of a repeated field.
  void Element(int field, absl::string_view value) {
    char* const at = PutVarint(value.size(), PutVarint(DelimitedTag(field), Room(value.size())));
    EndAt(std::copy(value.begin(), value.end(), at));
  }
  // A message, whose fields `write` writes with this writer; it is there even when there are none.
  template <typename Write>
  void Message(int field, const Write& write) {
    EndAt(PutVarint(DelimitedTag(field), Room(0)) +
          1);  // one byte for the length, which is known only afterwards
    const size_t begin = size_;
    write();
    const size_t length = size_ - begin;
    if (length >= 0x80) return InsertLongLength(begin);
    bytes_[begin - 1] = static_cast<char>(length);
  }

 private:
  static constexpr size_t kVarintBytesMax = 10;

  static uint64_t DelimitedTag(int field) { return static_cast<uint64_t>(field) << 3 | 2; }
  // Returns the end of what it wrote.
  static char* PutVarint(uint64_t value, char* at) {
    for (; value >= 0x80; value >>= 7) *at++ = static_cast<char>(value | 0x80);
    *at++ = static_cast<char>(value);
    return at;
  }
  // The end of the message, with room after it for two varints and `bytes` more.
  ABSL_ATTRIBUTE_ALWAYS_INLINE char* Room(size_t bytes) {
    const size_t needed = size_ + 2 * kVarintBytesMax + bytes;
    if (needed > bytes_.size()) Grow(needed);
    return bytes_.data() + size_;
  }
  // The string doubles its capacity by itself; only the part about to be used is zeroed.
  ABSL_ATTRIBUTE_NOINLINE void Grow(size_t needed) { bytes_.resize(needed + 256); }
  void EndAt(const char* end) { size_ = static_cast<size_t>(end - bytes_.data()); }
  // Moves the fields from `begin` on to make room for a length of several bytes.
  ABSL_ATTRIBUTE_NOINLINE void InsertLongLength(size_t begin) {
    const size_t length = size_ - begin;
    char varint[kVarintBytesMax];
    const auto added = static_cast<size_t>(PutVarint(length, varint) - varint) - 1;
    char* const fields = Room(0) - length;
    std::memmove(fields + added, fields, length);
    std::memcpy(fields - 1, varint, added + 1);
    size_ += added;
  }

  std::string bytes_;  // the message, then scratch space
  size_t size_ = 0;    // of the message
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_FORMAT_MESSAGE_BUFFER_H_
