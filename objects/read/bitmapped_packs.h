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
#include "absl/time/time.h"
#include "objects/format/bitmap_file.h"
#include "objects/read/object_lookup.h"
#include "objects/read/pack_table.h"

namespace repotxn::objects {

class BitmappedPacks {
 public:
  // The path of the first bitmap in the lookup's object directory and its alternates.
  static absl::StatusOr<std::optional<storage::StorePath>> Find(const ObjectLookup& lookup);

  struct Cost {
    absl::Duration time;
    int64_t memory_bytes = 0;
    // Much lies outside the largest pack, which is the only one that Git copies without a search.
    bool is_scattered = false;
  };
  // What Load() would take. It reads only the headers of the files. Errors: those of Load().
  static absl::StatusOr<Cost> Estimate(storage::FileSystem& fs, const storage::StorePath& bitmap,
                                       ObjectFormat format);

  // Reads and verifies all files, so that no damage stays in memory after its repair.
  // Errors: kOutOfRange if it would take more than `memory_bytes_max`, or too long to read;
  // kUnimplemented if the bitmap numbers objects otherwise than a PackTable does; kDataLoss; those
  // of `fs`.
  static absl::StatusOr<std::shared_ptr<const BitmappedPacks>> Load(
      storage::FileSystem& fs, const storage::StorePath& bitmap, ObjectFormat format,
      int64_t memory_bytes_max, const storage::CancellationToken& cancellation);

  const PackTable& table() const { return *table_; }
  int64_t memory_bytes() const { return memory_bytes_; }
  // In the order of the table, which begins with the pack that has the most objects.
  const std::vector<std::string>& names() const { return packs_; }
  // Adds all that a commit of the table reaches. False if that commit has no bitmap.
  bool AddReachable(uint32_t commit, ObjectBits* bits) const;
  // The reader must not outlive this object. kNotFound if a pack has been removed.
  absl::StatusOr<PackTable::Reader> OpenReader(storage::FileSystem& fs) const;

 private:
  // Sets the names of the packs and the sizes. Returns the open index.
  absl::StatusOr<std::unique_ptr<storage::ReadableFile>> Measure(storage::FileSystem& fs,
                                                                 const storage::StorePath& bitmap,
                                                                 ObjectFormat format);
  absl::Status LoadTable(storage::FileSystem& fs, ObjectFormat format,
                         const storage::CancellationToken& cancellation);
  absl::Status CheckOrder(const storage::ReadableFile& index) const;

  storage::StorePath directory_;
  std::vector<std::string> packs_;  // In the order of the table.
  std::unique_ptr<PackTable> table_;
  BitmapFile bitmap_;
  absl::flat_hash_map<uint32_t, size_t> sets_;  // By commit.
  int64_t memory_bytes_ = 0;
  absl::Duration load_time_;
  bool is_scattered_ = false;
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_READ_BITMAPPED_PACKS_H_
