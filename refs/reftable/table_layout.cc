#include "refs/reftable/table_layout.h"

#include <zlib.h>

#include <algorithm>
#include <new>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "refs/reftable/encoding.h"
#include "storage/status_macros.h"

namespace repotxn::refs::reftable {
namespace {

constexpr size_t kLogKeyTailBytes = 9;  // a NUL and the inverted update index

absl::Status Broken(size_t offset, absl::string_view rule) {
  return absl::DataLossError(absl::StrCat("at offset ", offset, ": ", rule));
}

// Appends exactly `size` inflated bytes to `out`. Returns the number of bytes consumed, or zero.
size_t InflateLogBlock(absl::string_view compressed, size_t size, std::string* out) {
  // Deflate cannot compress better, so a false length does not cause a large allocation.
  constexpr size_t kRatioMax = 1032;
  if (size / kRatioMax > compressed.size()) return 0;
  z_stream stream{};
  if (inflateInit(&stream) != Z_OK) throw std::bad_alloc();
  const size_t begin = out->size();
  out->resize(begin + size);
  stream.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(compressed.data()));
  stream.avail_in = static_cast<uInt>(compressed.size());
  stream.next_out = reinterpret_cast<Bytef*>(out->data() + begin);
  stream.avail_out = static_cast<uInt>(size);
  const bool is_complete = inflate(&stream, Z_FINISH) == Z_STREAM_END && stream.avail_out == 0;
  const size_t consumed = stream.total_in;
  inflateEnd(&stream);
  return is_complete ? consumed : 0;
}

class LayoutReader {
 public:
  LayoutReader(absl::string_view bytes, ObjectFormat format) : bytes_(bytes), format_(format) {}

  absl::StatusOr<TableLayout> Read() {
    REPOTXN_RETURN_IF_ERROR(ReadHeader());
    Input footer(bytes_.substr(body_.size() + header_bytes_));
    const auto position = [&footer] { return LoadBigEndian(footer.Bytes(8)); };
    const uint64_t ref_index = position();
    const uint64_t objects_and_length = position();
    const uint64_t object_index = position();
    const uint64_t logs = position();
    const uint64_t log_index = position();
    abbreviation_bytes_ = objects_and_length & 31;
    // In a table with only logs, Git counts the file header as part of the first block. The
    // specification does not, and Git reads both.
    if (logs == header_bytes_) position_ = header_bytes_;
    REPOTXN_RETURN_IF_ERROR(ReadSection(kRefBlock, 0, ref_index));
    REPOTXN_RETURN_IF_ERROR(ReadSection(kObjectBlock, objects_and_length >> 5, object_index));
    REPOTXN_RETURN_IF_ERROR(ReadSection(kLogBlock, logs, log_index));
    if (NextType() != kNoBlock) return Broken(position_, "expected a block or the footer");
    return std::move(layout_);
  }

 private:
  static constexpr int kNoBlock = -1;
  static constexpr size_t kNoRestart = SIZE_MAX;

  struct Block {
    size_t position = 0;
    std::string last_key;
  };

  absl::Status ReadHeader() {
    if (std::ssize(bytes_) > kTableBytesMax) return Broken(0, "expected at most 4 GiB");
    if (!absl::StartsWith(bytes_, kMagic) || bytes_.size() < kVersion1HeaderBytes) {
      return Broken(0, "expected a reftable header");
    }
    const char version = bytes_[kMagic.size()];
    if (version != 1 && version != 2) return Broken(kMagic.size(), "expected version 1 or 2");
    header_bytes_ = kVersion1HeaderBytes + (version == 2 ? kSha1Id.size() : 0);
    const size_t footer_bytes = header_bytes_ + kFooterTailBytes;
    if (bytes_.size() < header_bytes_ + footer_bytes) return Broken(0, "file is truncated");
    body_ = bytes_.substr(0, bytes_.size() - footer_bytes);
    const absl::string_view header = bytes_.substr(0, header_bytes_);
    const absl::string_view footer = bytes_.substr(body_.size(), footer_bytes - 4);
    if (!absl::StartsWith(footer, header)) {
      return Broken(body_.size(), "expected a footer that repeats the header");
    }
    if (FooterChecksum(footer) != LoadBigEndian(bytes_.substr(bytes_.size() - 4))) {
      return Broken(body_.size(), "footer checksum mismatch");
    }
    const absl::string_view hash = version == 2 ? header.substr(kVersion1HeaderBytes) : kSha1Id;
    if (hash != (format_ == ObjectFormat::kSha1 ? kSha1Id : kSha256Id)) {
      return Broken(0, absl::StrCat("expected ", ObjectFormatName(format_), " object ids"));
    }
    block_bytes_ = LoadBigEndian(header.substr(5, 3));
    layout_.min_update_index = LoadBigEndian(header.substr(8, 8));
    layout_.max_update_index = LoadBigEndian(header.substr(16, 8));
    if (layout_.min_update_index > layout_.max_update_index) {
      return Broken(8, "the lowest update index is above the highest");
    }
    return absl::OkStatus();
  }

