// Validates a reftable file and finds its ref records. Pure and thread-safe.
#ifndef REPOTXN_REFS_REFTABLE_TABLE_LAYOUT_H_
#define REPOTXN_REFS_REFTABLE_TABLE_LAYOUT_H_

#include <cstddef>
#include <cstdint>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/object_id.h"

namespace repotxn::refs::reftable {

inline constexpr int64_t kTableBytesMax = UINT32_MAX;
// The format allows more, but Git's default block size cannot hold even a quarter of this.
inline constexpr size_t kKeyBytesMax = 16 << 10;

struct TableLayout {
  // The file offsets of the ref records from one restart point to the next.
  struct Run {
    uint32_t begin = 0;
    uint32_t end = 0;
  };

  uint64_t min_update_index = 0;
  uint64_t max_update_index = 0;
  std::vector<Run> runs;
  // Deletions count as records.
  size_t ref_records = 0;
  size_t object_records = 0;
  size_t log_records = 0;
  // Of all ref names and symbolic targets.
  size_t longest_name = 0;
};

// Decodes every block, including the indexes and the object and log blocks, because Git relies on
// them when it reads the same file. Ref names are treated as plain bytes.
//
// kDataLoss, with the offset and the rule in the message, if the file breaks the format or holds
// ids of another `format`.
absl::StatusOr<TableLayout> ReadTableLayout(absl::string_view bytes, ObjectFormat format);

}  // namespace repotxn::refs::reftable

#endif  // REPOTXN_REFS_REFTABLE_TABLE_LAYOUT_H_
