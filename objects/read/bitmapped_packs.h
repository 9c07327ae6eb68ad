// The packs of one multi-pack index with its bitmap, in memory, for serving many fetches. Private
// to the library. It holds no descriptor, so it keeps no removed pack on disk. Thread-safe.
#ifndef REPOTXN_OBJECTS_READ_BITMAPPED_PACKS_H_
#define REPOTXN_OBJECTS_READ_BITMAPPED_PACKS_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "objects/format/bitmap_file.h"
#include "objects/read/object_lookup.h"
#include "objects/read/pack_table.h"

namespace repotxn::objects {

class BitmappedPacks {
 public:
  // The path of the first bitmap in the lookup's object directory and its alternates.
  static absl::StatusOr<std::optional<storage::StorePath>> Find(const ObjectLookup& lookup);

  // Reads and verifies all files, so that no damage stays in memory after its repair.
  // Errors: kOutOfRange if it would take more than `memory_bytes_max`, or too long to read;
  // kUnimplemented if the bitmap numbers objects otherwise than a PackTable does; kDataLoss; those
  // of `fs`.
  static absl::StatusOr<std::shared_ptr<const BitmappedPacks>> Load(
      storage::FileSystem& fs, const storage::StorePath& bitmap, ObjectFormat format,
      int64_t memory_bytes_max);

  const PackTable& table() const { return *table_; }
  int64_t memory_bytes() const { return memory_bytes_; }
  // The file of the pack with the most objects, with which the table begins.
  storage::StorePath FirstPack() const;
  // Adds all that a commit of the table reaches. False if that commit has no bitmap.
  bool AddReachable(uint32_t commit, ObjectBits* bits) const;
  // The reader must not outlive this object. kNotFound if a pack has been removed.
  absl::StatusOr<PackTable::Reader> OpenReader(storage::FileSystem& fs) const;

 private:
  absl::Status LoadTable(storage::FileSystem& fs, ObjectFormat format, int64_t memory_bytes_max);
  absl::Status CheckOrder(const storage::ReadableFile& index) const;

  storage::StorePath directory_;
  std::vector<std::string> packs_;  // In the order of the table.
  std::unique_ptr<PackTable> table_;
  BitmapFile bitmap_;
  absl::flat_hash_map<uint32_t, size_t> sets_;  // By commit.
  int64_t memory_bytes_ = 0;
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_READ_BITMAPPED_PACKS_H_
