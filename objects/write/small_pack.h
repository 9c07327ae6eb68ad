// Indexes a small pack in memory, without a Git child: a fork is most of the time of a small push.
//
// Takes what is plain, and leaves the judgement of everything else to `git index-pack` (objects/write/pack_indexer.h): what is damaged,
// missing, forged, doubled, large or only unusual. So a client is told the same whoever indexes, and nothing is taken that Git
// would refuse. Taken is a pack of which all of this holds:
//
//   (1) it is within the limits, ends in its checksum, and every entry is a whole zlib stream of its announced size;
//   (2) every delta has its base in the pack, or (a thin pack) in the repository; such bases are appended, as `--fix-thin` does;
//   (3) no object is in it twice, and one that the repository has already is the same byte for byte;
//   (4) commits, trees and tags are well-formed, and every object that one names is in the pack or the repository and of the
//       type that the name says (objects/write/pack_connectivity.h).
//
// With the closure of what was there before, (4) gives closure of the result. Parents of shallow commits are looked for too: a
// pack for a shallow repository is for the child. Content is checked (fsck) only on request.
//
// The result (objects/format/indexed_pack.h) has the indexes that Git writes for that pack. A base that is stored whole is appended
// as it is. The others are compressed at the fastest level, because merging packs drops most of them. Entries that were sent
// uncompressed are compressed (objects/write/entry_compression.h).
//
// Cost: every object is inflated and hashed once. The result of a delta is freed after the last delta that builds on it.
// Objects and bases stay in the cache of `known` for the next pack (objects/read/object_cache.h).
//
// Thread-safe (no state).
#ifndef REPOTXN_OBJECTS_SMALL_PACK_H_
#define REPOTXN_OBJECTS_SMALL_PACK_H_

#include <cstdint>
#include <optional>

#include "absl/strings/string_view.h"
#include "objects/format/indexed_pack.h"
#include "objects/read/object_lookup.h"
#include "storage/object_id.h"

namespace repotxn::objects {

struct SmallPackLimits {
  int64_t pack_bytes_max = 1 << 20;
  int64_t objects_max = 10'000;
  // Of the deltas, bases and objects that are in memory at once, inflated. Sixteen times as much is processed in all.
  int64_t content_bytes_max = 16 << 20;
  // Distinct objects whose existence is checked.
  int64_t links_max = 50'000;
  // Takes only what `git index-pack --strict` accepts without a warning, and no new or changed .gitmodules or .gitattributes.
  bool checks_content = false;
};

// `known` answers for the repository and all that it borrows from; null: there is none. Nothing: not taken. Bases that were
// appended count as objects of the pack.
std::optional<IndexedPack> IndexSmallPack(absl::string_view pack, ObjectFormat format, ObjectLookup* known,
                                          const SmallPackLimits& limits);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_SMALL_PACK_H_
