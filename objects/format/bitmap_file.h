// Reads a reachability bitmap of version 1 (Git's technical/bitmap-format). Private to the library.
//
// The file has a set of objects for each of some commits. A set is compressed with EWAH: each
// marker word is followed by literal words. Bit 0 of a marker is the value of a run, the next 32
// bits are its length in words, and the rest is the number of literals.
//
// Thread-safe.
#ifndef REPOTXN_OBJECTS_FORMAT_BITMAP_FILE_H_
#define REPOTXN_OBJECTS_FORMAT_BITMAP_FILE_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/object_id.h"

namespace repotxn::objects {

// A set of numbered objects.
struct ObjectBits {
  explicit ObjectBits(uint32_t count) : words((size_t{count} + 63) / 64) {}
  bool Has(uint32_t object) const { return (words[object / 64] >> (object % 64) & 1) != 0; }
  void Add(uint32_t object) { words[object / 64] |= uint64_t{1} << (object % 64); }
  void Remove(uint32_t object) { words[object / 64] &= ~(uint64_t{1} << (object % 64)); }
  // The members, in ascending order.
  std::vector<uint32_t> List() const;

  std::vector<uint64_t> words;
};

class BitmapFile {
 public:
  // `objects` is the number of objects in the file's index. The trailing checksum is not verified.
  // Errors: kDataLoss; kUnimplemented for another version.
  static absl::StatusOr<BitmapFile> Parse(absl::string_view file, ObjectFormat format,
                                          uint32_t objects);

  // The checksum of that index, in bytes.
  const std::string& index_checksum() const { return index_checksum_; }
  size_t size() const { return sets_.size(); }
  // The place of a set's commit among the sorted ids of the index.
  uint32_t RowOf(size_t set) const { return sets_[set].row; }
  // Adds the objects that this commit reaches.
  void AddTo(size_t set, ObjectBits* bits) const;

 private:
  struct Set {
    uint32_t row = 0;
    // Unless this is 0, `words` is the difference from the set that stands so many places earlier.
    uint8_t xor_distance = 0;
    std::vector<uint64_t> words;
  };

  uint32_t objects_ = 0;
  std::string index_checksum_;
  std::vector<Set> sets_;
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_FORMAT_BITMAP_FILE_H_
