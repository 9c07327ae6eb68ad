// Compresses the entries that a client has sent uncompressed, as with core.compression=0.
//
// Git unpacks a small push and so compresses its objects anew. The store keeps the pack, and every
// fetch would copy such entries as they are. Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_WRITE_ENTRY_COMPRESSION_H_
#define REPOTXN_OBJECTS_WRITE_ENTRY_COMPRESSION_H_

#include <cstddef>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "objects/format/indexed_pack.h"

namespace repotxn::objects {

// Whether the zlib `stream` of `size` bytes of content is worth compressing.
bool IsUncompressed(absl::string_view stream, size_t size);

// Rewrites a valid `pack` and its `entries`, which are in the order of offsets. Both stay as they
// are if that saves little, or if memory runs out.
void CompressEntries(ObjectFormat format, std::string* pack, std::vector<PackedEntry>* entries);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_WRITE_ENTRY_COMPRESSION_H_
