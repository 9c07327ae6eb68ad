// Indexes a large pack that is complete in itself, such as the first push of a history.
//
// `git index-pack` hashes whole objects and the pack itself on the one thread that reads, and then
// inflates the entries again with zlib. Here that thread only finds where each entry ends. Several
// threads then inflate with libdeflate and do all the hashing.
//
// This checks what PackIndexer does without `checks_links`. It never refuses a pack. It leaves to
// Git one that is damaged or beyond a limit, names a delta base by its id as a thin pack does, or
// repeats many stored objects. An object that is in the pack twice gets two rows, as from Git.
//
// Memory: about 160 bytes for each object, and the limits below.
//
// Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_WRITE_LARGE_PACK_H_
#define REPOTXN_OBJECTS_WRITE_LARGE_PACK_H_

#include <cstdint>
#include <optional>

#include "objects/format/indexed_pack.h"
#include "objects/git_child.h"
#include "objects/read/object_lookup.h"
#include "storage/file_system.h"
#include "storage/wait_limit.h"

namespace repotxn::objects {

struct LargePackLimits {
  int64_t pack_bytes_max = kIndexedPackBytesMax;
  int64_t objects_max = 2'000'000;
  // Of one object or delta. Each thread works on two of them.
  int64_t object_bytes_max = 16 << 20;
  // Of the bases that wait for their deltas, in all threads together.
  int64_t held_bytes_max = 256 << 20;
  absl::Duration deadline = absl::InfiniteDuration();  // By storage::MonotonicNow().
  storage::CancellationToken cancellation{};
};

// Once `source` has ended, `copy` must hold all that it gave. It may be called again after its end.
// `stored` is the repository, or null. The `pack` of the result is only the pack's checksum.
std::optional<IndexedPack> IndexLargePack(const InputSource& source,
                                          const storage::ReadableFile& copy, ObjectFormat format,
                                          ObjectLookup* stored, const LargePackLimits& limits);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_WRITE_LARGE_PACK_H_