  // The bytes of the file header that the next block includes.
  size_t Lead() const { return position_ == 0 ? header_bytes_ : 0; }

  int NextType() const {
    const size_t at = position_ + Lead();
    return at < body_.size() ? static_cast<uint8_t>(body_[at]) : kNoBlock;
  }

  // The footer gives `begin` and `index`. Both are zero for a section that is absent.
  absl::Status ReadSection(char type, uint64_t begin, uint64_t index) {
    const bool is_present = NextType() == type;
    if (begin != (is_present ? position_ : 0)) {
      return Broken(position_, "the footer gives another position for this section");
    }
    blocks_.clear();
    key_.clear();
    while (NextType() == type) REPOTXN_RETURN_IF_ERROR(ReadBlock(type));
    if (type == kRefBlock) {
      for (const Block& block : blocks_) ref_blocks_.push_back(block.position);
    }
    // Each level of an index lists the blocks of the level before it, so the records of all levels
    // together list the section's blocks in file order. The blocks left over are the top level.
    const size_t data_blocks = blocks_.size();
    indexed_ = 0;
    while (is_present && NextType() == kIndexBlock) REPOTXN_RETURN_IF_ERROR(ReadBlock(kIndexBlock));
    const bool has_index = blocks_.size() > data_blocks;
    if (has_index && indexed_ < data_blocks) return Broken(position_, "the index is incomplete");
    if (index != (has_index ? blocks_[indexed_].position : 0)) {
      return Broken(position_, "the footer gives another position for the index");
    }
    for (size_t top = indexed_ + 1; has_index && top < blocks_.size(); ++top) {
      if (blocks_[top].last_key <= blocks_[top - 1].last_key) {
        return Broken(position_, "the index is incomplete");
      }
    }
    return absl::OkStatus();
  }

  absl::Status ReadBlock(char type) {
    const absl::string_view rest = body_.substr(position_);
    const size_t records = Lead() + kBlockHeaderBytes;
    if (rest.size() < records) return Broken(position_, "block is truncated");
    const size_t length = LoadBigEndian(rest.substr(Lead() + 1, 3));
    if (length < records + 2) return Broken(position_, "block is too short");
    size_t stored = length;
    if (type == kLogBlock) {
      std::string block(rest.substr(0, records));
      const size_t consumed = InflateLogBlock(rest.substr(records), length - records, &block);
      if (consumed == 0) return Broken(position_, "log block does not inflate to its length");
      REPOTXN_RETURN_IF_ERROR(ReadRecords(type, block, records));
      stored = records + consumed;
    } else {
      if (length > rest.size()) return Broken(position_, "block is truncated");
      if (type != kIndexBlock && block_bytes_ != 0 && length > block_bytes_) {
        return Broken(position_, "block is longer than the block size");
      }
      REPOTXN_RETURN_IF_ERROR(ReadRecords(type, rest.substr(0, length), records));
      // Padding is optional, and no block type is NUL.
      if (length < std::min(block_bytes_, rest.size()) && rest[length] == '\0') {
        stored = std::min(block_bytes_, rest.size());
        if (rest.substr(length, stored - length).find_first_not_of('\0') != rest.npos) {
          return Broken(position_ + length, "expected padding of NUL bytes");
        }
      }
    }
    blocks_.push_back({position_, key_});
    position_ += stored;
    return absl::OkStatus();
  }

