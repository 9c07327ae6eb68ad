// Writes proto3 messages field by field: the bytes that the generated class would give, without making an object a field.
//
// Fields are written in the ascending order of their numbers, which the caller keeps. A field that equals its default is left
// out, an element of a repeated one never is. Wire format: protobuf.dev, "Encoding".
//
// Kept because it was released; the library uses the faster MessageBuffer. Thread-compatible.
#ifndef REPOTXN_WAL_MESSAGE_WRITER_H_
#define REPOTXN_WAL_MESSAGE_WRITER_H_

#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/strings/string_view.h"

namespace repotxn::wal {

class MessageWriter {
 public:
  // Appends to `out`, which must outlive the writer.
  explicit MessageWriter(std::string* out) : out_(out) {}

  // uint32, uint64, bool.
  void Number(int field, uint64_t value) {
    if (value == 0) return;
    Varint(static_cast<uint64_t>(field) << 3);
    Varint(value);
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
    Varint(static_cast<uint64_t>(field) << 3 | kDelimited);
    Varint(value.size());
    out_->append(value.data(), value.size());
  }
  // A message, whose fields `write` writes with this writer; it is there even when there are none.
  template <typename Write>
  void Message(int field, const Write& write) {
    Varint(static_cast<uint64_t>(field) << 3 | kDelimited);
    const size_t begin = out_->size();
    out_->push_back('\0');  // of the length, which is known only afterwards
    write();
    uint64_t rest = out_->size() - begin - 1;
    if (rest < 0x80) {
      (*out_)[begin] = static_cast<char>(rest);
      return;
    }
    char length[10];
    size_t bytes = 0;
    for (; rest >= 0x80; rest >>= 7) length[bytes++] = static_cast<char>(rest | 0x80);
    length[bytes++] = static_cast<char>(rest);
    out_->replace(begin, 1, length, bytes);
  }

 private:
  static constexpr uint64_t kDelimited = 2;

  void Varint(uint64_t value) {
    for (; value >= 0x80; value >>= 7) out_->push_back(static_cast<char>(value | 0x80));
    out_->push_back(static_cast<char>(value));
  }

  std::string* const out_;
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_MESSAGE_WRITER_H_
