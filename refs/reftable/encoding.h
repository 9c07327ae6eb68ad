// Constants and primitive encodings of Git's reftable format, which is specified in
// Documentation/technical/reftable of Git's source. A table is laid out as follows:
//
//   header | ref blocks | ref index | object blocks | object index | log blocks | log index |
//   footer
//
// Every section is optional. A block is a type byte, a 24-bit length, prefix-compressed records,
// the 24-bit offsets of its restart points (records with a complete key) and their 16-bit count.
// The first block includes the file header in its length and its offsets.
//
// Thread-safe.
#ifndef REPOTXN_REFS_REFTABLE_ENCODING_H_
#define REPOTXN_REFS_REFTABLE_ENCODING_H_

#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/strings/string_view.h"
#include "storage/base/big_endian.h"

namespace repotxn::refs::reftable {

inline constexpr absl::string_view kMagic = "REFT";
// Version 2 appends one of these to the header of version 1, which implies SHA-1.
inline constexpr absl::string_view kSha1Id = "sha1";
inline constexpr absl::string_view kSha256Id = "s256";
inline constexpr size_t kVersion1HeaderBytes = 24;
// A footer repeats the header and adds five positions and a CRC-32.
inline constexpr size_t kFooterTailBytes = 44;
inline constexpr size_t kBlockHeaderBytes = 4;

inline constexpr char kRefBlock = 'r';
inline constexpr char kObjectBlock = 'o';
inline constexpr char kLogBlock = 'g';
inline constexpr char kIndexBlock = 'i';

// One ref in a table. The views belong to whatever produced the record.
struct Record {
  // The values are the format's value types.
  enum class Kind : uint8_t { kDeletion = 0, kObject = 1, kPeeled = 2, kSymbolic = 3 };

  absl::string_view name;
  uint64_t update_index = 0;
  Kind kind = Kind::kDeletion;
  // The raw object id, followed by the peeled id for kPeeled; or the target of a symbolic ref.
  absl::string_view value;
};

// Git's variable-length integer, in which each continuation adds one to the value so far.
void AppendVarint(uint64_t value, std::string* out);
uint32_t FooterChecksum(absl::string_view bytes);

// Consumes bytes from the front. A read past the end or an overflow returns zero or an empty view
// and clears ok() permanently, so callers need to check only once per record.
class Input {
 public:
  explicit Input(absl::string_view bytes = {}) : rest_(bytes) {}

  bool ok() const { return ok_; }
  bool empty() const { return rest_.empty(); }
  size_t size() const { return rest_.size(); }

  absl::string_view Bytes(uint64_t count) {
    if (count > rest_.size()) {
      Fail();
      return {};
    }
    const absl::string_view taken(rest_.data(), count);
    rest_.remove_prefix(count);
    return taken;
  }

  uint64_t Varint() {
    uint64_t value = 0;
    while (!rest_.empty()) {
      const auto byte = static_cast<uint8_t>(rest_.front());
      rest_.remove_prefix(1);
      value |= byte & 0x7fU;
      if (byte < 0x80) return value;
      if (value >= UINT64_MAX >> 7) break;
      value = (value + 1) << 7;
    }
    Fail();
    return 0;
  }

  void Fail() {
    ok_ = false;
    rest_ = {};
  }

 private:
  absl::string_view rest_;
  bool ok_ = true;
};

// The part that all records begin with.
struct KeyField {
  uint64_t shared = 0;  // bytes taken from the previous key
  absl::string_view suffix;
  uint8_t type = 0;  // three bits whose meaning depends on the block
};

inline KeyField ReadKeyField(Input* input) {
  KeyField field;
  field.shared = input->Varint();
  const uint64_t length_and_type = input->Varint();
  field.suffix = input->Bytes(length_and_type >> 3);
  field.type = static_cast<uint8_t>(length_and_type & 7);
  return field;
}

// The value of a ref record, which follows its update index.
inline absl::string_view ReadRefValue(Input* input, Record::Kind kind, size_t id_bytes) {
  return input->Bytes(kind == Record::Kind::kSymbolic ? input->Varint()
                                                      : static_cast<size_t>(kind) * id_bytes);
}

}  // namespace repotxn::refs::reftable

#endif  // REPOTXN_REFS_REFTABLE_ENCODING_H_