  // `begin` is the offset of the first record in `block`.
  absl::Status ReadRecords(char type, absl::string_view block, size_t begin) {
    const size_t restart_bytes = 3 * LoadBigEndian(block.substr(block.size() - 2));
    if (restart_bytes == 0 || begin + restart_bytes + 2 >= block.size()) {
      return Broken(position_, "invalid number of restart points");
    }
    const size_t end = block.size() - 2 - restart_bytes;
    Input restarts(block.substr(end, restart_bytes));
    size_t restart = LoadBigEndian(restarts.Bytes(3));
    if (restart != begin) return Broken(position_, "the first record is not a restart point");
    Input input(block.substr(begin, end - begin));
    // A new level of an index begins with a low key again.
    if (type == kIndexBlock) key_.clear();
    while (!input.empty()) {
      const size_t offset = end - input.size();
      const bool is_restart = offset == restart;
      if (is_restart) restart = restarts.empty() ? kNoRestart : LoadBigEndian(restarts.Bytes(3));
      const KeyField field = ReadKeyField(&input);
      if (!input.ok() || field.shared > (is_restart ? 0 : key_.size()) ||
          field.shared + field.suffix.size() > kKeyBytesMax) {
        return Broken(position_ + offset, "malformed key");
      }
      if (field.suffix <= absl::string_view(key_).substr(field.shared)) {
        return Broken(position_ + offset, "keys are not in ascending order");
      }
      key_.resize(field.shared);
      key_.append(field.suffix.data(), field.suffix.size());
      if (!ReadValue(type, field.type, &input) || !input.ok()) {
        return Broken(position_ + offset, "malformed record");
      }
      if (type != kRefBlock) continue;
      if (is_restart) layout_.runs.push_back({static_cast<uint32_t>(position_ + offset), 0});
      layout_.runs.back().end = static_cast<uint32_t>(position_ + end - input.size());
    }
    if (restart != kNoRestart) return Broken(position_, "a restart point is not at a record");
    return absl::OkStatus();
  }

  bool ReadValue(char block_type, uint8_t type, Input* input) {
    switch (block_type) {
      case kRefBlock:
        return ReadRef(type, input);
      case kObjectBlock:
        return ReadObject(type, input);
      case kLogBlock:
        return ReadLog(type, input);
      default:
        return type == 0 && ReadIndexEntry(input);
    }
  }

  bool ReadRef(uint8_t type, Input* input) {
    const auto kind = static_cast<Record::Kind>(type);
    if (kind > Record::Kind::kSymbolic ||
        input->Varint() > layout_.max_update_index - layout_.min_update_index) {
      return false;
    }
    const absl::string_view value = ReadRefValue(input, kind, ObjectIdBytes(format_));
    layout_.longest_name = std::max({layout_.longest_name, key_.size(), value.size()});
    ++layout_.ref_records;
    return value.size() <= kKeyBytesMax;
  }

  bool ReadObject(uint8_t small_count, Input* input) {
    uint64_t position = 0;
    for (uint64_t left = small_count != 0 ? small_count : input->Varint(); left > 0; --left) {
      position += input->Varint();
      if (!input->ok() || !std::binary_search(ref_blocks_.begin(), ref_blocks_.end(), position)) {
        return false;
      }
    }
    ++layout_.object_records;
    return key_.size() == abbreviation_bytes_;
  }

  bool ReadLog(uint8_t type, Input* input) {
    if (type == 1) {
      input->Bytes(2 * ObjectIdBytes(format_));  // old and new id
      input->Bytes(input->Varint());             // name
      input->Bytes(input->Varint());             // email
      input->Varint();                           // time
      input->Bytes(2);                           // time zone
      input->Bytes(input->Varint());             // message
    }
    ++layout_.log_records;
    return type <= 1 && key_.size() > kLogKeyTailBytes &&
           key_[key_.size() - kLogKeyTailBytes] == '\0';
  }

  bool ReadIndexEntry(Input* input) {
    if (indexed_ == blocks_.size()) return false;
    const Block& block = blocks_[indexed_++];
    return input->Varint() == block.position && key_ == block.last_key;
  }

  const absl::string_view bytes_;
  const ObjectFormat format_;
  absl::string_view body_;  // without the footer
  size_t header_bytes_ = 0;
  size_t block_bytes_ = 0;
  size_t abbreviation_bytes_ = 0;
  TableLayout layout_;
  std::vector<uint64_t> ref_blocks_;

  size_t position_ = 0;        // of the next block
  std::string key_;            // of the last record
  std::vector<Block> blocks_;  // of the current section
  size_t indexed_ = 0;         // how many of them the index has listed
};

}  // namespace

absl::StatusOr<TableLayout> ReadTableLayout(absl::string_view bytes, ObjectFormat format) {
  return LayoutReader(bytes, format).Read();
}

}  // namespace repotxn::refs::reftable
