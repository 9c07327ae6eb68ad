// Builds the bytes of a reftable file: aligned ref blocks and, from four blocks on, an index. The
// optional object and log blocks are not written. Equal input gives equal bytes.
//
// Thread-compatible.
#ifndef REPOTXN_REFS_REFTABLE_TABLE_WRITER_H_
#define REPOTXN_REFS_REFTABLE_TABLE_WRITER_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "refs/ref_value.h"
#include "refs/reftable/encoding.h"
#include "storage/object_id.h"

namespace repotxn::refs::reftable {

class TableWriter {
 public:
  struct Options {
    ObjectFormat format = ObjectFormat::kSha1;
    uint64_t min_update_index = 1;
    uint64_t max_update_index = 1;
    // At most 64 KiB, and large enough for any two names or targets and 128 more bytes.
    size_t block_bytes = 4096;
  };

  explicit TableWriter(const Options& options);

  // Names must ascend strictly, and update indexes must be in the range of the options.
  void Add(const Record& record);
  // Adds a record with the highest update index. An absent value becomes a deletion.
  void Add(absl::string_view name, const RefValue& value);
  std::string Finish() &&;

 private:
  struct Block {
    size_t position = 0;
    std::string last_key;
  };

  void AppendHeader();
  void AddRecord(char block_type, absl::string_view key, uint8_t type, absl::string_view value);
  void BeginBlock(char type);
  void EndBlock();

  const Options options_;
  std::string out_;
  std::vector<Block> blocks_;  // of the level that is being written
  std::string key_;            // of the last record
  std::string value_;          // scratch space

  // The open block, if `records_` is not zero.
  size_t records_ = 0;
  size_t block_begin_ = 0;
  size_t length_offset_ = 0;
  std::string restarts_;
};

}  // namespace repotxn::refs::reftable

#endif  // REPOTXN_REFS_REFTABLE_TABLE_WRITER_H_
