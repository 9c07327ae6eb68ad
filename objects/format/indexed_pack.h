// A whole pack in memory with the indexes that Git writes for it.
//
// The index is of version 2 (layout in objects/format/pack_index.h). The reverse index: "RIDX", version 1, hash 1 (SHA-1) or 2
// (SHA-256), for each entry in the order of offsets its row in the index, checksums of the pack and of the file; all numbers
// big-endian of four bytes [Git's gitformat-pack].
//
// Thread-safe (no state).
#ifndef REPOTXN_OBJECTS_INDEXED_PACK_H_
#define REPOTXN_OBJECTS_INDEXED_PACK_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "objects/format/pack_file.h"
#include "storage/object_id.h"

namespace repotxn::objects {

// Largest pack that is written here: far below what an offset of four bytes can say.
inline constexpr int64_t kIndexedPackBytesMax = int64_t{1} << 30;

struct IndexedPack {
  std::string name;  // "pack-<hex>"
  std::string pack, index, reverse_index;  // bytes of the files
  int64_t objects = 0;
};

struct PackedEntry {
  ObjectId oid;
  int64_t offset = 0;
  uint32_t crc = 0;  // PackedCrc() of the packed bytes
};

uint32_t PackedCrc(absl::string_view bytes);
// The same for an entry that is read in parts. `crc` is that of the earlier parts, or 0.
uint32_t ExtendPackedCrc(uint32_t crc, absl::string_view bytes);
// The header of a pack, to which entries are appended. FinishPack() sets their number.
std::string StartPack();
// The header of a pack whose number of entries is known.
std::string StartPackOf(size_t entries);
// The first bytes of an entry; of a delta the base follows. `size`: of the inflated stream.
void AppendPackEntryHeader(PackEntryKind kind, size_t size, std::string* pack);
// The same for a delta whose base is the entry at `base_offset` of `pack`, with the distance to it.
void AppendOffsetDeltaHeader(size_t size, size_t base_offset, std::string* pack);
// The same where `pack` is only the latest part of the pack.
void AppendDistanceDeltaHeader(size_t size, size_t distance, std::string* pack);

// `pack` has its header and its entries; it gets the right number of them and its checksum. False: it is too large, or there is
// no memory.
bool FinishPack(size_t entries, ObjectFormat format, std::string* pack);
// `pack` is whole, with its checksum; `entries` are all of it, in the order of offsets, no object twice. Nothing: no memory.
std::optional<IndexedPack> IndexPackedEntries(std::string pack, absl::Span<const PackedEntry> entries, ObjectFormat format);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_INDEXED_PACK_H_
