// Assembles SHA-1 reftables byte by byte, for the layouts that neither our writer nor Git's makes.
// It shares no code with refs/reftable/.
#ifndef REPOTXN_TESTS_REFS_TABLE_BUILDER_H_
#define REPOTXN_TESTS_REFS_TABLE_BUILDER_H_

#include <zlib.h>

#include <cstdint>
#include <cstdlib>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"

namespace repotxn::testing {

class TableBuilder {
 public:
  struct Footer {
    uint64_t ref_index = 0;
    uint64_t logs = 0;
  };

  explicit TableBuilder(uint64_t block_bytes = 0, uint64_t update_index = 1, char version = 1)
      : header_(absl::StrCat("REFT", std::string(1, version), Number(block_bytes, 3),
                             Number(update_index, 8), Number(update_index, 8),
                             version == 2 ? "sha1" : "")),
        bytes_(header_) {}

  static std::string Number(uint64_t value, size_t size) {
    std::string bytes(size, '\0');
    for (; size > 0; value >>= 8) bytes[--size] = static_cast<char>(value);
    return bytes;
  }
  // For values below 16,512.
  static std::string Varint(uint64_t value) {
    return value < 128 ? Number(value, 1) : Number((127 + value / 128) << 8 | value % 128, 2);
  }
  static std::string Entry(absl::string_view key, uint64_t type, absl::string_view value) {
    return absl::StrCat(Varint(0), Varint(key.size() * 8 + type), key, value);
  }
  static std::string Ref(absl::string_view name) {
    return Entry(name, 1, Varint(0) + std::string(20, '\x11'));
  }
  static std::string Index(absl::string_view key, uint64_t position) {
    return Entry(key, 0, Varint(position));
  }
  static std::string Log(absl::string_view name, uint64_t update_index, absl::string_view id,
                         absl::string_view message) {
    return Entry(absl::StrCat(name, Number(0, 1), Number(~update_index, 8)), 1,
                 absl::StrCat(id, id, "\1a\3a@b\1", Number(0, 2), Varint(message.size()), message));
  }

  // Makes the next block begin after the file header instead of including it.
  void SeparateHeader() { position_ = bytes_.size(); }

  // Adds an unpadded block in which each record is a restart point, even an empty one. Returns its
  // position.
  uint64_t Add(char type, const std::vector<std::string>& records) {
    const size_t lead = bytes_.size() - position_ + 4;
    std::string content;
    std::string restarts;
    for (const std::string& record : records) {
      restarts += Number(lead + content.size(), 3);
      content += record;
    }
    absl::StrAppend(&content, restarts, Number(records.size(), 2));
    absl::StrAppend(&bytes_, std::string(1, type), Number(lead + content.size(), 3),
                    type == 'g' ? Deflated(content) : content);
    const uint64_t position = position_;
    position_ = bytes_.size();
    return position;
  }

  std::string Finish(const Footer& positions) const {
    const std::string footer = absl::StrCat(header_, Number(positions.ref_index, 8), Number(0, 16),
                                            Number(positions.logs, 8), Number(0, 8));
    const uLong crc = crc32_z(0, reinterpret_cast<const Bytef*>(footer.data()), footer.size());
    return absl::StrCat(bytes_, footer, Number(crc, 4));
  }

 private:
  static std::string Deflated(const std::string& content) {
    uLongf size = compressBound(content.size());
    std::string out(size, '\0');
    if (compress(reinterpret_cast<Bytef*>(out.data()), &size,
                 reinterpret_cast<const Bytef*>(content.data()), content.size()) != Z_OK) {
      std::abort();
    }
    return out.substr(0, size);
  }

  const std::string header_;
  std::string bytes_;
  size_t position_ = 0;
};

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_REFS_TABLE_BUILDER_H_
