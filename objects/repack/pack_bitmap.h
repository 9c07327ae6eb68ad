// Builds a multi-pack index and its reachability bitmap without a Git process.
//
// The formats are Git's (gitformat-pack, technical/bitmap-format): a version 1 index with a
// reverse index chunk, and a version 1 bitmap with the hashes of the objects' paths. The pack with
// the most objects is the preferred one, from which Git sends bytes verbatim.
//
// The newest tips get a bitmap, and so do commits along first-parent chains, at distances that
// grow with their age. Thread-safe.
#ifndef REPOTXN_OBJECTS_PACK_BITMAP_H_
#define REPOTXN_OBJECTS_PACK_BITMAP_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "storage/file_system.h"
#include "storage/object_id.h"
#include "storage/wait_limit.h"

namespace repotxn::objects {

struct BitmappedIndex {
  std::string index;
  std::string checksum;  // Of the index, in hex. It is part of the bitmap's name.
  std::string bitmap;
};

// Indexes `packs` ("pack-<hex>") in `directory`. Fails like PackTable and ReachabilityWalk, in
// particular if `tips` reach an object outside the packs. With `adds_heads`, the commits without
// children outside cruft packs count as tips too.
absl::StatusOr<BitmappedIndex> BuildBitmappedIndex(
    storage::FileSystem& fs, const storage::StorePath& directory, std::vector<std::string> packs,
    const std::vector<ObjectId>& tips, ObjectFormat format,
    const storage::CancellationToken& cancellation, bool adds_heads = false);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_PACK_BITMAP_H_
